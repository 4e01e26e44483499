// The Cluster page: what is wrong, the nodes, and the pools with their shards.
import { get } from '../base/api.js';
import { h, render } from '../base/dom.js';
import { count, duration, plural, sentence, size, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { badge, card, facts, keyName, loading, note, table } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { activitiesCard } from './activities.js';
import { diskTone, isDown, members, offset, poolName } from './findings.js';
import { health } from './health.js';
import { inputsCard } from './inputs.js';
import { mirrorsCard } from './mirrors.js';

const POOLS_MS = 5000;
const SHARD_STATES = { ok: ['good', 'ok'], under_replicated: ['warn', 'lacks a replica'], no_leader: ['bad', 'no leader'], no_quorum: ['bad', 'no quorum'] };

const stateOf = (shard) => SHARD_STATES[shard.state] ?? SHARD_STATES[shard.leader ? 'ok' : 'no_leader'];
const worstLag = (replicas) => replicas.reduce((worst, { lag = 0 }) => Math.max(worst, lag), 0);
const entries = (lag) => (lag === 0 ? 'none' : `${count(lag)} ${lag === 1 ? 'entry' : 'entries'}`);

function summary(cluster) {
  if (health.findings.length === 0) {
    return h('section#findings.good', {}, h('h1', {}, 'The cluster is healthy'),
      h('p', {}, `${plural(members(cluster).length, 'node')} and ${plural(cluster.shards.length, 'shard')}, each with a leader and all of its replicas.`));
  }
  const { tone, label } = health.findings[0];
  return h('section#findings', { class: tone }, h('h1', {}, tone === 'bad' ? 'Requests are failing' : label ? 'The cluster works, but data is missing' : 'The cluster needs attention'),
    h('ul', {}, health.findings.map(({ text, advice }) => h('li', {}, h('strong', {}, visible(text)), ' ', advice))));
}

function disk(storage) {
  const used = 1 - Number(storage.free_bytes) / Math.max(Number(storage.total_bytes), 1);
  return h('div.disk', {}, h('div.meter', { class: diskTone(storage) }, h('span', { style: { width: `${(100 * used).toFixed(1)}%` } })),
    h('small', {}, `Disk: ${size(storage.free_bytes)} free of ${size(storage.total_bytes)}`));
}

function nodeCard(node, cluster) {
  const up = node.state === 'up';
  const replicas = cluster.shards.flatMap((shard) => shard.replicas.filter((replica) => replica.node === node.id));
  const led = cluster.shards.filter((shard) => shard.leader === node.id).length;
  const state = node.membership !== 'up' ? badge('warn', node.membership) : !up ? badge('bad', node.state) : node.not_ready ? badge('warn', 'not ready') : badge('good', 'up');
  return h('article.card.node', { key: node.id, 'data-node': node.id, class: !up && 'away' },
    h('header', {}, h('h2', {}, `Node ${node.id}`), node.role === 'compute' && badge('plain', 'compute'), h('div.tools', {}, state)),
    facts([
      ['Leads', up && `${led} of its ${plural(replicas.length, 'shard')}`],
      ['Replicas', !up && count(replicas.length)],
      ['Replica lag', up && (replicas.some(({ lag }) => lag !== undefined) ? entries(worstLag(replicas)) : 'unknown')],
      ['Clock offset', node.clock && (node.clock.state === 'ok' ? offset(node.clock.skew_ms) : badge('warn', node.clock.state === 'skewed' ? offset(node.clock.skew_ms) : node.clock.state))],
      ['Uptime', node.uptime_ms !== undefined && duration(node.uptime_ms * 1e6)],
      ['Last seen', node.last_seen_ms !== undefined && `${duration(node.last_seen_ms * 1e6)} ago`],
      ['Release', node.version],
      ['Link', node.transport],
      ['Labels', Object.keys(node.labels ?? {}).length > 0 && Object.entries(node.labels).map(([name, value]) => badge('plain', value ? `${name}=${value}` : name))],
    ]),
    node.storage && disk(node.storage),
    h('small.address', {}, node.addresses?.join(', ')),
    node.error && note(sentence(node.error)));
}

function retentionOf({ kind, retention = {} }) {
  const set = (name) => Number(retention[name] ?? 0) > 0;
  const parts = [
    set('count') && plural(retention.count, 'version'), set('age') && duration(retention.age), set('bytes') && `${size(retention.bytes)} of history`,
    set('ttl') && `TTL ${duration(retention.ttl)}`, set('max_bytes') && `at most ${size(retention.max_bytes)}`,
  ];
  return kind === 'trigger' ? 'nothing' : parts.filter(Boolean).join(', ') || (kind === 'volatile' ? 'what fits in memory' : 'everything');
}

const poolId = (prefix) => prefix || '/';

function poolsCard(cluster, policies) {
  const prefixes = [...new Set(cluster.shards.map(({ pool = '' }) => pool))].sort();
  const rows = prefixes.map((prefix) => {
    const shards = cluster.shards.filter(({ pool = '' }) => pool === prefix);
    const policy = policies.find((each) => each.prefix === prefix);
    const cells = h('div.cells', {}, shards.map((shard) =>
      h('span', { class: stateOf(shard)[0], title: `Shard ${shard.id}: ${stateOf(shard)[1]}` }, isDown(shard) ? '×' : shard.leader)));
    return {
      key: prefix, current: poolId(prefix) === (route.get('pool') ?? '/'),
      cells: [h('a', { href: route.with({ pool: poolId(prefix) }) }, keyName(poolName(prefix))), shards[0].kind, policy && retentionOf(policy), policy?.replicas, shards.length, cells],
    };
  });
  for (const policy of policies.filter(({ shared }) => shared)) {
    rows.push({ key: policy.prefix, cells: [keyName(poolName(policy.prefix)), policy.kind, retentionOf(policy), policy.replicas, policy.shards, 'Shared with the enclosing pool'] });
  }
  return card('pools', 'Pools', null, table(['Pool', 'Kind', 'Keeps', '#Replicas', '#Shards', 'Leader of each shard'], rows));
}

function shardsCard(cluster) {
  const chosen = route.get('pool') ?? '/';
  const shards = cluster.shards.filter(({ pool = '' }) => poolId(pool) === chosen);
  if (shards.length === 0) return null;
  const prefix = shards[0].pool ?? '';
  const replica = ({ node, role, lag }) => badge(role === 'unreachable' ? 'bad' : role === 'leader' ? 'accent' : 'plain', `${node} ${role}${lag > 0 ? `, ${count(lag)} behind` : ''}`);
  return card('shards', prefix ? ['Shards of ', keyName(poolName(prefix))] : 'Shards of the root pool', h('a.button', { href: href('objects', { prefix: prefix && `${prefix}/` }) }, 'Browse'),
    table(['Shard', 'State', 'Replicas', '#Lag'], shards.map((shard) => ({
      key: shard.id,
      cells: [shard.id, [badge(...stateOf(shard)), shard.moving && badge('plain', 'moving')], shard.replicas.map(replica), shard.leader ? entries(worstLag(shard.replicas)) : '–'],
    }))));
}

export function mount(root, life) {
  let policies = [];

  function draw() {
    const { cluster, failure } = health;
    render(root, h('div.page', { class: failure && 'stale' },
      failure && h('p#failure.notice.bad', {}, sentence(failure.message), cluster && ' This is the last status that arrived.'),
      !cluster && !failure && loading(),
      cluster && [
        !failure && summary(cluster),
        inputsCard(health.inputs ?? {}, health.refreshInputs),
        h('div.nodes', {}, members(cluster).map((node) => nodeCard(node, cluster))),
        activitiesCard(health.activities),
        mirrorsCard(health.mirroring),
        poolsCard(cluster, policies),
        shardsCard(cluster),
        note(`Cluster level ${cluster.level}. `, cluster.map_group.leader > 0 && `Node ${cluster.map_group.leader} leads the cluster map.`),
      ]));
  }

  // In an outage the policies may not be readable, and the page does without them.
  loop(life, async (signal) => {
    policies = (await get('v1/pools', {}, signal)).pools;
    draw();
    return POOLS_MS;
  }, () => {});
  health.addEventListener('change', draw, { signal: life });
  route.addEventListener('change', draw, { signal: life });
  draw();
}

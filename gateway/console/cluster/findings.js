// Reads GET /v1/cluster for what is wrong, worst first. A finding is {tone, text, advice}.
import { duration, plural, sentence, size } from '../base/format.js';

const NEARLY_FULL = 0.05; // of a disk's size, above the limit at which the node refuses writes

export const poolName = (prefix) => (prefix ? `${prefix}/` : 'Root pool');
export const isDown = (shard) => shard.state === 'no_quorum' || shard.state === 'no_leader';
export const members = (cluster) => cluster.nodes.filter((node) => node.membership !== 'gone');
export const offset = (ms) => `${ms > 0 ? '+' : ''}${duration(ms * 1e6)}`;

const inWords = (items) => new Intl.ListFormat('en').format(items.map(String));

export function diskTone({ state, free_bytes: free, total_bytes: total, min_free_bytes: limit = 0 }) {
  return state !== 'ok' ? 'bad' : Number(free) < Number(limit) + NEARLY_FULL * Number(total) ? 'warn' : 'good';
}

function* shardFindings(cluster) {
  const away = members(cluster).filter((node) => node.state !== 'up').map((node) => node.id);
  const down = cluster.shards.filter(isDown);
  const restart = away.length === 0 ? 'An election should end this within seconds. If it does not, check the links between the nodes.'
    : `Start ${away.length === 1 ? 'node' : 'nodes'} ${inWords(away)} again. Only if their data is lost for good, run "sluice cluster recover".`;
  if (down.length > 0) {
    const pools = [...new Set(down.map((shard) => (shard.pool ? `${shard.pool}/` : 'the root pool')))];
    const lacking = down.every((shard) => shard.state === 'no_leader') ? 'leader' : 'quorum';
    const where = pools.length > 4 ? plural(pools.length, 'pool') : inWords(pools);
    yield { tone: 'bad', text: `${down.length} of ${plural(cluster.shards.length, 'shard')} ${down.length === 1 ? 'has' : 'have'} no ${lacking}, so writes and current reads fail in ${where}.`, advice: restart };
  }
  if (isDown(cluster.map_group)) yield { tone: 'bad', text: 'The cluster map has no leader, so pools, lambdas and nodes cannot be changed.', advice: down.length === 0 && restart };
  const thin = cluster.shards.filter((shard) => shard.state === 'under_replicated').length;
  if (thin > 0) yield { tone: 'warn', text: `${plural(thin, 'shard')} ${thin === 1 ? 'lacks' : 'lack'} a replica.`, advice: 'They still serve requests, but another failure can stop them.' };
}

function* nodeFindings(node, outage) {
  const name = `Node ${node.id}`;
  if (node.membership === 'joining') return yield { tone: 'warn', text: `${name} was added, but has not joined.`, advice: 'Start its process.' };
  if (node.state !== 'up') {
    return yield {
      tone: 'warn', text: `${name} ${node.state === 'silent' ? 'is connected but does not respond' : 'is unreachable'}.`,
      advice: !outage && `Check its process and its network. If its machine is lost, run "sluice cluster replace ${node.id}".`,
    };
  }
  const { storage, clock } = node;
  if (storage?.state === 'full') yield { tone: 'bad', text: `${name} has a full disk and refuses writes.`, advice: 'Free some space, or shorten the retention of a pool.' };
  else if (storage?.state === 'damaged') yield { tone: 'warn', text: `${name} has corrupt data.`, advice: 'It rebuilds once all other nodes are healthy. Check its disk.' };
  else if (storage && diskTone(storage) === 'warn') yield { tone: 'warn', text: `${name} has only ${size(storage.free_bytes)} of disk space left.`, advice: `It refuses writes below ${size(storage.min_free_bytes ?? 0)}.` };
  if (clock?.state === 'skewed') {
    yield { tone: 'warn', text: `The clock of node ${node.id} is ${duration(Math.abs(clock.skew_ms) * 1e6)} ${clock.skew_ms > 0 ? 'ahead' : 'behind'}.`, advice: 'Repair the time synchronization of its machine.' };
  }
  if (node.rebuilding) yield { tone: 'warn', text: `${name} has lost data and is copying it from the others.`, advice: 'Keep the other nodes running until it has finished.' };
  else if (node.not_ready && !outage) yield { tone: 'warn', text: `${name} is not ready.`, advice: sentence(node.not_ready) };
}

// A lambda that is stalled or cannot be loaded appears among the stalled activities.
export function lambdaFindings(lambdas) {
  return lambdas.filter(({ health }) => ['failing', 'lagging'].includes(health.status))
    .map(({ name, health }) => ({ tone: 'warn', text: `Lambda ${name} ${health.summary}.`, advice: health.advice }));
}

export function findings(cluster) {
  const shards = [...shardFindings(cluster)];
  const outage = shards.some(({ tone }) => tone === 'bad');
  const all = [...members(cluster).flatMap((node) => [...nodeFindings(node, outage)]), ...shards];
  return [...shards.filter(({ tone }) => tone === 'bad'), ...all.filter((each) => each.tone === 'bad' && !shards.includes(each)), ...all.filter(({ tone }) => tone !== 'bad')];
}

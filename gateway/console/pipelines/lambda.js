// The selected lambda: its state, canary, parked events and log, with what can be done about them.
import { path, send } from '../base/api.js';
import { confirm, field, openDialog } from '../base/dialog.js';
import { h } from '../base/dom.js';
import { count, duration, percent, plural, rate, sentence, visible } from '../base/format.js';
import { act, badge, card, facts, icon, keyName, note, table } from '../base/parts.js';
import { route } from '../base/route.js';
import { toVersion } from '../objects/view.js';
import { formatTime } from '../time/time.js';
import { stateBadge } from './graph.js';
import { busyWorkers, healthBadge, healthNotice, resultAge, skippedShare } from './health.js';
import { openGraphEditor, openLambdaUpload, shareOf } from './uploads.js';

const PARKED_ROWS = 50;

const button = (label, onclick, props = {}) => h('button', { key: label, onclick, ...props }, label);

function overview(lambda, graph, call) {
  const { name, recent, enabled, health } = lambda;
  const toggle = () => act(() => call('POST', enabled ? 'disable' : 'enable').then(() => `${enabled ? 'Disabled' : 'Enabled'} ${name}.`));
  const rollBack = () => confirm(`Roll back ${name}?`, 'The previous file and configuration become a new version. Its models stay as they are. A second rollback undoes this one.', 'Roll back',
    () => call('POST', 'rollback').then(({ version }) => `Rolled ${name} back. It now runs as version ${version}.`));
  const tools = [
    graph ? button('Edit its graph', () => act(() => openGraphEditor(graph))) : button('New version', () => act(() => openLambdaUpload(name))),
    !graph && lambda.version > 1 && !lambda.canary && button('Roll back', rollBack),
    (enabled || lambda.watches?.length > 0) && h('button', { onclick: toggle }, enabled ? 'Disable' : 'Enable'),
    h('a.button.square.quiet', { href: route.with({ lambda: null }), title: 'Close', 'aria-label': 'Close' }, icon('close')),
  ];
  return card('overview', [name, ' ', stateBadge(lambda.state), ' ', healthBadge(health)], tools,
    healthNotice(lambda),
    facts([
      ['Version', count(lambda.version)], ['Rate', rate(recent.rate)], ['Run', duration(recent.run)], ['Lag', duration(lambda.lag_ns ?? 0)],
      ['Busy workers', busyWorkers(health)], ['Result age', resultAge(health)], ['Skipped', skippedShare(health)],
      ['Events', count(lambda.events ?? 0)], ['Failed runs', count(lambda.failures ?? 0)], ['Writes', count(lambda.effects ?? 0)],
      ['Isolation', lambda.isolation], ['Order', lambda.order], ['SHA-256', lambda.sha256?.slice(0, 12)],
    ]),
    (lambda.error ?? lambda.last_error) && h('pre.error', { tabindex: 0 }, lambda.error ? '' : 'Last error: ', visible(lambda.error ?? lambda.last_error)),
    lambda.warning && note(sentence(lambda.warning)));
}

function canaryCard({ name, canary, beside_canary: current }, call) {
  const changeShare = () => openDialog({
    title: `Share of the canary of ${name}`, action: 'Change',
    body: field('Percent of the keys', h('input', { name: 'share', inputmode: 'decimal', required: true }), `It is ${percent(canary.share)} now. If you raise it, the canary keeps its keys.`),
    submit: (fields) => call('POST', 'canary', { json: { share: shareOf(fields.share.value) } }).then((done) => `The canary handles ${percent(done.canary.share)} of the keys.`),
  });
  const promote = () => confirm('Promote the canary?', `Version ${canary.version} then handles all keys. A rollback restores the current version.`, 'Promote',
    () => call('POST', 'promote').then(() => `Promoted the canary of ${name}.`));
  const drop = () => confirm('Drop the canary?', 'The current version takes over its keys and its unfinished events.', 'Drop',
    () => call('DELETE', 'canary').then(() => `Dropped the canary of ${name}.`));
  const row = (key, trial, share) => ({
    key, cells: [`${key} v${trial.version}`, stateBadge(trial.state), percent(share), count(trial.events), count(trial.failures), count(trial.parked), duration(trial.run_ns_mean), duration(trial.run_ns_max)],
  });
  return card('canary', 'Canary', [button('Change share', changeShare), button('Drop', drop), button('Promote', promote, { class: 'primary' })],
    table(['Version', 'State', '#Keys', '#Events', '#Failed runs', '#Parked', '#Mean run', '#Longest run'], [current && row('Current', current, 1 - canary.share), row('Canary', canary, canary.share)].filter(Boolean), { stacked: true }),
    canary.last_error && h('pre.error', { tabindex: 0 }, 'Last error of the canary: ', visible(canary.last_error)));
}

function parkedCard(lambda, call) {
  const events = lambda.parked_events ?? [];
  const total = `${count(lambda.parked)}${lambda.parked_more ? ' or more' : ''}`;
  const replay = (query) => () => act(() => call('POST', 'replay', { query }).then((done) => `Replaying ${plural(done.events, 'event')}.`));
  const skip = (query, what) => () => confirm(`Skip ${what}?`, 'The lambda will never handle a skipped event. The object itself stays.', 'Skip',
    () => call('POST', 'skip', { query }).then((done) => `Skipped ${plural(done.events, 'event')}.`));
  const rows = events.slice(0, PARKED_ROWS).map((event) => {
    const { key, version } = event;
    const query = { key, version: version || null };
    return {
      key: `${event.shard} ${event.revision} ${key}`,
      cells: [
        event.timer || version === 0 ? [keyName(key), ` (${event.timer ?? 'trigger'})`] : h('a', { href: toVersion(key, version) }, keyName(key), ` v${version}`),
        formatTime(BigInt(event.at_ns), 0),
        h('span.reason', {}, visible(event.error)),
        event.replaying ? badge('plain', 'replaying') : h('div.tools', {}, (version > 0 || event.refused_writes > 0) && button('Replay', replay(query)),
          button('Skip', skip(query, version > 0 ? 'this event' : 'the parked events of this key'))),
      ],
    };
  });
  return card('parked', `Parked events (${total})`, [button('Replay all', replay({})), button('Skip all', skip({}, 'all parked events'))],
    lambda.parked_events ? table(['Event', 'Parked', 'Error', '#Action'], rows, { stacked: true }) : note('The list is unavailable while a shard does not respond.'),
    events.length > PARKED_ROWS && note(`The first ${PARKED_ROWS} are listed.`));
}

// `graph` names the graph of which it is a stage, or is null. `log` is the element of its log.
export function lambdaPanel(lambda, graph, log, refresh) {
  const call = (method, action, options) => send(method, path`v1/lambdas/${lambda.name}/${action}`, options).finally(refresh);
  return h('div#lambda.column', { key: lambda.name },
    overview(lambda, graph, call),
    lambda.canary && canaryCard(lambda, call),
    lambda.parked > 0 && parkedCard(lambda, call),
    card('log', 'Log', null, log));
}

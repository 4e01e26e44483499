// The Alerts page: the newest alerts, or the one that the address names.
import { access } from '../base/access.js';
import { get, orError } from '../base/api.js';
import { h, render } from '../base/dom.js';
import { plural, sentence, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { commands, loading, note } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { formatTime } from '../time/time.js';
import { detail, readDetail } from './detail.js';
import { lasted, markButtons, stateBadge } from './parts.js';

const REFRESH_MS = 3000;
const PAGE = 50;

async function readList(signal) {
  const [page, { rules = [] }] = await Promise.all([
    get('v1/alerts', { rule: route.get('rule'), state: route.get('state'), cursor: route.get('cursor'), limit: PAGE }, signal),
    access.may('read', '') ? get('v1/rules', {}, signal) : {},
  ]);
  return { ...page, rules };
}

const choice = (name, label, options) => h('select', { 'aria-label': label, name, value: route.get(name) ?? '', onchange: ({ target }) => route.go({ [name]: target.value, cursor: null }) },
  options.map(([value, text]) => h('option', { value }, text)));

function trouble({ name, waiting_pages: waiting, webhook_error: cause, error }) {
  return [
    waiting > 0 && h('p.notice.bad', {}, `The webhook of ${name} has not taken ${plural(waiting, 'page')}: ${cause}. Sluice keeps trying.`),
    error && h('p.notice.warn', {}, sentence(`The rule ${name}: ${error}`)),
  ];
}

const row = (alert, changed) => h('li.alert', { key: alert.id },
  h('a', { href: href('alerts', { id: alert.id }) }, h('bdi', {}, visible(alert.text))),
  h('div.when', {}, stateBadge(alert), h('small', {}, formatTime(BigInt(alert.start_ns), 0), lasted(alert) && `, for ${lasted(alert)}`)),
  markButtons(alert, changed));

function list({ alerts, cursor, rules }, changed) {
  const names = [...new Set([...rules.map(({ name }) => name), ...alerts.map(({ rule }) => rule), route.get('rule')])].filter(Boolean).sort();
  if (names.length === 0 && !route.get('state')) {
    return h('div.welcome', {}, h('h1', {}, 'No alerts yet'), h('p', {}, 'A rule in your site file raises one for each episode of a signal:'),
      commands('alerts:', '  warm: {watch: probes/, above: 8, for: 5m, webhook: "https://example.com/page"}'));
  }
  return [
    h('header.row', {}, h('h1', {}, 'Alerts'), h('div.tools', {},
      choice('rule', 'Rule', [['', 'All rules'], ...names.map((name) => [name, name])]),
      choice('state', 'State', [['', 'Open and closed'], ['open', 'Open'], ['closed', 'Closed'], ['retracted', 'Retracted']]))),
    rules.map(trouble),
    alerts.length > 0 ? h('ul#list.card', {}, alerts.map((alert) => row(alert, changed))) : h('p.absent', {}, 'No alerts.'),
    (cursor || route.get('cursor')) && note(route.get('cursor') && h('a.button', { href: route.with({ cursor: null }) }, 'Newest'), ' ',
      cursor && h('a.button', { href: route.with({ cursor }) }, 'Older')),
  ];
}

export function mount(root, life) {
  const draw = (...children) => render(root, h('div.page', {}, children));
  const fail = (error) => draw(h('p#failure.notice.bad', {}, sentence(error.message)));
  let shown = null;
  const reader = loop(life, async (signal) => {
    const [id, started] = [route.get('id'), performance.now()];
    const loaded = await (id ? readDetail(id, shown, signal) : readList(signal)).catch(orError);
    signal.throwIfAborted();
    shown = loaded;
    loaded.error ? fail(loaded.error) : draw((id ? detail : list)(loaded, () => reader.restart()));
    return Math.max(REFRESH_MS, 10 * (performance.now() - started));
  }, fail);
  route.addEventListener('change', () => {
    shown = shown?.alert?.id === route.get('id') ? { ...shown, plots: null } : null;
    if (!shown) draw(loading());
    reader.restart();
  }, { signal: life });
  draw(loading());
}

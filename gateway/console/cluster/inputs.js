// Cameras, bridges, backups and sensors that have stopped, as findings and on the Cluster page.
import { access } from '../base/access.js';
import { path, send } from '../base/api.js';
import { confirm } from '../base/dialog.js';
import { h } from '../base/dom.js';
import { count, duration, plural, sentence, visible } from '../base/format.js';
import { badge, card, keyName, note, table } from '../base/parts.js';
import { href } from '../base/route.js';
import { folderOf } from '../objects/view.js';
import { compareTimes, formatTime } from '../time/time.js';

const ROWS_MAX = 100;
const NAMED_MAX = 3;

// `inputs` are the silent ones. A finding's `label` can stand in the header's badge.
export function inputFindings({ inputs = [], warnings = [] }) {
  const names = inputs.slice(0, NAMED_MAX).map(({ name }) => name).join(', ') + (inputs.length > NAMED_MAX ? ` and ${count(inputs.length - NAMED_MAX)} more` : '');
  return [
    ...(inputs.length > 0 ? [{
      tone: 'warn', label: `${plural(inputs.length, 'input')} silent`, text: `${plural(inputs.length, 'input')} ${inputs.length === 1 ? 'has' : 'have'} stopped: ${names}.`,
      advice: 'Check the devices, and the programs that read them.',
    }] : []),
    ...warnings.map((warning) => ({ tone: 'warn', text: 'Not all inputs are checked.', advice: visible(sentence(warning)) })),
  ];
}

function link({ name, kind }) {
  if (kind === 'camera') return h('a', { href: href('cameras', { prefix: access.within('read', folderOf(name))[0], camera: name }) }, keyName(name));
  return kind === 'sensor' ? h('a', { href: href('objects', { prefix: folderOf(name), key: name }) }, keyName(name)) : keyName(name);
}

function row(input, refresh) {
  const { name, kind, every_ms: every, last_seen_ns: seen, error } = input;
  const dismiss = () => confirm('Dismiss this input?', `Sluice stops reporting ${visible(name)} until it delivers again. Its data stays.`, 'Dismiss',
    () => send('DELETE', path`v1/inputs/${name}`).finally(refresh).then(() => `Dismissed ${visible(name)}.`));
  return {
    key: name,
    cells: [link(input), badge('warn', kind), seen ? formatTime(BigInt(seen), 0) : 'unknown', duration(every * 1e6), h('span.reason', {}, error && visible(error)),
      access.may('write', name) && h('button', { onclick: dismiss }, 'Dismiss')],
  };
}

// Those that stopped last come first.
export function inputsCard({ inputs = [], ok = 0, dismissed = 0, failure }, refresh) {
  if (inputs.length + ok + dismissed === 0) return null;
  const shown = inputs.toSorted((a, b) => compareTimes(BigInt(b.since_ns), BigInt(a.since_ns))).slice(0, ROWS_MAX);
  const totals = [inputs.length > 0 && badge('warn', `${count(inputs.length)} silent`), badge(ok > 0 ? 'good' : 'plain', `${count(ok)} delivering`), dismissed > 0 && badge('plain', `${count(dismissed)} dismissed`)];
  return card('inputs', 'Inputs', totals,
    failure && note(sentence(failure.message), ' This is the last status that arrived.'),
    shown.length > 0 && table(['Silent input', 'Kind', 'Last seen', 'Expected every', 'Error', '#Action'], shown.map((each) => row(each, refresh)), { stacked: true }),
    inputs.length > ROWS_MAX && note(`The ${ROWS_MAX} that stopped last are listed.`));
}

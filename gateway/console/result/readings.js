// What one run read.
import { h } from '../base/dom.js';
import { count, plural } from '../base/format.js';
import { badge, keyName, table } from '../base/parts.js';
import { versionLink } from '../objects/cause.js';
import { preview } from '../objects/preview.js';
import { shortValue } from '../objects/short.js';
import { toResult } from '../objects/view.js';
import { formatTime, timeOf } from '../time/time.js';

const marks = (read) => [read.joined && read.by_event_time && badge('accent', 'joined'), read.provisional && badge('warn', 'not final')];

// A link is safe only while the version is kept: its number can have been used again.
export const readName = (read) => (read.time_ns === undefined ? [keyName(read.key), ` v${read.version}`, read.gone && ' (no longer kept)'] : versionLink(read));

function summary(read) {
  const times = [read.from_ns && ` from ${formatTime(BigInt(read.from_ns))}`, read.to_ns && ` up to ${formatTime(BigInt(read.to_ns))}`];
  if (read.kind === 'version') return [readName(read), read.deleted && ', a deletion'];
  if (read.kind === 'absent') return [keyName(read.key), ': no version'];
  if (read.kind === 'range') return [keyName(read.key), `: ${plural(read.count, 'version')} from v${read.first_version} to v${read.last_version}`];
  if (read.kind === 'series') return [keyName(read.key), ': a series', times];
  return [read.key ? keyName(`${read.key}…`) : 'All keys', `: ${count(read.count)} found`, times];
}

function tile({ read, value, cause }) {
  return h('article.reading', { 'data-key': read.key, 'data-version': read.version },
    h('header', {}, h('span', {}, versionLink(read)), marks(read)),
    preview(value, !value.signal),
    h('footer', {}, formatTime(timeOf(read, 'object')), cause.written_by === 'lambda' && h('a', { href: toResult(read.key, read.version) }, 'Evidence')));
}

function line({ read, versions, short }) {
  return h('li', {}, summary(read), ' ', marks(read), versions && table(['Version', 'Event time', 'Value'], versions.map((each) => ({
    key: each.version,
    cells: [h('a', { href: toResult(each.key, each.version) }, `v${each.version}`), formatTime(timeOf(each, 'object')), each.deleted ? badge('bad', 'deleted') : shortValue(each, short)],
  }))));
}

export function readings(all) {
  const [tiles, lines] = [all.filter(({ value }) => value), all.filter(({ value }) => !value)];
  return all.length > 0 && [
    h('h3', {}, 'What the run read'),
    tiles.length > 0 && h('div.readings', {}, tiles.map(tile)),
    lines.length > 0 && h('ul.reads', {}, lines.map(line)),
  ];
}

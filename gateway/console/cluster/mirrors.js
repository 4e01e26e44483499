// The mirrors from and to this cluster, on the Cluster page.
import { h } from '../base/dom.js';
import { count, duration, sentence, size, visible } from '../base/format.js';
import { badge, card, keyName, note, table } from '../base/parts.js';
import { href } from '../base/route.js';
import { formatTime } from '../time/time.js';

const TONES = { current: 'good', behind: 'warn', paused: 'warn', failing: 'bad' };

const time = (ns) => formatTime(BigInt(ns));

function end(mirror, role, prefix) {
  if (mirror.role === role) return h('a', { href: href('objects', { prefix }) }, keyName(prefix));
  return [keyName(prefix), h('small', {}, ` at ${visible(mirror.url ?? 'the other cluster')}`)];
}

const inPools = ({ pools }) => (pools ? ` in ${pools.map((pool) => visible(pool || '/')).join(', ')}` : '');

function gaps({ gap_count: total, gaps: spans }) {
  if (total === 0) return 'none';
  return h('details', {}, h('summary', {}, badge('warn', count(total))),
    spans.map((span) => h('div.gap', {}, `${time(span.from_ns)} to ${time(span.to_ns)}${inPools(span)}`)));
}

function row(mirror) {
  const lag = mirror.closed_ns ? h('span.lag', { title: `Arrived up to ${time(mirror.closed_ns)}` }, duration(mirror.lag_seconds * 1e9)) : '–';
  return {
    key: `${mirror.role} ${mirror.name}`,
    cells: [visible(mirror.name), end(mirror, 'source', mirror.prefix), end(mirror, 'target', mirror.into),
      badge(TONES[mirror.state] ?? 'plain', mirror.state), lag, count(mirror.versions), size(mirror.bytes), gaps(mirror)],
  };
}

// `failure` is set if the latest request for the mirrors failed.
export function mirrorsCard({ mirrors, failure }) {
  if (mirrors.length === 0) return null;
  return card('mirrors', 'Mirrors', null,
    failure && note(sentence(failure.message), ' This is the last status that arrived.'),
    table(['Mirror', 'Source', 'Target', 'State', '#Lag', '#Versions', '#Sent', 'Gaps'], mirrors.map(row)),
    mirrors.filter(({ error }) => error).map(({ name, error }) => h('p.problem', { key: name }, h('strong', {}, visible(name)), ': ', visible(error))));
}

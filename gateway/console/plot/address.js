// What the address asks the Plot page to show: #/plot?line=plant/pump~/celsius&line=plant/fan&from=-24h&earlier=1w.
import { href, route } from '../base/route.js';
import { SECOND, TIME_MAX, parseTime, zoneOffset } from '../time/time.js';

export const LINES_MAX = 12;

// A key, a tilde and a JSON pointer, in which a tilde is never last or before a slash. An empty pointer is the value
// itself, or the first member of an object.
export const lineName = ({ key, member }) => `${key}~${member}`;

function lineOf(name) {
  const [, key = name, member = ''] = /^(.+)~(\/.*|)$/s.exec(name) ?? [];
  return { key, member };
}

export const currentLines = () => [...new Set(route.values.getAll('line'))].filter(Boolean).map(lineOf);
export const currentClock = () => (route.get('clock') === 'object' ? 'object' : 'platform');
export const setLines = (lines) => route.go({ line: [...new Set(lines.map(lineName))] });
export const toPlot = (key, member, clock, span) => href('plot', { line: lineName({ key, member }), clock: clock === 'object' ? clock : null, ...span });

// An age stays as it was typed, so that the plot follows the present.
export const isAge = (text) => /^\s*-|ago\s*$/i.test(text);

export function boundOf(name, now) {
  const text = route.get(name);
  return text === null ? null : parseTime(/^\d+$/.test(text) ? `${text}ns` : text, now);
}

// How long before a span the overlaid period is, or null. Days and weeks lead to the same time on the clock.
export function shiftOf({ from, to }) {
  const text = route.get('earlier');
  if (text === null) return null;
  if (text === 'period') return to - from;
  if (!/^(?=.*[1-9])\d{1,4}(\.\d+)?(s|m|min|h|d|w)$/.test(text)) throw new Error('In the address, “earlier” must be “period” or a duration such as 8h, 1d or 2w.');
  const shift = TIME_MAX - parseTime(`-${text}`, TIME_MAX);
  return /[dw]$/.test(text) && shift % (86_400n * SECOND) === 0n ? shift + zoneOffset(from - shift) - zoneOffset(from) : shift;
}

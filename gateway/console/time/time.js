// Times are nanoseconds since 1970 as bigints: a double would miss a version by up to 128 ns.

export const MS = 1_000_000n;
export const SECOND = 1000n * MS;
export const TIME_MAX = 2n ** 63n - 1n;
const UNITS = { ns: 1n, us: 1000n, µs: 1000n, ms: MS, s: SECOND, m: 60n * SECOND, min: 60n * SECOND, h: 3600n * SECOND, d: 86_400n * SECOND, w: 7n * 86_400n * SECOND, y: 365n * 86_400n * SECOND };
const EXAMPLES = 'Write a time like 2026-11-23 14:05:09.5, 14:05, -5m or 1795401600s.';
const CALENDAR = /^(?:(\d{4})-(\d\d?)-(\d\d?))?(?:(?:^|[t ]\s*)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*(z|utc|gmt|[+-]\d\d(?::?\d\d)?)?)?$/;

export const min = (...times) => times.reduce((a, b) => (b < a ? b : a));
export const max = (...times) => times.reduce((a, b) => (b > a ? b : a));
export const clamp = (time, from, to) => max(from, min(time, to));
export const compareTimes = (a, b) => (a > b) - (a < b);

// The time of a version by the clock 'platform' (commit time) or 'object' (event time).
export const timeOf = (version, clock) => BigInt(clock === 'object' ? version.object_time_ns ?? version.time_ns : version.time_ns);

const pad = (value, width = 2) => String(value).padStart(width, '0');
const dateOf = (time) => new Date(Number(time / MS));
const scaled = (whole, fraction, unit) => BigInt(whole + fraction) * unit / 10n ** BigInt(fraction.length);

export function formatDay(time) {
  const date = dateOf(time);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

// The day of the browser's zone that is `days` after that of a time. It need not have 24 hours, or start at 00:00.
export function dayAround(time, days = 0) {
  const date = dateOf(time);
  const [from, next] = [0, 1].map((more) => BigInt(new Date(date.getFullYear(), date.getMonth(), date.getDate() + days + more).getTime()) * MS);
  return { name: formatDay(from), from: clamp(from, 1n, TIME_MAX), to: clamp(next - 1n, 1n, TIME_MAX) };
}

export function formatClock(time, decimals = 3) {
  const date = dateOf(time);
  const fraction = decimals > 0 ? `.${pad(time % SECOND, 9).slice(0, decimals)}` : '';
  return `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}${fraction}`;
}

export const formatTime = (time, decimals = 3) => `${formatDay(time)} ${formatClock(time, decimals)}`;
export const zoneOffset = (time) => BigInt(-Math.round(dateOf(time).getTimezoneOffset())) * UNITS.m;

export function formatZoned(time, decimals = 3) {
  const minutes = Number(zoneOffset(time) / UNITS.m);
  return `${formatTime(time, decimals)} ${minutes < 0 ? '-' : '+'}${pad(Math.floor(Math.abs(minutes) / 60))}:${pad(Math.abs(minutes) % 60)}`;
}

function parseCalendar(match, shown) {
  const day = match[1] ? match.slice(1, 4) : formatDay(shown).split('-');
  const [year, month, ...rest] = [...day, ...match.slice(4, 7)].map((each) => Number(each ?? 0));
  const zone = match[8];
  const date = zone ? new Date(Date.UTC(year, month - 1, ...rest)) : new Date(year, month - 1, ...rest);
  const kept = ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds'].map((part) => date[`get${zone ? 'UTC' : ''}${part}`]());
  const [, sign, hours = 0, minutes = 0] = /([+-])(\d\d):?(\d\d)?/.exec(zone ?? '') ?? [];
  if (String(kept) !== String([year, month - 1, ...rest]) || hours > 23 || minutes > 59) throw new Error('There is no such date or time.');
  const offset = BigInt((sign === '-' ? -1 : 1) * (hours * 60 + Number(minutes))) * UNITS.m;
  return BigInt(date.getTime()) * MS + BigInt((match[7] ?? '').padEnd(9, '0')) - offset;
}

function parseAny(text, now, shown) {
  const number = /^(-)?\s*(\d+)(?:\.(\d+))?\s*(ns|us|µs|ms|s|min|m|h|d|w|y)?( ago)?$/.exec(text);
  if (number === null) {
    const calendar = text === '' ? null : CALENDAR.exec(text);
    if (calendar === null) throw new Error(EXAMPLES);
    return parseCalendar(calendar, shown);
  }
  const [, minus, whole, fraction = '', unit, ago] = number;
  if (minus || ago) {
    if (!unit) throw new Error('An age needs a unit, as in -5m.');
    return now - scaled(whole, fraction, UNITS[unit]);
  }
  if (unit && UNITS[unit] > SECOND) throw new Error(`For an age, write -${text}.`);
  if (!unit && whole.length < 17 && !(fraction && whole.length === 10)) throw new Error(`Add a unit: ${text}s, ${text}ms, ${text}us or ${text}ns.`);
  return scaled(whole, fraction, UNITS[unit ?? (whole.length < 17 ? 's' : 'ns')]);
}

// Reads what a user types. Without a zone it is the browser's, and without a date it is on the day of `shown`.
// Ages count from `now`. Throws an error that says what is wrong.
export function parseTime(text, now = 0n, shown = now) {
  const time = parseAny(text.trim().toLowerCase(), now, shown);
  if (time < 0n || time > TIME_MAX) throw new Error('The time must be between 1970 and 2262.');
  return time;
}

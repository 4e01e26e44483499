// Numbers and names for people.

const [WHOLE, TENTHS] = [0, 1].map((maximumFractionDigits) => new Intl.NumberFormat('en-US', { maximumFractionDigits }));
const digits = (value) => (Math.abs(value) < 10 ? TENTHS : WHOLE).format(value);

export const count = (value) => Number(value).toLocaleString('en-US');
export const plural = (value, noun) => `${count(value)} ${noun}${Number(value) === 1 ? '' : 's'}`;
export const rate = (perSecond) => (perSecond === null ? '–' : `${digits(perSecond)}/s`);
// A measured number, to some significant digits.
export function figure(value, significant = 4) {
  const plain = value === 0 || (Math.abs(value) >= 1e-4 && Math.abs(value) < 1e12);
  return plain ? value.toLocaleString('en-US', { maximumSignificantDigits: significant }) : Number(value.toPrecision(significant)).toExponential();
}

export const percent = (share) => `${Number((share * 100).toPrecision(3))}%`;

export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(Number(bytes), 1)) / 10), units.length - 1);
  return `${digits(Number(bytes) / 1024 ** power)} ${units[power]}`;
}

export function duration(ns) {
  if (ns === null) return '–';
  const value = Number(ns);
  const units = [[172_800e9, 86_400e9, 'd'], [7200e9, 3600e9, 'h'], [120e9, 60e9, 'min'], [1e9, 1e9, 's'], [1e6, 1e6, 'ms'], [1e3, 1e3, 'µs']];
  const [, unit, name] = units.find(([from]) => Math.abs(value) >= from) ?? [0, 1, value === 0 ? 'ms' : 'ns'];
  return `${digits(value / unit)} ${name}`;
}

// The API's messages are clauses.
export const sentence = (text) => text.replace(/^[a-z']+(?=[ :])/, (word) => word[0].toUpperCase() + word.slice(1)).replace(/(?<![.!?])$/, '.');

// Shows the characters that would otherwise be invisible, or reverse the text around them.
export const visible = (text) => text.replace(/[\x7f-\x9f\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g,
  (each) => `⟨U+${each.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}⟩`);

// One word for a POSIX shell.
export const shellWord = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

// The order of the store's listings, which compare UTF-8 bytes.
export function compareKeys(left, right) {
  const [a, b] = [left, right].map((key) => new TextEncoder().encode(key));
  const differs = a.findIndex((byte, index) => byte !== b[index]);
  return differs < 0 ? a.length - b.length : a[differs] - (b[differs] ?? -1);
}

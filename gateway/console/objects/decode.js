// Decides from its bytes how a value is shown. Many clients put without a content type, so that counts for little.

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;
export const FIELDS_MAX = 64;
export const PLOTTED_MAX = 1e300; // Chart.js does not return once the range of an axis overflows
const STATE_CHARACTERS = 100;
const SIGNATURES = [
  [/^\x89PNG\r\n/, 'image/png'], [/^\xff\xd8\xff/, 'image/jpeg'], [/^GIF8[79]a/, 'image/gif'], [/^RIFF.{4}WEBP/s, 'image/webp'],
  [/^BM.{4}\0\0\0\0/s, 'image/bmp'], [/^.{4}ftypavi[fs]/s, 'image/avif'], [/^P[56]\s+(#|\d+\s+\d+\s+\d+\s)/, 'netpbm'],
  [/^\x93NUMPY\x01/, 'numpy'],
];

export const latin1 = (bytes) => String.fromCharCode(...bytes);

// The media type of a raster image, 'netpbm', 'numpy', or null.
export function imageType(bytes) {
  const head = latin1(bytes.subarray(0, 64));
  return SIGNATURES.find(([pattern]) => pattern.test(head))?.[1] ?? null;
}

// MP4, QuickTime, WebM or Matroska. Sound and photographs use these containers too.
export const isClip = (bytes) => /^(.{4}ftyp(?!avi[fs]|hei|m[is]f1|M4[AB])|\x1a\x45\xdf\xa3)/s.test(latin1(bytes.subarray(0, 12)));

// {type, little, byColumn, shape, start} of a .npy file of numbers, or null. `type` is such as 'f4'.
export function numpyHeader(bytes) {
  if (!/^\x93NUMPY[\x01-\x03].{5}/s.test(latin1(bytes.subarray(0, 12)))) return null;
  const start = bytes[8] + 256 * bytes[9] + (bytes[6] === 1 ? 10 : 12 + 65536 * bytes[10] + 2 ** 24 * bytes[11]);
  const text = latin1(bytes.subarray(10, Math.min(start, 4096)));
  const [, order, type] = /descr['"]: *['"]([<>|])([biuf][1248])['"]/.exec(text) ?? [];
  const shape = /shape['"]: *\(([\dL, ]*)\)/.exec(text)?.[1].match(/\d+/g)?.map(Number);
  return type && shape && start <= bytes.length ? { type, little: order !== '>', byColumn: /fortran_order['"]: *True/.test(text), shape, start } : null;
}

// A NumPy array of rows, columns and optionally RGB as ImageData, or null. Numbers other than bytes, such as a thermal
// camera's, range from black for the lowest to white for the highest.
export function decodeNumpy(bytes) {
  const { type, little, byColumn, shape, start } = numpyHeader(bytes) ?? {};
  const Numbers = { u1: Uint8Array, u2: Uint16Array, f4: Float32Array, f8: Float64Array }[type];
  if (!Numbers || !little || byColumn || !/^\d+,\d+(,3)?$/.test(shape.join())) return null;
  const [height, width, channels = 1] = shape;
  if (Math.min(width, height) < 8 || bytes.length - start !== width * height * channels * Numbers.BYTES_PER_ELEMENT) return null;
  const numbers = new Numbers(bytes.slice(start).buffer);
  const range = Numbers === Uint8Array ? [0, 255] : numbers.filter(Number.isFinite);
  const [low, high] = [Math.min, Math.max].map((choose) => range.reduce((a, b) => choose(a, b), range[0]));
  return imageData(width, height, channels, (index) => (numbers[index] - low) / (high - low));
}

// `brightness(index)` is from 0 to 1.
function imageData(width, height, channels, brightness) {
  const pixels = new Uint8ClampedArray(width * height * 4).fill(255);
  for (let pixel = 0; pixel < width * height; pixel++) {
    for (let channel = 0; channel < 3; channel++) pixels[pixel * 4 + channel] = 255 * brightness(pixel * channels + channel % channels);
  }
  return new ImageData(pixels, width, height);
}

// A binary PGM or PPM file as ImageData, or null if it is malformed.
export function decodeNetpbm(bytes) {
  const header = /^P([56])(?:\s|#[^\n]*\n)+(\d+)(?:\s|#[^\n]*\n)+(\d+)(?:\s|#[^\n]*\n)+(\d+)\s/.exec(latin1(bytes.subarray(0, 1024)));
  if (header === null) return null;
  const [kind, width, height, top] = header.slice(1).map(Number);
  const channels = kind === 6 ? 3 : 1;
  const wide = top > 255;
  const data = bytes.subarray(header[0].length);
  if ([width, height, top].includes(0) || top > 65535 || data.length < width * height * channels * (wide ? 2 : 1)) return null;
  return imageData(width, height, channels, (index) => (wide ? data[2 * index] * 256 + data[2 * index + 1] : data[index]) / top);
}

// {kind: 'number' | 'json' | 'text', text} or {kind: 'binary'}. If `whole` is false, `bytes` are only the beginning.
export function decodeText(bytes, whole) {
  let text;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: !whole });
  } catch {
    return { kind: 'binary' };
  }
  if (/[\0-\x08\x0e-\x1a\x1c-\x1f]/.test(text)) return { kind: 'binary' };
  if (!whole) return { kind: 'text', text };
  if (text.length < 100 && NUMBER.test(text.trim()) && Number.isFinite(Number(text))) return { kind: 'number', text };
  try {
    return /^\s*[[{]/.test(text) ? { kind: 'json', text, json: JSON.parse(text) } : { kind: 'text', text };
  } catch {
    return { kind: 'text', text };
  }
}

// A map from JSON pointers, such as '/collar/battery' or '' for the root, to what `pick` makes of the values there.
function leavesOf(root, pick) {
  const found = new Map();
  const visit = (node, path) => {
    const picked = pick(node);
    if (picked !== undefined) found.set(path.join(''), picked);
    if (node === null || typeof node !== 'object' || path.length > 4) return;
    for (const name of Object.keys(node)) if (found.size < FIELDS_MAX) visit(node[name], [...path, `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`]);
  };
  visit(root, []);
  return found;
}

// The numbers of a decoded value that can be plotted.
export const numbersOf = (value) =>
  leavesOf(value.kind === 'number' ? Number(value.text) : value.json, (node) => (typeof node === 'number' && Math.abs(node) <= PLOTTED_MAX ? node : undefined));

export const stateOf = (node) => (typeof node === 'string' || typeof node === 'boolean' ? String(node).slice(0, STATE_CHARACTERS) : undefined);

// Its texts and flags. A plain text can be a JSON string.
export function statesOf({ kind, text, json }) {
  if (kind !== 'text') return leavesOf(json, stateOf);
  try {
    return leavesOf(JSON.parse(text), stateOf);
  } catch {
    return leavesOf(text.trim(), stateOf);
  }
}

export const fieldName = (pointer) => pointer.slice(1).replaceAll('/', '.').replaceAll('~1', '/').replaceAll('~0', '~');

// The pointer among `fields` that `wanted` names, or else the first that is no timestamp.
export function chooseField(fields, wanted) {
  if (fields.includes(wanted)) return wanted;
  return fields.find((each) => fieldName(each) === wanted) ?? fields.find((each) => !/^\/(t|ts|time|timestamp)$/i.test(each)) ?? fields[0];
}

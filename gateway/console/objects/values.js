// Fetches the values of versions for display, and keeps the recent ones: a version never changes.
import { orError, path, readBytes, request } from '../base/api.js';
import { size } from '../base/format.js';
import { mayBeBlock, signalOf } from '../signals/decode.js';
import { decodeNetpbm, decodeNumpy, decodeText, imageType, isClip } from './decode.js';

export const TEXT_BYTES_MAX = 256 * 1024;
const IMAGE_BYTES_MAX = 32 * 1024 * 1024;
const CACHE_BYTES_MAX = 128 * 1024 * 1024;
const CACHE_ENTRIES_MAX = 2000;
const cache = new Map(); // in the order of their last use
let cachedBytes = 0;

// Version numbers start again after a restore, but then the time differs.
export const identityOf = (version) => `${version.version} ${version.time_ns} ${version.key}`;

async function fetchBytes(version, limit, signal) {
  // The browser decodes an encoded value, which it cannot do with a part.
  const encoded = Boolean(version.content_encoding);
  const partial = !encoded && version.size > limit;
  const response = await request('GET', path`v1/objects/${version.key}`, {
    query: { version: version.version }, headers: partial ? { Range: `bytes=0-${limit - 1}` } : {}, signal,
  });
  try {
    const { bytes, whole } = await readBytes(response, limit);
    return { bytes, whole: whole && !partial };
  } catch (error) {
    if (!encoded || signal.aborted) throw error;
    return { bytes: null };
  }
}

async function imageSource(bytes, type) {
  const decode = { netpbm: decodeNetpbm, numpy: decodeNumpy }[type];
  if (!decode) return new Blob([bytes], { type });
  const pixels = decode(bytes);
  if (pixels === null) return null;
  const canvas = new OffscreenCanvas(pixels.width, pixels.height);
  canvas.getContext('2d').putImageData(pixels, 0, 0);
  return canvas.convertToBlob().catch(() => null);
}

async function load(version, signal) {
  const image = /^image\//i.test(version.content_type) && version.size <= IMAGE_BYTES_MAX;
  let { bytes, whole } = await fetchBytes(version, image ? IMAGE_BYTES_MAX : TEXT_BYTES_MAX, signal);
  const type = bytes && imageType(bytes);
  const block = bytes && mayBeBlock(bytes, version.content_type);
  if ((type || block) && !whole && !image && version.size <= IMAGE_BYTES_MAX) ({ bytes, whole } = await fetchBytes(version, IMAGE_BYTES_MAX, signal));
  if (bytes === null) return { kind: 'none', why: `The value could not be decoded as ${version.content_encoding}.`, doubtful: true };
  if (type && type !== 'numpy' && !whole) return { kind: 'none', why: `Images over ${size(IMAGE_BYTES_MAX)} have no preview.` };
  const samples = block && signalOf({ bytes, whole, json: decodeText(bytes, whole).json }, version.content_type);
  const blob = type && !samples && await imageSource(bytes, type);
  if (blob) return { kind: 'image', url: URL.createObjectURL(blob), cost: blob.size };
  whole &&= bytes.length <= TEXT_BYTES_MAX;
  bytes = bytes.slice(0, TEXT_BYTES_MAX);
  const value = { ...decodeText(bytes, whole), bytes, whole, clip: isClip(bytes), cost: 4 * bytes.length };
  value.signal = samples || (value.json && signalOf(value, version.content_type));
  for (const channel of value.signal?.channels ?? []) value.cost += channel.byteLength;
  // An SVG file can hold scripts. In an img element they do not run, and a data URL does not have the page's origin.
  if (!/^image\/svg\+xml/i.test(version.content_type) || value.kind !== 'text' || !whole) return value;
  return { kind: 'image', url: `data:image/svg+xml,${encodeURIComponent(value.text)}`, cost: value.cost };
}

function forget(identity) {
  const value = cache.get(identity);
  cache.delete(identity);
  cachedBytes -= value.cost ?? 0;
  if (value.url) URL.revokeObjectURL(value.url);
}

// {kind: 'image', url}, {kind: 'none', why}, or what decodeText() returns with `bytes`, `whole` and `signal`.
export async function valueOf(version, signal) {
  const identity = identityOf(version);
  if (!cache.has(identity)) {
    const loaded = await load(version, signal).catch(orError);
    if (loaded.error) return { kind: 'none', why: loaded.error.message };
    if (loaded.doubtful) return loaded; // a broken connection looks the same
    if (cache.has(identity)) {
      if (loaded.url) URL.revokeObjectURL(loaded.url);
    } else {
      cache.set(identity, loaded);
      cachedBytes += loaded.cost ?? 0;
    }
  }
  const value = cache.get(identity);
  cache.delete(identity);
  cache.set(identity, value);
  while (cachedBytes > CACHE_BYTES_MAX || cache.size > CACHE_ENTRIES_MAX) forget(cache.keys().next().value);
  return value;
}

// Like valueOf(), but an image comes with a decoded `image` element, so that it appears together with all others.
// `before` is what the same place on the page has shown so far.
export async function displayOf(version, before, signal) {
  const identity = identityOf(version);
  if (before?.identity === identity && before.kind !== 'none') return before;
  const value = { ...await valueOf(version, signal), identity };
  if (value.kind !== 'image') return value;
  const image = new Image();
  image.alt = `Version ${version.version} of ${version.key}`;
  image.src = value.url;
  return image.decode().then(() => ({ ...value, image, width: image.naturalWidth, height: image.naturalHeight }),
    () => ({ kind: 'none', why: 'The browser cannot decode this image.' }));
}

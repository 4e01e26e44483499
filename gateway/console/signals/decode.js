// Blocks of samples: NumPy arrays, WAV files and JSON arrays.
import { FIELDS_MAX, latin1, numpyHeader } from '../objects/decode.js';

export const CHANNELS_MAX = 64;
const SAMPLE_MAX = 1e100; // sums of squares must stay finite
const UNKNOWN_SIZE_MIN = 0x7fff0000; // a program that writes WAV to a pipe gives 0, or a size near 2 or 4 GiB

function half(bits) {
  const [exponent, fraction] = [(bits >> 10) & 31, (bits & 1023) / 1024];
  return (bits >> 15 ? -1 : 1) * (exponent === 31 ? NaN : exponent === 0 ? fraction * 2 ** -14 : (1 + fraction) * 2 ** (exponent - 15));
}

// By NumPy's names: the kind, and the size in bytes.
const READERS = {
  b1: (view, at) => view.getUint8(at), u1: (view, at) => view.getUint8(at), i1: (view, at) => view.getInt8(at),
  u2: (view, at, little) => view.getUint16(at, little), i2: (view, at, little) => view.getInt16(at, little),
  i3: (view, at) => view.getInt8(at + 2) * 65536 + view.getUint16(at, true),
  u4: (view, at, little) => view.getUint32(at, little), i4: (view, at, little) => view.getInt32(at, little),
  u8: (view, at, little) => Number(view.getBigUint64(at, little)), i8: (view, at, little) => Number(view.getBigInt64(at, little)),
  f2: (view, at, little) => half(view.getUint16(at, little)), f4: (view, at, little) => view.getFloat32(at, little),
  f8: (view, at, little) => view.getFloat64(at, little),
};

const viewOf = (bytes) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
const rateText = (type) => /;\s*rate\s*=([^;]*)/i.exec(type)?.[1].replace(/^[\s"]+|[\s"]+$/g, '');
const isWav = (bytes) => /^RIFF.{4}WAVE/s.test(latin1(bytes.subarray(0, 12)));

// Whether a content type alone shows that a value is a block.
export const isBlockType = (type) => /^audio\/(x-|vnd\.)?wave?\b/i.test(type) || rateText(type) !== undefined;

// Whether a value that begins with these bytes can be one.
export const mayBeBlock = (bytes, type) => isWav(bytes) || numpyHeader(bytes) !== null || isBlockType(type);

function channelsOf(bytes, { type, little, frames, width, byColumn, zero = 0, scale = 1 }) {
  const [view, read, size] = [viewOf(bytes), READERS[type], Number(type[1])];
  return Array.from({ length: width }, (_, channel) => {
    const numbers = new (size < 4 || type === 'f4' ? Float32Array : Float64Array)(frames);
    const [start, stride] = byColumn ? [channel * frames * size, size] : [channel * size, width * size];
    for (let index = 0; index < frames; index++) {
      const number = (read(view, start + index * stride, little) - zero) * scale;
      numbers[index] = Math.abs(number) <= SAMPLE_MAX ? number : NaN;
    }
    return numbers;
  });
}

function fromNumpy(bytes, whole, hasRate) {
  const { type, little, byColumn, shape, start } = numpyHeader(bytes) ?? {};
  if (!Object.hasOwn(READERS, type) || !(shape.length === 1 || (shape.length === 2 && hasRate))) return null;
  const [count, width = 1] = shape;
  const present = (bytes.length - start) / (width * Number(type[1]));
  if (width < 1 || width > CHANNELS_MAX || (whole ? present !== count : byColumn && width > 1)) return null;
  return { channels: channelsOf(bytes.subarray(start), { type, little, byColumn, width, frames: Math.min(count, Math.floor(present)) }), partial: !whole };
}

function fromWav(bytes) {
  const view = viewOf(bytes);
  let format = null;
  for (let at = 12, size; at + 8 <= bytes.length; at += 8 + size + size % 2) {
    size = view.getUint32(at + 4, true);
    const name = latin1(bytes.subarray(at, at + 4));
    if (name === 'fmt ') format = viewOf(bytes.subarray(at + 8, at + 8 + size));
    if (name !== 'data' || !(format?.byteLength >= 16)) continue;
    const [tag, width, stride, bits] = [0, 2, 12, 14].map((offset) => format.getUint16(offset, true));
    const kind = tag === 0xfffe && format.byteLength >= 26 ? format.getUint16(24, true) : tag;
    const [rate, length] = [format.getUint32(4, true), Math.ceil(bits / 8)];
    const type = { 1: [null, 'u1', 'i2', 'i3', 'i4'], 3: { 4: 'f4', 8: 'f8' } }[kind]?.[length];
    if (!type || rate === 0 || width < 1 || width > CHANNELS_MAX || stride !== width * length) return null;
    const data = bytes.subarray(at + 8, size === 0 ? undefined : at + 8 + size);
    const scaling = kind === 1 && { zero: length === 1 ? 128 : 0, scale: 2 ** (1 - 8 * length) };
    const channels = channelsOf(data, { type, little: true, width, frames: Math.floor(data.length / stride), ...scaling });
    return { channels, rate, sound: true, partial: data.length < size && size < UNKNOWN_SIZE_MIN };
  }
  return null;
}

// A short array without a rate is rather a record, such as a position, whose elements have plots of their own.
function fromJson(json, hasRate) {
  if (!Array.isArray(json) || !(hasRate || json.length > FIELDS_MAX) || !json.every((each) => each === null || typeof each === 'number')) return null;
  return { channels: [Float64Array.from(json, (each) => (each !== null && Math.abs(each) <= SAMPLE_MAX ? each : NaN))] };
}

// {channels, rate, badRate, sound, partial}, or null. `rate` is null if it is unknown, and `sound` marks a WAV file, whose
// full scale is 1. If `whole` is false, `bytes` are only the beginning.
export function signalOf({ bytes, whole, json }, type) {
  const text = rateText(type);
  const found = isWav(bytes) ? fromWav(bytes) : fromNumpy(bytes, whole, text !== undefined) ?? fromJson(json, text !== undefined);
  if (!(found?.channels[0].length > 0)) return null;
  const rate = found.rate ?? (Number(text) >= 1e-9 && Number(text) <= 1e12 ? Number(text) : null);
  return { ...found, rate, badRate: rate === null ? text : undefined, partial: found.partial || !whole };
}

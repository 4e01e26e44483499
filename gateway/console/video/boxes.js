// The boxes of an MP4 file with one video track (ISO/IEC 14496-12).
import { join } from '../base/api.js';
import { matrixOf } from './orientation.js';

export const u16 = (...values) => values.flatMap((value) => [value >>> 8, value]);
export const u32 = (...values) => values.flatMap((value) => u16(value >>> 16, value));
const u64 = (...values) => values.flatMap((value) => u32(Math.floor(value / 2 ** 32), value));
export const ascii = (text) => new TextEncoder().encode(text);
export const zeros = (count) => new Uint8Array(count);
export const sized = (sets) => join(sets.flatMap((set) => [u16(set.length), set]));

export const box = (type, ...parts) => join([u32(parts.reduce((sum, part) => sum + part.length, 8)), ascii(type), ...parts]);

export const sampleEntry = (type, { width, height }, configuration) =>
  box(type, zeros(6), u16(1), zeros(16), u16(width, height, 72, 0, 72, 0, 0, 0, 1), zeros(32), u16(24, -1), configuration);

function matrix(orientation, width, height) {
  const [a, b, c, d] = matrixOf(orientation);
  return u16(a, 0, b, 0, 0, 0, c, 0, d, 0, 0, 0, (a < 0) * width + (c < 0) * height, 0, (b < 0) * width + (d < 0) * height, 0, 0x4000, 0);
}

// `rate` is in ticks a second. The samples last `length` ticks, and players show `duration` ticks from `start` on.
export function movie({ width, height, orientation, entry, tables, rate, length = 0, start = 0, duration = 0 }, ...more) {
  const wide = 0x01000000; // the version of a box with times of 64 bits
  return box('moov',
    box('mvhd', u32(wide), zeros(16), u32(rate), u64(duration), u32(0x10000), zeros(12), matrix(1, 0, 0), zeros(24), u32(2)),
    box('trak',
      box('tkhd', u32(wide | 3), zeros(16), u32(1, 0), u64(duration), zeros(16), matrix(orientation, width, height), u16(width, 0, height, 0)),
      duration > 0 ? box('edts', box('elst', u32(wide, 1), u64(duration, start), u32(0x10000))) : [],
      box('mdia',
        box('mdhd', u32(wide), zeros(16), u32(rate), u64(length), u16(0x55c4, 0)),
        box('hdlr', zeros(8), ascii('vide'), zeros(13)),
        box('minf',
          box('vmhd', u32(1, 0, 0)),
          box('dinf', box('dref', u32(0, 1), box('url ', u32(1)))),
          box('stbl', box('stsd', u32(0, 1), entry), ...tables)))),
    ...more);
}

// Wraps H.264 access units in the least fragmented MP4 that Media Source accepts (ISO/IEC 14496-12 and 14496-15).
// It reads nothing of a NAL unit but its type, and the profile and level of an SPS.
import { join } from '../base/api.js';

export const TICKS_PER_SECOND = 25; // a sample lasts one tick
export const IDR = 5;
const SEI = 6;
const SPS = 7;
const PPS = 8;
const SYNC_SAMPLE = 0x02000000;
const DEPENDENT_SAMPLE = 0x01010000;

const u16 = (...values) => values.flatMap((value) => [value >>> 8, value]);
const u32 = (...values) => values.flatMap((value) => u16(value >>> 16, value));
const ascii = (text) => new TextEncoder().encode(text);
const zeros = (count) => new Uint8Array(count);

const box = (type, ...parts) => join([u32(parts.reduce((sum, part) => sum + part.length, 8)), ascii(type), ...parts]);

export const typeOf = (unit) => unit[0] & 31;

// The NAL units between the start codes of Annex B.
export function nalUnits(bytes) {
  const starts = [];
  for (let at = bytes.indexOf(1, 2); at >= 0; at = bytes.indexOf(1, at + 1)) if (bytes[at - 1] === 0 && bytes[at - 2] === 0) starts.push(at + 1);
  return starts.map((start, index) => {
    const unit = bytes.subarray(start, index + 1 < starts.length ? starts[index + 1] - 3 : bytes.length);
    return unit.subarray(0, unit.findLastIndex((byte) => byte !== 0) + 1);
  }).filter((unit) => unit.length > 0);
}

// The units that make the picture. Browsers refuse a whole stream over a vendor's malformed note, so the others are left
// out. A `sync` sample without an IDR slice needs a recovery point message, which says that decoding can start there.
export function pictureUnits(units, sync) {
  const sets = units.filter((unit) => [SPS, PPS].includes(typeOf(unit)));
  const slices = units.filter((unit) => typeOf(unit) >= 1 && typeOf(unit) <= IDR);
  const recovers = sync && !slices.some((unit) => typeOf(unit) === IDR);
  return [...sets, ...recovers ? [Uint8Array.of(SEI, 6, 1, 0xc4, 0x80)] : [], ...slices];
}

// The media type and the initialization segment for a key frame's units, or null if they lack parameter sets.
export function initSegment(units, width, height) {
  const [sps, pps] = [SPS, PPS].map((type) => units.filter((unit) => typeOf(unit) === type));
  if (!(sps[0]?.length > 4) || pps.length === 0) return null;
  const profile = [...sps[0].subarray(1, 4)];
  const sized = (sets) => join(sets.flatMap((set) => [u16(set.length), set]));
  const matrix = u32(0x10000, 0, 0, 0, 0x10000, 0, 0, 0, 0x40000000);
  const entry = box('avc1', zeros(6), u16(1), zeros(16), u16(width, height, 72, 0, 72, 0, 0, 0, 1), zeros(32), u16(24, -1),
    box('avcC', [1, ...profile, 0xff, 0xe0 | sps.length], sized(sps), [pps.length], sized(pps)));
  const movie = box('moov',
    box('mvhd', u32(0, 0, 0, TICKS_PER_SECOND, 0, 0x10000), zeros(12), matrix, zeros(24), u32(2)),
    box('trak',
      box('tkhd', u32(3, 0, 0, 1), zeros(24), matrix, u16(width, 0, height, 0)),
      box('mdia',
        box('mdhd', u32(0, 0, 0, TICKS_PER_SECOND, 0), u16(0x55c4, 0)),
        box('hdlr', zeros(8), ascii('vide'), zeros(13)),
        box('minf',
          box('vmhd', u32(1, 0, 0)),
          box('dinf', box('dref', u32(0, 1), box('url ', u32(1)))),
          box('stbl', box('stsd', u32(0, 1), entry), box('stts', zeros(8)), box('stsc', zeros(8)), box('stsz', zeros(12)), box('stco', zeros(8)))))),
    box('mvex', box('trex', u32(0, 1, 1, 1, 0, 0))));
  return {
    type: `video/mp4; codecs="avc1.${profile.map((byte) => byte.toString(16).padStart(2, '0')).join('')}"`,
    bytes: join([box('ftyp', ascii('iso5'), u32(0), ascii('iso5avc1')), movie]),
  };
}

// `samples` are {units, sync, tick} in decode order, where `tick` is the presentation time. `first` samples precede them.
export function mediaSegment(samples, first) {
  const data = samples.map(({ units }) => join(units.flatMap((unit) => [u32(unit.length), unit])));
  const table = samples.flatMap(({ sync, tick }, index) => u32(data[index].length, sync ? SYNC_SAMPLE : DEPENDENT_SAMPLE, tick - first - index));
  const fragment = (offset) => box('moof',
    box('mfhd', u32(0, first + 1)),
    box('traf', box('tfhd', u32(0x20000, 1)), box('tfdt', u32(0, first)), box('trun', u32(0x01000e01, samples.length, offset), table)));
  return join([fragment(fragment(0).length + 8), box('mdat', join(data))]);
}

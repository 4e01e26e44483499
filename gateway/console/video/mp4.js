// Wraps H.264 access units in the least fragmented MP4 that Media Source accepts (ISO/IEC 14496-12 and 14496-15).
// It reads nothing of a NAL unit but its type, and the profile and level of an SPS.
import { join } from '../base/api.js';
import { ascii, box, movie, sampleEntry, sized, u32, zeros } from './boxes.js';

export const TICKS_PER_SECOND = 25; // a sample lasts one tick
export const IDR = 5;
const SEI = 6;
const SPS = 7;
const PPS = 8;
const SYNC_SAMPLE = 0x02000000;
const DEPENDENT_SAMPLE = 0x01010000;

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

// The decoder's configuration for a key frame's units, or null if they lack parameter sets.
export function avcConfiguration(units) {
  const [sps, pps] = [SPS, PPS].map((type) => units.filter((unit) => typeOf(unit) === type));
  if (!(sps[0]?.length > 4) || pps.length === 0) return null;
  return box('avcC', [1, ...sps[0].subarray(1, 4), 0xff, 0xe0 | sps.length], sized(sps), [pps.length], sized(pps));
}

// The media type and the initialization segment for a key frame's units, or null if they lack parameter sets.
export function initSegment(units, width, height) {
  const configuration = avcConfiguration(units);
  if (configuration === null) return null;
  const profile = [...configuration.subarray(9, 12)];
  const entry = sampleEntry('avc1', { width, height }, configuration);
  const tables = [box('stts', zeros(8)), box('stsc', zeros(8)), box('stsz', zeros(12)), box('stco', zeros(8))];
  return {
    type: `video/mp4; codecs="avc1.${profile.map((byte) => byte.toString(16).padStart(2, '0')).join('')}"`,
    bytes: join([box('ftyp', ascii('iso5'), u32(0), ascii('iso5avc1')),
      movie({ width, height, entry, tables, rate: TICKS_PER_SECOND }, box('mvex', box('trex', u32(0, 1, 1, 1, 0, 0))))]),
  };
}

export const sampleOf = (units) => join(units.flatMap((unit) => [u32(unit.length), unit]));

// `samples` are {units, sync, tick} in decode order, where `tick` is the presentation time. `first` samples precede them.
export function mediaSegment(samples, first) {
  const data = samples.map(({ units }) => sampleOf(units));
  const table = samples.flatMap(({ sync, tick }, index) => u32(data[index].length, sync ? SYNC_SAMPLE : DEPENDENT_SAMPLE, tick - first - index));
  const fragment = (offset) => box('moof',
    box('mfhd', u32(0, first + 1)),
    box('traf', box('tfhd', u32(0x20000, 1)), box('tfdt', u32(0, first)), box('trun', u32(0x01000e01, samples.length, offset), table)));
  return join([fragment(fragment(0).length + 8), box('mdat', join(data))]);
}

// How each codec is stored in MP4 (ISO/IEC 14496-14 and 14496-15).
import { box, sampleEntry, sized, u16, u32, zeros } from '../video/boxes.js';
import { IDR, avcConfiguration, nalUnits, pictureUnits, sampleOf, typeOf } from '../video/mp4.js';
import { sizeOf } from '../video/sequence.js';

const HEVC = { BLA: 16, CRA: 21, VPS: 32, SPS: 33, PPS: 34 };
const hevcType = (unit) => unit[0] >> 1 & 63;

// The decoder's configuration for a key frame's units, or null if its parameter sets are missing or truncated.
// `complete`: the samples have no other sets.
export function hevcConfiguration(units, complete) {
  const sets = [HEVC.VPS, HEVC.SPS, HEVC.PPS].map((type) => units.filter((unit) => hevcType(unit) === type));
  if (sets.some((each) => each.length === 0)) return null;
  const sps = sets[1][0].subarray(0, 256).filter((byte, at, all) => !(byte === 3 && all[at - 1] === 0 && all[at - 2] === 0));
  const bits = [...sps].map((byte) => byte.toString(2).padStart(8, '0')).join('');
  let at = 15 * 8; // after the general profile and level
  const fixed = (count) => Number.parseInt(bits.slice(at, at += count), 2);
  const golomb = () => fixed(2 * (`${bits}1`.indexOf('1', Math.min(at, bits.length)) - Math.min(at, bits.length)) + 1) - 1;
  const golombs = (length) => Array.from({ length }, golomb);
  const sublayers = sps[2] >> 1 & 7;
  const profiles = Array.from({ length: sublayers && 8 }, () => 88 * fixed(1) + 8 * fixed(1));
  for (const size of profiles.slice(0, sublayers)) at += size;
  const [, chroma] = golombs(2);
  at += chroma === 3;
  golombs(2); // width and height
  golombs(4 * fixed(1)); // cropping
  const depths = golombs(2);
  if (!(at <= bits.length)) return null;
  return box('hvcC', [1], sps.subarray(3, 15), [0xf0, 0, 0xfc, 0xfc | chroma], depths.map((each) => 0xf8 | each), u16(0),
    [(sublayers + 1) << 3 | (sps[2] & 1) << 2 | 3, sets.length], ...sets.flatMap((each) => [[complete << 7 | hevcType(each[0])], u16(each.length), sized(each)]));
}

// A codec has format(frame), which returns the size of the first frame, sample(frame), and at the end entry(size).
// A frame that `resumes` the recording after a gap is refused if players would garble what follows it.
class Avc {
  configure = avcConfiguration;

  format({ version, bytes }) {
    const [width, height] = sizeOf(version.labels);
    this.first = nalUnits(bytes);
    return width && this.configure(this.first) && { width, height };
  }

  sample({ bytes, sync, resumes }) {
    const units = nalUnits(bytes);
    return resumes && !units.some((unit) => typeOf(unit) === IDR) ? null : sampleOf(pictureUnits(units, sync));
  }

  entry(size) {
    return sampleEntry('avc1', size, avcConfiguration(this.first));
  }
}

class Hevc extends Avc {
  configure = hevcConfiguration;
  #sets = null;
  #changed = false;

  // Apple's players need hvc1, whose parameter sets are constant and are not in the samples.
  sample({ bytes, resumes }) {
    const units = nalUnits(bytes).filter((unit) => hevcType(unit) <= HEVC.PPS);
    const sets = units.filter((unit) => hevcType(unit) >= HEVC.VPS).map(String);
    this.#sets ??= new Set(sets);
    this.#changed ||= sets.some((each) => !this.#sets.has(each));
    // At a broken link, a player forgets earlier pictures.
    for (const unit of units) if (resumes && hevcType(unit) === HEVC.CRA) unit[0] = HEVC.BLA << 1;
    return sampleOf(units.filter((unit) => this.#changed || hevcType(unit) < HEVC.VPS));
  }

  entry(size) {
    return sampleEntry(this.#changed ? 'hev1' : 'hvc1', size, hevcConfiguration(this.first, !this.#changed));
  }
}

const pictures = (objectType) => ({
  async format({ bytes }) {
    const picture = await createImageBitmap(new Blob([bytes])).catch(() => null);
    return picture && { width: picture.width, height: picture.height };
  },
  sample: ({ bytes }) => bytes,
  entry: (size) => sampleEntry('mp4v', size, box('esds', u32(0), [3, 21, 0, 1, 0], [4, 13, objectType, 0x11], zeros(11), [6, 1, 2])),
});

// Content type -> a function that makes the codec for one file.
export const CODECS = new Map([
  ['video/h264', () => new Avc()], ['video/h265', () => new Hevc()], ['image/jpeg', () => pictures(0x6c)], ['image/png', () => pictures(0x6d)],
]);

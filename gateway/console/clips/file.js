// Makes an MP4 file of an interval of a recording, without re-encoding.
import { count, size } from '../base/format.js';
import { SECOND, compareTimes, formatTime } from '../time/time.js';
import { ascii, box, movie, u32 } from '../video/boxes.js';
import { CODECS } from './codecs.js';
import { framesOf } from './frames.js';

const RATE = 90_000; // ticks a second
const GAP_MAX = 3600n * SECOND; // a longer gap becomes a second, because a frame's duration has 31 bits
const BYTES_MAX = 1024 ** 3;
const FRAMES_MAX = 500_000;
const PART_BYTES = 8 * 1024 ** 2; // the browser can move a blob to disk

const table = (type, rows, head = []) => box(type, u32(0, ...head, rows.length), rows.flatMap((row) => u32(...row)));

// Gives each sample its `tick`. Returns all in rising order, and the end of the last.
function assignTicks(samples) {
  const sorted = samples.toSorted((a, b) => compareTimes(a.time, b.time));
  let origin = sorted[0].time;
  const ticks = sorted.map((each, index) => {
    const before = sorted[index - 1] ?? { time: each.time, tick: -1 };
    if (each.time - before.time > GAP_MAX) origin += each.time - before.time - SECOND;
    each.tick = Math.max(Math.round(Number(each.time - origin) * RATE / 1e9), before.tick + 1);
    return each.tick;
  });
  return [...ticks, ticks.at(-1) + Math.min(ticks.at(-1) - ticks.at(-2) || RATE, RATE)];
}

// All that precedes the samples. Decode times are the sorted ticks, and an edit list hides the frames that only others need.
function header(samples, track, bytes) {
  const ticks = assignTicks(samples);
  const delay = samples.reduce((most, { tick }, index) => Math.max(most, ticks[index] - tick), 0);
  const shown = samples.filter((each) => each.shown).map(({ tick }) => tick).sort((a, b) => a - b);
  const times = { rate: RATE, length: ticks.at(-1), start: shown[0] + delay, duration: ticks.find((tick) => tick > shown.at(-1)) - shown[0] };
  const tables = [
    table('stts', samples.map((_, index) => [1, ticks[index + 1] - ticks[index]])),
    delay > 0 ? table('ctts', samples.map(({ tick }, index) => [1, tick + delay - ticks[index]])) : [],
    table('stss', samples.flatMap(({ sync }, index) => (sync ? [[index + 1]] : []))),
    table('stsc', [[1, samples.length, 1]]),
    table('stsz', samples.map(({ length }) => [length]), [0]),
  ];
  const build = (offset) => new Blob([
    box('ftyp', ascii('isom'), u32(512), ascii('isomiso2mp41')), movie({ ...track, ...times, tables: [...tables, table('stco', [[offset]])] }),
    Uint8Array.from(u32(bytes + 8)), ascii('mdat'),
  ]);
  return build(build(0).size);
}

async function begin(frame) {
  const { content_type: type, labels } = frame.version;
  const codec = CODECS.get(type)();
  const format = await codec.format(frame);
  if (!format) throw new Error(`The key frame at ${formatTime(frame.time)} is not valid ${type}.`);
  return { ...format, type, codec, orientation: labels?.['video-orientation'] };
}

function sampleFor(track, frame) {
  const split = (cause) => new Error(`${cause} at ${formatTime(frame.time)}. Download the parts before and after it separately.`);
  if (frame.version.content_type !== track.type) throw split('The codec changes');
  if (frame.index === 0 && frame.version.labels?.['video-orientation'] !== track.orientation) throw split('The orientation changes');
  const sample = !(frame.resumes && frame.refreshing) && track.codec.sample(frame);
  if (!sample) throw split('Players would garble this video after its gap');
  return sample;
}

// {file, frames, gone, gaps}. `progress` is told the bytes so far.
export async function makeFile(key, interval, progress, signal) {
  const losses = { gone: false, gaps: 0 };
  const [samples, parts, pending] = [[], [], []];
  let track = null;
  let bytes = 0;
  for await (const frame of framesOf(key, interval, losses, signal)) {
    track ??= await begin(frame);
    // A player that starts at a recovery point of intra refresh shows incomplete pictures.
    const sync = frame.index === 0 && (!frame.refreshing || samples.length === 0);
    const sample = sampleFor(track, { ...frame, sync });
    if ((bytes += sample.length) > BYTES_MAX || samples.length === FRAMES_MAX) {
      throw new Error(`A download has at most ${size(BYTES_MAX)} and ${count(FRAMES_MAX)} frames. End it before ${formatTime(frame.time, 0)}, or use "sluice clip".`);
    }
    samples.push({ time: frame.time, shown: frame.shown, sync, length: sample.length });
    pending.push(sample);
    if (bytes < (parts.length + 1) * PART_BYTES) continue;
    parts.push(new Blob(pending.splice(0)));
    progress(bytes);
  }
  const frames = samples.filter(({ shown }) => shown).length;
  if (frames === 0) throw new Error('This interval has no video. It was not recorded, or is no longer kept.');
  const file = new Blob([header(samples, { ...track, entry: track.codec.entry(track) }, bytes), ...parts, ...pending], { type: 'video/mp4' });
  return { file, frames, ...losses };
}

// Recognizes cameras and detectors. A key's latest version can be an error or a deletion, so its history counts too.
import { numbersOf } from '../objects/decode.js';
import { detectionsOf } from '../objects/detections.js';
import { history } from '../objects/reads.js';
import { valueOf } from '../objects/values.js';
import { isBlockType } from '../signals/decode.js';
import { SECOND } from '../time/time.js';
import { isVideo } from '../video/player.js';
import { scan } from './scan.js';

const VERSIONS_MIN = 10; // a picture with fewer is rather a file than a camera
const DAY = 86400n * SECOND;
const READING_BYTES_MAX = 64 * 1024;
const sensors = new Set(); // keys that begin and end with readings
const searches = new Map(); // key -> {day, latest} of its last search, which found nothing

// Key -> {frame}, or {result, empty}: a version that shows what the key is.
export const samples = new Map();

export const hasCameraName = (key) => /(^|[/_-])(web)?cam(era)?s?(?![a-z])/i.test(key);
export const isPicture = (version) => isVideo(version) || /^(image\/|application\/x-npy)/i.test(version.content_type);
export const isReading = (value) => Boolean(value.signal) || (numbersOf(value).size > 0 && !/"(box|detections|error)"/.test(value.text));

export function isCamera(version) {
  const named = version.version > 1 && hasCameraName(version.key);
  if (/^image\//i.test(version.content_type)) return named || version.version >= VERSIONS_MIN;
  return isVideo(version) || (named && version.content_type === 'application/x-npy');
}

export const versionOf = async (key, number, signal) => (number ? (await history(key, { from: number, to: number }, signal))[0] : null);

// This finds most keys even on a day on which they have no data.
async function sampleAmong(versions, signal) {
  for (const version of versions) {
    if (isCamera(version)) return { frame: version };
    const detections = version.labels?.frame && detectionsOf((await valueOf(version, signal)).json);
    if (detections) return { result: version, empty: detections.length === 0 };
  }
  return null;
}

async function areReadings(versions, signal) {
  for (const each of versions) {
    if (!each || !(isBlockType(each.content_type) || (each.size <= READING_BYTES_MAX && isReading(await valueOf(each, signal))))) return false;
  }
  return true;
}

// Scans the day, or without one the key's last 24 hours. After that, it scans only new versions.
async function sampleInDay({ key, time_ns: latest }, day, signal) {
  const before = searches.get(key);
  const resumes = before && before.day?.name === day?.name;
  if (resumes && before.latest === latest) return null;
  const query = resumes || !day ? { clock: 'platform', from: resumes ? BigInt(before.latest) : BigInt(latest) - DAY } : { from: day.from, to: day.to };
  for await (const page of scan(key, query, signal)) {
    const frame = await versionOf(key, page.picture_version, signal);
    if (frame && isCamera(frame)) return { frame };
    const result = await versionOf(key, page.events?.at(-1)?.version, signal);
    if (result) return { result, empty: false };
  }
  searches.set(key, { day, latest });
  return null;
}

// Searches the history before a key's `latest` version. True if the key now has a sample. A key that begins and ends
// with readings is scanned only if its name or labels make it `likely`.
export async function searchHistory(latest, day, signal) {
  const { key, likely } = latest;
  let sample = null;
  if (!searches.has(key) && !sensors.has(key)) {
    const ends = [await history(key, { order: 'desc', limit: 2 }, signal), await history(key, { limit: 2 }, signal)];
    sample = await sampleAmong(ends.flat(), signal);
    if (!sample && await areReadings(ends.map((end) => end.find(({ deleted }) => !deleted)), signal)) sensors.add(key);
  }
  if (likely || !sensors.has(key)) sample ??= await sampleInDay(latest, day, signal);
  if (sample) samples.set(key, sample);
  return sample !== null;
}

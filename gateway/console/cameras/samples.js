// Recognizes cameras and detectors. A key's latest version can be an error or a deletion, so its history counts too.
import { detectionsOf } from '../objects/detections.js';
import { history } from '../objects/reads.js';
import { valueOf } from '../objects/values.js';
import { isVideo } from '../video/player.js';
import { scan } from './scan.js';

const VERSIONS_MIN = 10; // a picture with fewer is rather a file than a camera
const searches = new Map(); // key -> {day, latest} of its last search, which found nothing

// Key -> {frame}, or {result, empty}: a version that shows what the key is.
export const samples = new Map();

export function isCamera(version) {
  const named = version.version > 1 && /(^|[/_-])(web)?cam(era)?s?(?![a-z])/i.test(version.key);
  if (/^image\//i.test(version.content_type)) return named || version.version >= VERSIONS_MIN;
  return isVideo(version) || (named && version.content_type === 'application/x-npy');
}

const versionOf = async (key, number, signal) => (number ? (await history(key, { from: number, to: number }, signal))[0] : null);

// This finds most keys even on a day on which they have no data.
async function sampleAtEnds({ key }, signal) {
  for (const query of [{ order: 'desc', limit: 2 }, { limit: 2 }]) {
    for (const version of await history(key, query, signal)) {
      if (isCamera(version)) return { frame: version };
      const detections = version.labels?.frame && detectionsOf((await valueOf(version, signal)).json);
      if (detections) return { result: version, empty: detections.length === 0 };
    }
  }
  return null;
}

// Scans the day, or without one the whole history. After that, it scans only new versions.
async function sampleInDay({ key, time_ns: latest }, day, signal) {
  const before = searches.get(key);
  const resumes = before && (!before.day || before.day.name === day?.name);
  if (resumes && before.latest === latest) return null;
  const queries = resumes || !day ? [{ clock: 'platform', from: resumes ? BigInt(before.latest) : null }]
    : [{ from: day.from, to: day.to }, { from: day.from, to: day.to, late_since: 1 }];
  for (const query of queries) {
    for await (const page of scan(key, query, signal)) {
      const frame = await versionOf(key, page.picture_version, signal);
      if (frame && isCamera(frame)) return { frame };
      const result = await versionOf(key, page.events?.at(-1)?.version, signal);
      if (result) return { result, empty: false };
    }
  }
  searches.set(key, { day: resumes ? before.day : day, latest });
  return null;
}

// Searches the history before a key's `latest` version. True if the key now has a sample.
export async function searchHistory(latest, day, signal) {
  const sample = (!searches.has(latest.key) && await sampleAtEnds(latest, signal)) || await sampleInDay(latest, day, signal);
  if (sample) samples.set(latest.key, sample);
  return sample !== null;
}

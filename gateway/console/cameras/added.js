// Searches the whole history of a key that the user has added as a camera.
import { get, orError, path } from '../base/api.js';
import { SECOND, max } from '../time/time.js';
import { isPicture, versionOf } from './samples.js';
import { scan } from './scan.js';

const FIRST_WINDOW = 60n * SECOND;

// Reads backward in growing windows of commit timestamps, and stops at the newest picture. A `first` of 0 is no bound.
async function searchBetween(key, first, last, signal) {
  let result = 0;
  for (let to = last, length = FIRST_WINDOW; to >= first; to -= length, length *= 16n) {
    let picture;
    for await (const page of scan(key, { clock: 'platform', from: max(first, to - length + 1n) || null, to }, signal)) {
      if (page.error) return page;
      picture = page.picture_version ?? picture;
      for (const { version } of page.events) result = Math.max(result, version);
    }
    const frame = await versionOf(key, picture, signal);
    if (frame) return { frame };
  }
  return result > 0 ? { result: await versionOf(key, result, signal) } : {};
}

// {key, latest, frame, result, error}: the latest version, the newest picture, and a version with detections, where
// they exist. `before` is what the previous call returned; only newer versions are then read.
export async function searchAdded(key, before, signal) {
  const { versions: [latest] = [], error } = await get(path`v1/history/${key}`, { order: 'desc', limit: 1 }, signal).catch(orError);
  if (!latest) return error?.status === 404 ? { key } : { key, error };
  if (isPicture(latest)) return { key, latest, frame: latest };
  if (latest.time_ns === before?.latest?.time_ns) return before;
  const known = before?.latest && !before.error ? before : null;
  return { ...known, key, latest, ...await searchBetween(key, BigInt(known?.latest.time_ns ?? 0), BigInt(latest.time_ns), signal) };
}

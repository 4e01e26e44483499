// Has the nodes scan a key's history for detections and pictures.
import { get, orError, path } from '../base/api.js';

const RESTARTS_MAX = 3;

// Yields pages, of which the last can be {error}. Later ones can repeat what earlier ones had.
export async function* scan(key, query, signal) {
  for (let cursor, restarts = 0; ;) {
    const page = await get(path`v1/detections/${key}`, { clock: 'object', gaps: true, ...query, cursor }, signal).catch(orError);
    // Retention has overtaken the cursor, but later results are still there.
    const overtaken = page.error?.status === 410 && cursor && restarts++ < RESTARTS_MAX;
    cursor = page.cursor;
    if (overtaken) continue;
    yield page;
    if (!cursor) return;
  }
}

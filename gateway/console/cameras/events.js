// The events of one day. Nodes merge each key's results, and this joins their pages and follows new results.
import { get, orError, path } from '../base/api.js';
import { mapLimited } from '../base/loop.js';
import { history } from '../objects/reads.js';
import { SECOND, compareTimes, max, min, timeOf } from '../time/time.js';

const PAUSE = 30n * SECOND; // the longest within an event
const FIRST_WINDOW = 3600n * SECOND;
const RESTARTS_MAX = 3;
const FOLLOWED_MAX = 1000; // after more new results, the day is read again

const better = (a, b) => (a.score === b.score ? a.key === b.key && a.version < b.version : a.score > b.score);

// Events are {camera, label, from, to, best}, and `best` is the {key, version, score} of a result. Newest first.
function merge(events) {
  const latest = new Map();
  const merged = [];
  for (const event of events.sort((a, b) => compareTimes(a.from, b.from))) {
    const name = `${event.camera}\0${event.label}`;
    const known = latest.get(name);
    if (known && event.from - known.to <= PAUSE) {
      known.to = max(known.to, event.to);
      if (better(event.best, known.best)) known.best = event.best;
    } else {
      latest.set(name, event);
      merged.push(event);
    }
  }
  return merged.reverse();
}

export class DayEvents {
  events = [];
  problems = new Map(); // result key -> why its events are incomplete
  #read = new Map(); // result key -> the newest version when it was read

  constructor(day) {
    this.day = day;
  }

  covers(cameras) {
    return cameras.every(({ detectors }) => detectors.every(({ key }) => this.#read.has(key)));
  }

  async #scan({ key, camera }, from, to, label, signal, restarts = RESTARTS_MAX) {
    const found = [];
    let cursor;
    do {
      const page = await get(path`v1/detections/${key}`, { clock: 'object', from, to, only: label, pause: PAUSE, gaps: true, cursor }, signal).catch(orError);
      // Retention has overtaken the cursor, but later results are still there.
      if (page.error?.status === 410 && cursor && restarts > 0) return found.concat(await this.#scan({ key, camera }, from, to, label, signal, restarts - 1));
      if (page.error) this.problems.set(key, page.error.message);
      if (page.incomplete) this.problems.set(key, 'earlier results are no longer kept');
      if (page.skipped_version) this.problems.set(key, `some values, such as version ${page.skipped_version}, are not detections in uncompressed JSON of up to 64 KiB`);
      for (const each of page.events ?? []) {
        found.push({ camera, label: each.label, from: BigInt(each.first_ns), to: BigInt(each.last_ns), best: { key, version: each.version, score: each.score ?? -Infinity } });
      }
      cursor = page.cursor;
    } while (cursor);
    return found;
  }

  // The part of the day that can have unread results, which arrive in any order of event time.
  async #unread({ key, camera }, signal) {
    const known = this.#read.get(key);
    const [{ version = 0 } = {}] = await history(key, { order: 'desc', limit: 1 }, signal);
    if (version === known) return null;
    const fresh = version > known && version - known <= FOLLOWED_MAX ? await history(key, { from: known + 1, to: version, limit: FOLLOWED_MAX }, signal) : [];
    const times = fresh.map((each) => timeOf(each, 'object'));
    const { from, to } = this.day;
    if (fresh.length === 0) return { key, camera, version, from, to };
    // A page can end before `version`. The next update reads the rest.
    return { key, camera, version: fresh.at(-1).version, from: max(from, min(...times)), to: min(to, max(...times)) };
  }

  // Reads backward in growing windows, and calls `changed` after each, so that the newest events come first.
  async #sweep(jobs, label, changed, signal) {
    for (let to = this.day.to, length = FIRST_WINDOW; to >= this.day.from; to -= length, length *= 5n) {
      const parts = jobs.map((job) => [job, max(job.from, to - length + 1n), min(job.to, to)]).filter(([, first, last]) => first <= last);
      const found = (await mapLimited(parts, (part) => this.#scan(...part, label, signal), 4)).flat();
      if (found.length === 0) continue;
      this.events = merge([...this.events.toReversed(), ...found]);
      changed();
    }
  }

  // The events of a chosen `label` are read first, which is quick for a rare one.
  async update(cameras, label, changed, signal) {
    const detectors = cameras.flatMap(({ key: camera, detectors }) => detectors.map(({ key }) => ({ key, camera })));
    const jobs = (await mapLimited(detectors, (each) => this.#unread(each, signal), 4)).filter(Boolean);
    if (/^[^\0]{1,60}$/.test(label ?? '') && !this.covers(cameras)) await this.#sweep(jobs, label, changed, signal);
    await this.#sweep(jobs, null, changed, signal);
    for (const { key, version } of jobs) this.#read.set(key, version);
  }
}

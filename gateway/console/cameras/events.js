// The events of one day. Nodes merge each key's results, and this joins their pages and follows new results.
import { mapLimited } from '../base/loop.js';
import { history } from '../objects/reads.js';
import { SECOND, compareTimes, max, min, timeOf } from '../time/time.js';
import { scan } from './scan.js';

const PAUSE = 30n * SECOND; // the longest within an event
const FIRST_WINDOW = 3600n * SECOND;
const FOLLOWED_MAX = 1000; // after more new results, the day is read again

const detectorsOf = (cameras) => cameras.flatMap(({ key: camera, detectors }) => detectors.map(({ key }) => ({ key, camera })));
const corrects = ({ labels = {} }) => 'sluice/replaces' in labels || 'sluice/withdraws' in labels;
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
      merged.push({ ...event });
      latest.set(name, merged.at(-1));
    }
  }
  return merged.reverse();
}

export class DayEvents {
  events = [];
  started = false; // the first update is complete; slower searches wait for that
  problems = new Map(); // result key -> why its events are incomplete
  #read = new Map(); // result key -> the newest version when it was read
  #found = new Map(); // result key -> events

  constructor(day) {
    this.day = day;
  }

  covers(cameras) {
    return detectorsOf(cameras).every(({ key }) => this.#read.has(key));
  }

  #publish(changed) {
    this.events = merge([...this.#found.values()].flat());
    changed();
  }

  #eventsOf(page, { key, camera }) {
    if (page.error) this.problems.set(key, page.error.message);
    if (page.skipped_version) this.problems.set(key, `some values, such as version ${page.skipped_version}, are not detections in uncompressed JSON of up to 64 KiB`);
    return (page.events ?? []).map((each) => (
      { camera, label: each.label, from: BigInt(each.first_ns), to: BigInt(each.last_ns), best: { key, version: each.version, score: each.score ?? -Infinity } }));
  }

  // Yields the events of each page.
  async* #scan(job, from, to, label, signal) {
    for await (const page of scan(job.key, { from, to, only: label, pause: PAUSE }, signal)) {
      if (page.incomplete) this.problems.set(job.key, 'earlier results are no longer kept');
      yield this.#eventsOf(page, job);
    }
  }

  // The part of the day that can have unread results, which arrive in any order of event time.
  async #unread({ key, camera }, signal) {
    const known = this.#read.get(key);
    const [{ version = 0 } = {}] = await history(key, { order: 'desc', limit: 1 }, signal);
    if (version === known) return null;
    const fresh = version > known && version - known <= FOLLOWED_MAX ? await history(key, { from: known + 1, to: version, limit: FOLLOWED_MAX }, signal) : [];
    const times = fresh.map((each) => timeOf(each, 'object'));
    const { from, to } = this.day;
    if (fresh.length === 0 || fresh.some(corrects)) return { key, camera, version, from, to, anew: known !== undefined };
    // A page can end before `version`. The next update reads the rest.
    return { key, camera, version: fresh.at(-1).version, from: max(from, min(...times)), to: min(to, max(...times)) };
  }

  // Reads backward in growing windows, so that the newest events come first. A window can take seconds, so this calls
  // `changed` after each page with events.
  async #sweep(jobs, label, changed, signal) {
    for (let to = this.day.to, length = FIRST_WINDOW; to >= this.day.from; to -= length, length *= 5n) {
      const parts = jobs.map((job) => [job, max(job.from, to - length + 1n), min(job.to, to)]).filter(([, first, last]) => first <= last);
      await mapLimited(parts, async ([job, first, last]) => {
        for await (const events of this.#scan(job, first, last, label, signal)) {
          if (events.length === 0) continue;
          this.#found.set(job.key, merge([...this.#found.get(job.key) ?? [], ...events]));
          this.#publish(changed);
        }
      }, 4);
    }
  }

  // The events of a chosen `label` are read first, which is quick for a rare one.
  async update(cameras, label, changed, signal) {
    const jobs = (await mapLimited(detectorsOf(cameras), (each) => this.#unread(each, signal), 4)).filter(Boolean);
    if (/^[^\0]{1,60}$/.test(label ?? '')) await this.#sweep(jobs.filter(({ key }) => !this.#read.has(key)), label, changed, signal);
    await this.#sweep(jobs.filter(({ anew }) => !anew), null, changed, signal);
    // A correction can remove events.
    for (const job of jobs.filter(({ anew }) => anew)) {
      this.#found.set(job.key, (await Array.fromAsync(this.#scan(job, job.from, job.to, null, signal))).flat());
      this.#publish(changed);
    }
    for (const { key, version } of jobs) this.#read.set(key, version);
    this.started = true;
  }
}

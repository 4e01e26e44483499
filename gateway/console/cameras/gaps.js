// Finds the gaps in a camera's recording without reading its frames, of which a day has millions.
//
// 1. Sample the day at even steps of event time. The store finds each sample by its index.
// 2. Two neighboring samples tell by their version numbers how many frames lie between them.
// 3. Where that is too few for the frame rate nearby, sample that step again, until the two frames around the gap are known.
import { orError, path, readLines, request } from '../base/api.js';
import { history } from '../objects/reads.js';
import { SECOND, compareTimes, max, min, timeOf } from '../time/time.js';

const GAP_MIN = 3n * SECOND;
const FRAMES_MIN = 5n; // that a gap lacks, so that a camera with a picture a minute has none between its pictures
const DAY_STEPS = 400n;
const INNER_STEPS = 16n;
const NEIGHBORS = 8; // steps on each side that tell the frame rate
const SEARCHES_MAX = 40; // of one update; the next one continues

const frameOf = (version) => ({ time: timeOf(version, 'object'), number: version.version });
const shortestGap = (period) => max(GAP_MIN, FRAMES_MIN * period);

// The time from one frame to the next, or null. Gaps lengthen it, so this takes the lower quartile.
function periodAmong(frames) {
  const periods = frames.slice(1).flatMap((each, index) => {
    const count = each.number - frames[index].number;
    return count > 0 ? [(each.time - frames[index].time) / BigInt(count)] : [];
  });
  return periods.length > 0 ? periods.sort(compareTimes)[periods.length >> 2] : null;
}

// The time between two frames that those between them do not account for. Imports can leave the numbers out of order.
function unexplained({ before, after, period }) {
  return after.time - before.time - BigInt(Math.max(after.number - before.number - 1, 0)) * period;
}

const mayHaveGap = (step) => unexplained(step) > shortestGap(step.period);

export class DayGaps {
  #first = null; // of the day's frames
  #recent = []; // its last samples
  #newest = null; // the number of the key's newest version at the last update
  #suspects = []; // {before, after, period}: two frames with too few between them
  #inner = []; // {from, to}

  constructor(key, day) {
    Object.assign(this, { key, day });
  }

  get complete() {
    return this.#newest !== null && this.#suspects.length === 0;
  }

  async #frames(query, signal) {
    return (await history(this.key, { clock: 'object', limit: 1, ...query }, signal)).map(frameOf);
  }

  // The frames that are current at even steps from one frame to another, with both of those.
  async #sample(before, after, steps, signal) {
    const query = { clock: 'object', from: before.time, to: after.time, step: String(max((after.time - before.time) / steps, SECOND)) };
    const response = await request('GET', path`v1/history/${this.key}`, { query, headers: { Accept: 'application/x-ndjson' }, signal }).catch(orError);
    if (response.error) return null; // retention has removed the start
    const frames = (await Array.fromAsync(readLines(response))).map((line) => frameOf(JSON.parse(line)));
    return [before, ...frames.filter(({ time }) => time > before.time && time < after.time), after];
  }

  // Notes the suspects among the steps from `frames[start]` on. A few steps tell less than the `known` period.
  #examine(frames, start, known) {
    for (let index = start; index + 1 < frames.length; index++) {
      const near = frames.slice(Math.max(index - NEIGHBORS, 0), index + NEIGHBORS + 2);
      const step = { before: frames[index], after: frames[index + 1], period: (near.length > 4 || known === null ? periodAmong(near) : known) ?? 0n };
      if (mayHaveGap(step)) this.#suspects.push(step);
    }
  }

  async #search({ before, after, period }, signal) {
    const [next = after] = await this.#frames({ from: before.time + 1n, to: after.time }, signal);
    const rest = { before: next, after, period };
    const frames = next.time < after.time && mayHaveGap(rest) ? await this.#sample(next, after, INNER_STEPS, signal) : null;
    this.#suspects.shift();
    if (next.time - before.time > shortestGap(period)) this.#inner.push({ from: before.time, to: next.time });
    if (frames) this.#examine(frames, 0, period);
  }

  async #readNew(signal) {
    const [newest] = (await history(this.key, { order: 'desc', limit: 1 }, signal)).map(frameOf);
    if ((newest?.number ?? 0) === this.#newest) return;
    if (newest && this.#recent.length > 0) {
      // An import can fill a gap.
      const added = [newest, ...(await history(this.key, { from: this.#newest + 1, limit: 1 }, signal)).map(frameOf)];
      if (min(this.day.to, ...added.map(({ time }) => time)) < this.#recent.at(-1).time - GAP_MIN) this.#forget();
    }
    const [last] = await this.#frames({ to: this.day.to, order: 'desc' }, signal);
    if (last?.time >= this.day.from) {
      const known = this.#recent.length > 0 ? this.#recent : [await this.#firstFrame(last, signal)];
      const frames = last.time > known.at(-1).time ? await this.#sample(known.at(-1), last, DAY_STEPS, signal) : [last];
      if (frames === null) return this.#forget();
      const all = [...known, ...frames.slice(1)];
      this.#examine(all, known.length - 1, null);
      this.#first ??= known[0];
      this.#recent = all.slice(-2 * NEIGHBORS);
    }
    this.#newest = newest?.number ?? 0;
  }

  // A start is refused if a frame that retention has removed may have come after it, so this then skips ahead.
  async #firstFrame(last, signal) {
    const [oldest = last] = await this.#frames({}, signal);
    for (let from = max(this.day.from, oldest.time), skip = SECOND; from < last.time; from += skip, skip *= 2n) {
      const [first] = await this.#frames({ from }, signal);
      if (first) return first;
    }
    return last;
  }

  #forget() {
    this.#first = null;
    this.#recent = [];
    this.#suspects = [];
    this.#inner = [];
  }

  async update(signal) {
    await this.#readNew(signal);
    for (let count = 0; count < SEARCHES_MAX && this.#suspects.length > 0; count++) {
      await this.#search(this.#suspects.sort((a, b) => compareTimes(unexplained(b), unexplained(a)))[0], signal);
    }
  }

  #upTo({ to }) {
    if (this.#first === null) return [{ from: this.day.from, to }];
    return [{ from: this.day.from, to: this.#first.time }, ...this.#inner, { from: this.#recent.at(-1).time, to }];
  }

  // The gaps within a part of the day, as {from, to}, in order. They include the times before the first frame and
  // after the last one.
  within(extent) {
    if (this.#newest === null) return [];
    const shortest = shortestGap(periodAmong(this.#recent) ?? 0n);
    return this.#upTo(extent).flatMap((gap) => {
      const [from, to] = [max(gap.from, extent.from), min(gap.to, extent.to)];
      return to - from > (this.#inner.includes(gap) ? GAP_MIN : shortest) ? [{ from, to }] : [];
    }).sort((a, b) => compareTimes(a.from, b.from));
  }
}

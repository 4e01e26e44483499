// Finds late versions, which reads by event time omit. They have no index, so the Cameras page scans for them once and
// notes where they were committed.
import { get, orError } from '../base/api.js';
import { SECOND, compareTimes, max, min, timeOf } from '../time/time.js';

const WINDOW = 30n * SECOND; // of event time, which is read at once
const OVERLAP = 10n * SECOND;
const WINDOWS_MAX = 64;
const spans = new Map(); // key -> [{from, to, since, until}]: event times, and commit timestamps
const windows = new Map(); // oldest first

export const byEventTime = (a, b) => compareTimes(timeOf(a, 'object'), timeOf(b, 'object')) || a.version - b.version;
export const lateSpans = (key) => spans.get(key) ?? [];

export function forgetLate() {
  spans.clear();
  windows.clear();
}

// Takes the member `late` of a page of detections.
export function noteLate(key, late) {
  const [from, to, since, until] = [late.first_ns, late.last_ns, late.first_commit_ns, late.last_commit_ns].map(BigInt);
  spans.set(key, [...lateSpans(key).filter((each) => !(each.from >= from && each.to <= to && each.since >= since && each.until <= until)), { from, to, since, until }]);
}

const overlapping = (key, { from, to }) => lateSpans(key).filter((each) => each.from <= to && each.to >= from);

// The late versions in an interval of event time, in that order.
export async function lateVersions(key, interval, signal) {
  const found = new Map();
  for (const { since, until } of overlapping(key, interval)) {
    const query = { prefix: key, exact: true, gaps: true, from: since, to: until, object_from: interval.from, object_to: interval.to };
    let page = {};
    do {
      page = await get('v1/history', { ...query, cursor: page.cursor }, signal).catch(orError);
      for (const each of page.versions ?? []) if (each.late && !each.deleted && each.labels?.['sluice/superseded'] === undefined) found.set(each.version, each);
    } while (page.cursor);
  }
  return [...found.values()].sort(byEventTime);
}

// `version` is what a read by event time has found at `time`, if anything. A late version that is nearer replaces it.
export async function orLate(version, key, time, signal) {
  const end = max(0n, ...overlapping(key, { from: version ? timeOf(version, 'object') : 0n, to: time }).map(({ to }) => min(to, time)));
  if (end === 0n) return version;
  const interval = { from: max(end - end % WINDOW - OVERLAP, 1n), to: end - end % WINDOW + WINDOW };
  const name = `${interval.to} ${overlapping(key, interval).at(-1).until} ${key}`;
  const versions = windows.get(name) ?? await lateVersions(key, interval, signal);
  windows.set(name, versions);
  if (windows.size > WINDOWS_MAX) windows.delete(windows.keys().next().value);
  return [version, versions.findLast((each) => timeOf(each, 'object') <= time)].filter(Boolean).sort(byEventTime).at(-1);
}

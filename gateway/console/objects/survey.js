// Reads the histories of the keys on the page, for the slider's lanes, the plots and the film.
import { fromBase64, orError, path, readLines, request } from '../base/api.js';
import { mapLimited } from '../base/loop.js';
import { isBlockType } from '../signals/decode.js';
import { SECOND, max, min, timeOf } from '../time/time.js';
import { FIELDS_MAX, chooseField, decodeText, numbersOf, statesOf } from './decode.js';
import { detectionsOf } from './detections.js';
import { readExtremes } from './extremes.js';
import { history } from './reads.js';

const EXACT_MAX = 1000; // versions in the visible span; a longer history is sampled
const SAMPLES = 500n;
export const PLOTTED_BYTES_MAX = 8192;
const IMPORTED_AFTER = 86_400n * SECOND; // from a version's event time to its commit
const STREAM_BYTES_MAX = 16 * 1024 * 1024;

export const isPlotted = ({ size, content_type: type, content_encoding: encoding }) =>
  size <= PLOTTED_BYTES_MAX && !/^(image|video)\//i.test(type) && !isBlockType(type) && !encoding;

// Null if the stream is too long, which values that are much larger than the latest one can cause.
export async function readSamples(key, query, clock, signal) {
  const response = await request('GET', path`v1/history/${key}`, { query: { ...query, clock }, headers: { Accept: 'application/x-ndjson' }, signal });
  const samples = [];
  let bytes = 0;
  for await (const line of readLines(response)) {
    if ((bytes += line.length) > STREAM_BYTES_MAX) return null;
    const { data, ...version } = JSON.parse(line);
    const value = data && decodeText(fromBase64(data), true);
    const numbers = value && !(Array.isArray(value.json) && detectionsOf(value.json)) ? numbersOf(value) : null;
    samples.push({ version, time: timeOf(version, clock), deleted: version.deleted === true, numbers, states: numbers && statesOf(value) });
  }
  return samples;
}

// {dense, samples, fields, grid} of a span: all of its versions, or if it is `dense`, those at the instants of the grid.
export async function sample(ends, span, clock, withValues, signal) {
  const { key, first, last } = ends;
  const from = max(span.from, timeOf(first, clock));
  const to = min(span.to, timeOf(last, clock));
  const step = (to - from) / SAMPLES + 1n;
  const values = withValues ? { data: true, truncate: true } : {};
  const read = (query) => readSamples(key, { ...query, ...values }, clock, signal);
  // A start is refused if a removed version may have come after it, so the plot then begins a little later.
  const readSpan = async (query, skipped = 0n) => read({ ...query, from: from + skipped, to }).catch((error) => {
    const further = skipped * 4n + step;
    if (error.status !== 410 || from + further > to) throw error;
    return readSpan(query, further);
  });
  const whole = from === timeOf(first, clock) && to === timeOf(last, clock);
  const earlier = from > timeOf(first, clock) ? await read({ to: from - 1n, order: 'desc', limit: 1 }) : [];
  const many = whole && last.version - first.version >= EXACT_MAX;
  const exact = from > to || many ? [] : await (from > timeOf(first, clock) ? readSpan : read)({ to, limit: EXACT_MAX + 1 });
  const dense = many || exact?.length > EXACT_MAX;
  const parts = dense ? [await readSpan({ step: String(step) }), await read({ to, order: 'desc', limit: 1 })] : [earlier, exact];
  if (parts.includes(null)) return sample(ends, span, clock, false, signal);
  const samples = parts.flat().filter(({ version }) => version.labels?.['sluice/superseded'] === undefined)
    .filter((each, index, all) => each.version.version !== all[index - 1]?.version.version);
  const fields = [...new Set(samples.flatMap(({ numbers }) => [...numbers?.keys() ?? []]))].slice(0, FIELDS_MAX);
  return { dense, samples, fields, grid: { from, to, step, fromStart: from === timeOf(first, clock) } };
}

// Sets the timeline's extent and lanes for a frame.
export async function survey(frame, timeline, signal) {
  const { clock } = frame.cut;
  const { prefix } = frame.view;
  const keys = [...new Set([frame.detail?.key, ...frame.tiles.map(({ key }) => key)].filter(Boolean))];
  const ends = (await mapLimited(keys, async (key) => {
    const [[first], [last]] = await Promise.all(['asc', 'desc'].map((order) => history(key, { clock, order, limit: 1 }, signal)));
    // A version that arrives out of order changes neither end of a history by event time.
    const [newest] = clock === 'object' ? await history(key, { order: 'desc', limit: 1 }, signal) : [last];
    return first && last && { key, first, last, newest };
  })).filter(Boolean);
  const versions = [...ends.flatMap(({ first, last }) => [first, last]), ...frame.entries.map(({ version }) => version).filter(Boolean)];
  const times = versions.map((each) => max(timeOf(each, clock), 1n));
  // Keys beyond the board may have been written at any time up to now.
  if (frame.moreKeys && clock === 'platform') times.push(frame.present.now || frame.cut.at);
  const written = times.length > 0 ? { from: min(...times), to: max(...times) } : null;
  // A live page ends now, so that a silent sensor shows. That would only squeeze an import of old readings.
  if (frame.view.at === null && versions.some((each) => timeOf(each, 'platform') - timeOf(each, clock) < IMPORTED_AFTER)) times.push(frame.cut.at);
  if (timeline.extent !== null) times.push(timeline.extent.from, timeline.extent.to);
  signal.throwIfAborted();
  if (timeline.held) return;
  timeline.written = written;
  timeline.extent = times.length > 0 ? { from: min(...times), to: max(...times) } : null;

  const { span } = timeline;
  const lanes = await mapLimited(ends, async (each) => {
    const { key, first, last } = each;
    const covered = `${max(span.from, timeOf(first, clock))} ${min(span.to, timeOf(last, clock))}`;
    const stamp = `${clock} ${first.time_ns} ${each.newest?.time_ns} ${covered}`;
    const known = timeline.lanes.find((lane) => lane.key === key && lane.stamp === stamp);
    const withValues = isPlotted(last) && ![frame.detail, ...frame.tiles].some((shown) => shown?.key === key && shown.value?.signal);
    const { samples = [], fields = [], dense = false, grid } = known ?? await sample(each, span, clock, withValues, signal).catch(orError);
    const field = chooseField(fields, key === frame.view.key ? frame.view.field : null);
    const countsLate = clock === 'object' && key === frame.view.key && grid?.from <= grid?.to; // only aggregates do
    const extremes = !(dense || countsLate) || field === undefined ? null
      : known?.field === field && known.extremes ? known.extremes : await readExtremes(key, field, grid, clock, signal).catch(orError);
    const hue = Math.max(frame.tiles.findIndex((tile) => tile.key === key), 0) % 6;
    return { key, name: key.startsWith(prefix) ? key.slice(prefix.length) || key : key, hue, stamp, samples, dense, newest: each.newest, end: timeOf(last, clock), grid, fields, field, extremes };
  });
  signal.throwIfAborted();
  timeline.lanes = lanes;
  timeline.changed();
}

// The time of the version before or after the chosen instant among `keys`, or null.
export async function neighbor(keys, timeline, direction) {
  const { clock } = timeline;
  const at = timeline.at ?? timeline.shown;
  const read = async (query) => (await Promise.all(keys.map((key) => history(key, { clock, limit: 1, ...query })))).flat().map((each) => timeOf(each, clock));
  if (direction > 0) {
    const later = timeline.at === null ? [] : await read({ from: at + 1n });
    return later.length > 0 ? min(...later) : null;
  }
  // The latest change up to now is the one that is shown, so the step goes to the change before it.
  const current = await read({ to: at, order: 'desc' });
  const earlier = current.length > 0 && max(...current) > 1n ? await read({ to: max(...current) - 1n, order: 'desc' }) : [];
  return earlier.length > 0 ? max(...earlier) : null;
}

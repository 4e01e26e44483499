// A key's blocks over a span of time. A day of them has gigabytes, so a long span shows some at even intervals.
import { fromBase64, path, readLines, request } from '../base/api.js';
import { duration, plural, size } from '../base/format.js';
import { decodeText } from '../objects/decode.js';
import { band, stepLine } from '../objects/lines.js';
import { readSamples } from '../objects/survey.js';
import { identityOf, valueOf } from '../objects/values.js';
import { positionOf } from '../time/axis.js';
import { compareTimes, max, timeOf } from '../time/time.js';
import { signalOf } from './decode.js';
import { levelsOf, outline } from './measure.js';

const BYTES_MAX = 4 * 1024 * 1024;
const BLOCKS_MAX = 256;
const COLUMNS = 1000;

const lengthOf = ({ signal }) => BigInt(Math.round(signal.channels[0].length * 1e9 / (signal.rate ?? Infinity)));

// The instants are multiples of a power of two, so a span that grows or moves keeps most of its blocks.
async function atIntervals({ key, grid }, stored, most, clock, signal) {
  const step = 1n << BigInt(((grid.to - grid.from) / BigInt(Math.max(most - 2, 1))).toString(2).length);
  const from = (max(grid.from, stored[1].time) / step + 1n) * step;
  const found = from <= grid.to && await readSamples(key, { from, to: grid.to, step: String(step) }, clock, signal);
  return { step, chosen: [stored[0], ...found || [], stored.at(-1)].filter(({ deleted }) => !deleted) };
}

// Adds the signals of some versions of one key to a map, in one request unless the browser must decompress them.
async function download(versions, signals, signal) {
  const { plain = [], encoded = [] } = Object.groupBy(versions, (each) => (each.content_encoding ? 'encoded' : 'plain'));
  for (const each of encoded) signals.set(identityOf(each), (await valueOf(each, signal)).signal);
  if (plain.length === 0) return;
  const query = { versions: plain.map(({ version }) => version).join(), data: true };
  for await (const line of readLines(await request('GET', path`v1/history/${plain[0].key}`, { query, headers: { Accept: 'application/x-ndjson' }, signal }))) {
    const { data = '', ...version } = JSON.parse(line);
    const bytes = fromBase64(data);
    signals.set(identityOf(version), signalOf({ bytes, whole: true, json: decodeText(bytes, true).json }, version.content_type));
  }
}

// {blocks, step, joined, skipped} for a lane. A block is {identity, time, signal, levels}, and `step` is null if none is
// left out. `before` is an earlier result, whose blocks are used again.
export async function readBlocks(lane, clock, before, signal) {
  const stored = lane.samples.filter(({ deleted }) => !deleted);
  const fits = ({ version }) => version.size <= BYTES_MAX / 2;
  const most = Math.min(Math.floor(BYTES_MAX / Math.max(1, ...stored.filter(fits).map(({ version }) => version.size))), BLOCKS_MAX);
  const all = stored.length < 2 || (!lane.dense && stored.length <= most);
  const { step = null, chosen = stored } = all ? {} : await atIntervals(lane, stored, most, clock, signal);
  // Of blocks with the same time, the later write counts.
  const distinct = [...new Map(chosen.map((each) => [each.time, each])).values()].sort((a, b) => compareTimes(a.time, b.time));
  const known = new Map(before?.blocks.map((each) => [each.identity, each]));
  const signals = new Map();
  await download(distinct.filter(fits).map(({ version }) => version).filter((each) => !known.has(identityOf(each))), signals, signal);
  const decoded = distinct.map(({ version, time }) => {
    const identity = identityOf(version);
    const { signal: samples = signals.get(identity), levels = samples && levelsOf(samples.channels) } = known.get(identity) ?? {};
    return { identity, time, signal: samples, levels, placed: time === timeOf(version, 'object') };
  }).filter((each) => each.signal);
  const blocks = decoded.filter((each) => each.time + lengthOf(each) >= lane.grid.from); // the first can end before the span
  return { blocks, step, joined: all && blocks.every((each) => each.placed && each.signal.rate !== null), skipped: distinct.length - decoded.length };
}

// The first channel. As in Python, a block continues the one before it if it starts within a tenth of its duration.
function joinedLine(blocks, span) {
  const data = blocks.flatMap((each, index) => {
    const [samples] = each.signal.channels;
    const [start, perSample] = [positionOf(span, each.time), 1e9 / each.signal.rate / Number(span.to - span.from)];
    const next = blocks[index + 1];
    const end = Math.min(1 + perSample, next ? positionOf(span, next.time) : Infinity);
    const from = Math.max(Math.floor(-start / perSample), 0);
    const shown = samples.subarray(from, Math.max(Math.ceil((end - start) / perSample), from));
    const points = outline(shown, Math.ceil(shown.length * perSample * COLUMNS), (at) => start + (from + at) * perSample);
    const continues = next && next.time - each.time - lengthOf(each) <= lengthOf(next) / 10n;
    return continues || points.length === 0 ? points : [...points, { x: points.at(-1).x, y: NaN }];
  });
  return [{ data, stepped: false, borderWidth: 1, pointRadius: 0 }];
}

function levelLines({ blocks, step }, span) {
  const pauses = blocks.slice(1).map((each, index) => each.time - blocks[index].time).sort(compareTimes);
  const usual = step === null ? (pauses[pauses.length >> 1] ?? 0n) * 7n / 4n : 2n * step;
  const steps = blocks.map((each, index) => {
    const next = blocks[index + 1]?.time;
    return { ...each.levels, from: each.time, to: next !== undefined && next - each.time <= usual ? next : each.time + lengthOf(each) };
  });
  return [...band(steps, span).map((line) => ({ ...line, faint: true })), { label: 'RMS', data: stepLine(steps, span, 'rms'), pointRadius: 0 }];
}

// Datasets for timeChart().
export const blockLines = (found, span) => (found.joined ? joinedLine(found.blocks, span) : levelLines(found, span));

export function blocksCaption({ blocks, step, joined, skipped }) {
  const others = skipped > 0 ? ` The plot leaves out ${plural(skipped, 'value')} without samples or over ${size(BYTES_MAX / 2)}.` : '';
  if (blocks.length === 0) return others || 'No blocks in this period.';
  if (joined) return `${plural(blocks.length, 'block')}${blocks[0]?.signal.channels.length > 1 ? ', channel 0' : ''}.${others}`;
  const sampled = step === null ? '' : `, one every ${duration(step)}, which can miss a short peak. Zoom in to see every block`;
  return `RMS, minimum and maximum of ${plural(blocks.length, 'block')}${sampled}.${others}`;
}

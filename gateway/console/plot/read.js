// Reads the lines of the Plot page.
import { access } from '../base/access.js';
import { get, orError, path } from '../base/api.js';
import { size } from '../base/format.js';
import { mapLimited } from '../base/loop.js';
import { FIELDS_MAX, chooseField } from '../objects/decode.js';
import { readExtremes } from '../objects/extremes.js';
import { clusterTime } from '../objects/reads.js';
import { PLOTTED_BYTES_MAX, isPlotted, sample } from '../objects/survey.js';
import { valueOf } from '../objects/values.js';
import { readBlocks } from '../signals/blocks.js';
import { isBlockType } from '../signals/decode.js';
import { SECOND, TIME_MAX, max, min, timeOf } from '../time/time.js';
import { LINES_MAX, boundOf, currentClock, currentLines, shiftOf } from './address.js';
import { readStates } from './states.js';

// {key, first, last, blocks}, or {key, error}.
async function endsOf(key, clock, signal) {
  if (!access.may('read', key)) return { key, error: new Error('Your token may not read this key.') };
  const read = async (order, limit) => (await get(path`v1/history/${key}`, { clock, order, limit }, signal)).versions;
  const { error, ends: [[first], newest] = [[]] } = await Promise.all([read('asc', 1), read('desc', 2)]).then((ends) => ({ ends }), orError);
  if (!first) return { key, error: error ?? new Error('This key has no versions.') };
  const typical = newest.find(({ deleted }) => !deleted) ?? first;
  const examined = !typical.deleted && !/^(image|video)\//i.test(typical.content_type);
  const blocks = examined && (isBlockType(typical.content_type) || Boolean((await valueOf(typical, signal)).signal));
  if (!blocks && !isPlotted(typical)) return { key, error: new Error(`A plot takes blocks of samples, or uncompressed text or JSON of up to ${size(PLOTTED_BYTES_MAX)}.`) };
  return { key, first, last: newest[0], blocks };
}

// Without bounds, all versions and a margin in which the last one shows. A span with only a start ends now.
function spanOf(keys, now, clock, given) {
  const [from, to] = [boundOf('from', now) ?? given?.from ?? null, boundOf('to', now) ?? given?.to ?? null];
  const times = keys.filter(({ first }) => first).flatMap(({ first, last }) => [timeOf(first, clock), timeOf(last, clock)]);
  const [oldest, newest] = times.length > 0 ? [min(...times), max(...times)] : [now - SECOND, now];
  const end = to ?? (from === null ? min(newest + ((newest - oldest) / 50n || SECOND), TIME_MAX) : now);
  const span = { from: max(from ?? min(oldest, end - 1n), 1n), to: end };
  if (span.from >= span.to) throw new Error('The start of the plot must be before its end.');
  return span;
}

async function periodOf({ key, member, kind }, lane, { clock, now }, before, signal) {
  const { span, dense, grid } = lane;
  if (kind === 'blocks') return { span, ...await readBlocks(lane, clock, before?.blocks && before, signal) };
  if (kind === 'states') return { span, ...await readStates(lane, member, { ...span, to: min(span.to, max(now, lane.end)) }, clock, signal) };
  return { ...lane, field: member, extremes: dense ? await readExtremes(key, member, grid, clock, signal).catch(orError) : null };
}

// The lines of one key, and the members that it offers.
async function readKey(ends, asked, view, before, signal) {
  const { key, last, blocks } = ends;
  const lanes = await Promise.all(view.spans.map(async (span) => ({ key, span, end: timeOf(last, view.clock), ...await sample(ends, span, view.clock, !blocks, signal) })));
  const numbers = lanes.flatMap(({ fields }) => fields);
  const texts = [...new Set(lanes.flatMap(({ samples }) => samples.flatMap(({ states }) => [...states?.keys() ?? []])))].slice(0, FIELDS_MAX);
  const members = [...new Set([...numbers, ...texts])];
  const lines = await mapLimited(asked, async (line) => {
    const member = line.member || (chooseField(members, '') ?? '');
    // A sensor that writes "unavailable" now and then still has numbers.
    const found = { ...line, member, kind: blocks ? 'blocks' : texts.includes(member) && !numbers.includes(member) ? 'states' : 'numbers' };
    const known = before?.lines.find((each) => each.key === key && each.periods);
    return { ...found, periods: await Promise.all(lanes.map((lane, index) => periodOf(found, lane, view, known?.periods[index], signal))) };
  });
  return { key, members, lines };
}

// {clock, now, spans, lines, offered, omitted}. `spans` has the plot's span and perhaps an earlier one. A line is
// {key, member, index} with either an `error`, or a `kind` and one of `periods` for each span.
// Another page gives its own `lines`, by event time, and perhaps `from`, `to` and a prefix that is `hidden` in names.
export async function readPlot(before, signal, given = null) {
  const [clock, all] = given ? ['object', given.lines] : [currentClock(), currentLines()];
  const asked = all.slice(0, LINES_MAX).map((line, index) => ({ ...line, index }));
  const byKey = Map.groupBy(asked, ({ key }) => key);
  const [now, keys] = await Promise.all([clusterTime(asked[0]?.key ?? '', signal), mapLimited([...byKey.keys()], (key) => endsOf(key, clock, signal))]);
  const view = { clock, now, given, omitted: all.length - asked.length };
  try {
    const span = spanOf(keys, now, clock, given);
    const shift = shiftOf(span);
    view.spans = shift === null ? [span] : [span, { from: span.from - shift, to: span.to - shift }];
  } catch (error) {
    return { ...view, error, lines: [], offered: [] };
  }
  const failed = (key, error) => ({ key, members: [], lines: byKey.get(key).map((line) => ({ ...line, error })) });
  const found = await mapLimited(keys, (ends) => (ends.error ? failed(ends.key, ends.error)
    : readKey(ends, byKey.get(ends.key), view, before, signal).catch((error) => failed(ends.key, orError(error).error))));
  const lines = found.flatMap((each) => each.lines).sort((a, b) => a.index - b.index);
  const isShown = (key, member) => lines.some((line) => line.key === key && line.member === member);
  return { ...view, lines, offered: found.flatMap(({ key, members }) => members.filter((member) => !isShown(key, member)).map((member) => ({ key, member }))) };
}

// The plot of the selected key's numbers or blocks, over the slider's span.
import { chart } from '../base/charts.js';
import { color, h } from '../base/dom.js';
import { duration, plural, sentence, visible } from '../base/format.js';
import { card, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { toPlot } from '../plot/address.js';
import { blockLines, blocksCaption } from '../signals/blocks.js';
import { positionOf, timeAt } from '../time/axis.js';
import { SECOND } from '../time/time.js';
import { chooseField, fieldName } from './decode.js';
import { band, curve, timeChart } from './lines.js';

const SILENCE = 10n * SECOND; // after which the caption gives the age of the last version

export function caption({ dense, samples, extremes, field }, chosen) {
  if (!dense) return `${plural(samples.length, 'version')}.`;
  if (extremes.error) return `${plural(samples.length, 'sample')} at even intervals, which can miss a short peak. ${sentence(extremes.error.message)}`;
  if (field !== chosen) return 'Loading…';
  const skipped = extremes.skipped > 0 ? ` ${plural(extremes.skipped, 'other version')} had no number.` : '';
  return `Minimum and maximum of ${plural(extremes.count, 'number')} in steps of ${duration(extremes.step)}.${skipped} Zoom in to see every version.`;
}

function linesOf(lane, blocks, field, span) {
  if (blocks) return blockLines(blocks, span);
  return !lane.dense || lane.extremes.error ? [curve(lane, field, span)] : band(lane.field === field ? lane.extremes.steps : [], span);
}

export const plotLink = (text, key, field, timeline) =>
  h('a.button', { href: toPlot(key, field, timeline.clock, timeline.zoomed && timeline.span), title: 'Plot it with other members and keys' }, text);

// Null if the lane has neither numbers nor `blocks`.
export function plot(lane, blocks, at, timeline) {
  const { span } = timeline;
  if (!lane || !span || (lane.fields.length === 0 && !blocks) || lane.newest?.version === 1) return null;
  const field = blocks ? '' : chooseField(lane.fields, route.get('field'));
  const build = () => timeChart(linesOf(lane, blocks, field, span).map((line) => ({ ...line, hue: color(`hue${lane.hue}`) })), span);
  const drawing = chart([lane.samples, lane.extremes, lane.hue, blocks, field, span.from, span.to], build,
    { label: `Plot of ${lane.key} ${fieldName(field)}`, cursor: positionOf(span, at), onpick: (position) => timeline.seek(timeAt(span, position)) });
  const choice = field !== '' && h('select#field', { 'aria-label': 'Field', value: field, onchange: (event) => route.replace({ field: event.target.value }) },
    lane.fields.map((each) => h('option', { key: each, value: each }, visible(fieldName(each)))));
  const silence = timeline.at === null && at - lane.end > SILENCE && ` The last version is ${duration(at - lane.end)} old.`;
  const squeezed = !timeline.zoomed && timeline.written && positionOf(span, timeline.written.to) < 0.5;
  const tools = [squeezed && h('button', { onclick: () => timeline.toggleFit() }, 'Zoom to the versions'), choice, plotLink('Add lines', lane.key, field, timeline)];
  return card('plot', 'Plot', tools, drawing, note(blocks ? blocksCaption(blocks) : caption(lane, field), silence));
}

// The charts of the Plot page, which lie above each other on one time axis.
import { chart, chartOptions, legend } from '../base/charts.js';
import { color, h } from '../base/dom.js';
import { duration, percent, sentence, visible } from '../base/format.js';
import { iconButton, keyName, note } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { fieldName } from '../objects/decode.js';
import { band, curve, stepLine, timeAxis, timeChart } from '../objects/lines.js';
import { caption } from '../objects/plot.js';
import { folderOf } from '../objects/view.js';
import { blockLines, blocksCaption } from '../signals/blocks.js';
import { positionOf, timeAt } from '../time/axis.js';
import { MS, formatTime, max } from '../time/time.js';
import { currentLines, setLines } from './address.js';

const STATE_HUES = [0, 1, 3, 4, 2, 5, 8, 6, 7, 9, 10, 11];
const PALE_FROM = 0.1; // of the time, so that rare states stand out
const MERGED_WITHIN = 0.001; // of the width; nearer runs of one state are one bar
const OTHER = Symbol('other states');
const usualHues = new Map(); // so that a state keeps its color in other lines and after a zoom

const titleOf = ({ key, member }) => visible(`${key} ${fieldName(member)}`.trim());
const toObjects = ({ key, member }, { clock }, at) => href('objects', { prefix: folderOf(key), key, field: member, clock: clock === 'object' ? clock : null, at });

const lineLabel = (line, plot) => [
  h('a', { href: toObjects(line, plot) }, keyName(line.key.slice(plot.given?.hidden?.length))), line.member && h('b', {}, visible(fieldName(line.member))),
  !plot.given && iconButton('close', `Remove ${titleOf(line)}`, () => setLines(currentLines().filter((_, index) => index !== line.index)), { class: 'quiet' }),
];

function zoom({ spans: [span] }) {
  return (low, high) => route.go({ from: timeAt(span, low), to: max(timeAt(span, high), timeAt(span, low) + MS) });
}

function numberLines(period) {
  const { dense, extremes, samples, field, span } = period;
  if (!dense || extremes.error) return samples.length > 0 ? [curve(period, field, span)] : [];
  return [...band(extremes.steps, span).map((line) => ({ ...line, faint: true })), { label: 'Mean', data: stepLine(extremes.steps, span, 'mean'), pointRadius: 0 }];
}

// The earlier period is dashed, and lies behind the other. Waveforms are too dense for dashes, so theirs is gray.
function datasetsOf(line) {
  return line.periods.flatMap((period, earlier) => (line.kind === 'blocks' ? blockLines(period, period.span) : numberLines(period)).map((each) => {
    const hue = color(earlier && period.joined ? 'muted' : `hue${line.index}`);
    const dashed = earlier && (each.faint ? { backgroundColor: `${hue}18` } : { borderColor: `${hue}90`, borderDash: period.joined ? [] : [4, 3], pointRadius: 0 });
    return { ...each, hue, span: period.span, name: `${titleOf(line)}${earlier ? ', earlier' : ''}`, ...dashed };
  }));
}

function captionOf({ kind, periods: [period] }) {
  if (kind === 'blocks') return blocksCaption(period);
  if (!period.samples.some(({ numbers }) => numbers?.has(period.field)) && !period.extremes?.count) return 'No numbers in this period.';
  if (period.extremes?.steps && period.dense) return `Mean, minimum and maximum in steps of ${duration(period.extremes.step)}.`;
  return period.dense ? caption(period, period.field) : '';
}

function linePanel(name, lines, plot) {
  const [span] = plot.spans;
  function build() {
    const config = timeChart(lines.flatMap(datasetsOf), span);
    config.options.interaction.axis = 'xy';
    return config;
  }
  const onpick = lines[0].kind === 'blocks' ? (position) => location.assign(toObjects(lines[0], plot, timeAt(span, position))) : undefined;
  const captions = [...Map.groupBy(lines, captionOf)].filter(([text]) => text);
  return h('section.panel', { key: name },
    legend(lines.map((line) => [color(`hue${line.index}`), lineLabel(line, plot)])),
    chart([plot, name], build, { label: `Plot of ${lines.map(titleOf).join(', ')}`, onrange: zoom(plot), onpick }),
    captions.map(([text, some]) => note(some.length < lines.length && `${some.map(titleOf).join(', ')}: `, text, onpick && some[0].periods[0].blocks.length > 0 && ' Click to open a block.')));
}

// State -> nanoseconds, the longest first.
function durationsOf(runs, name = (state) => state) {
  const totals = new Map();
  for (const { from, to, state } of runs) totals.set(name(state), (totals.get(name(state)) ?? 0) + Number(to - from));
  return new Map([...totals].sort((a, b) => b[1] - a[1]));
}

function barsOf({ runs, span }, row, name) {
  const bars = new Map();
  for (const run of runs) {
    const [own, x] = [bars.get(name(run.state)) ?? [], [positionOf(span, run.from), positionOf(span, run.to)]];
    const last = own.at(-1);
    if (last && x[0] - last.x[1] < MERGED_WITHIN) Object.assign(last, { x: [last.x[0], x[1]], to: run.to, several: true });
    else bars.set(name(run.state), own).get(name(run.state)).push({ ...run, x, y: row });
  }
  return bars;
}

// The line's most frequent states, each with a hue of its own.
function huesOf({ periods }) {
  const hues = new Map();
  for (const state of [...durationsOf(periods.flatMap(({ runs }) => runs)).keys()].slice(0, STATE_HUES.length)) {
    if (!usualHues.has(state)) usualHues.set(state, STATE_HUES[usualHues.size % STATE_HUES.length]);
    hues.set(state, [usualHues.get(state), ...STATE_HUES].find((hue) => ![...hues.values()].includes(hue)));
  }
  return hues;
}

function statePanel(line, plot) {
  const hues = huesOf(line);
  const name = (state) => (hues.has(state) ? state : OTHER);
  const text = (state) => (state === OTHER ? 'Other states' : visible(state) || '(empty)');
  const totals = line.periods.map(({ runs }) => durationsOf(runs, name));
  const length = Number(plot.spans[0].to - plot.spans[0].from);
  const hueOf = (state) => color(state === OTHER ? 'muted' : `hue${hues.get(state)}`) + (totals.some((each) => each.get(state) > PALE_FROM * length) ? '80' : '');
  const states = [...new Set(totals.flatMap((each) => [...each.keys()]))];
  const rows = line.periods.length > 1 ? ['Shown', 'Earlier'] : [''];
  function build() {
    const bars = line.periods.map((period, index) => barsOf(period, rows[index], name));
    // Rare states lie on top, so that they show among frequent ones.
    const datasets = states.toReversed().map((state) => ({
      label: text(state), data: bars.flatMap((each) => each.get(state) ?? []), backgroundColor: hueOf(state), grouped: false, minBarLength: 3, categoryPercentage: 0.9, barPercentage: 1,
    }));
    const options = chartOptions(timeAxis(plot.spans[0]), { type: 'category', labels: rows, offset: true, grid: { display: false } }, {
      title: ([{ dataset }]) => dataset.label,
      label: ({ raw }) => `${formatTime(raw.from, 0)}, ${raw.several ? 'repeatedly ' : ''}for ${duration(raw.to - raw.from)}`,
    });
    return { type: 'bar', data: { datasets }, options: { ...options, indexAxis: 'y', parsing: {}, interaction: { mode: 'nearest', intersect: true } } };
  }
  const share = (state) => totals.map((each) => each.get(state) ?? 0).map((ns, earlier) => (earlier ? `; earlier ${percent(ns / length)}` : `${duration(ns)}, ${percent(ns / length)}`));
  return h('section.panel.states', { key: titleOf(line) },
    h('div.name', {}, lineLabel(line, plot)),
    chart([plot, line], build, { label: `States of ${titleOf(line)}`, onrange: zoom(plot), style: { height: `${38 + 28 * rows.length}px` } }),
    legend(states.map((state) => [hueOf(state), h('bdi.state', {}, text(state)), h('small', {}, share(state))])),
    line.periods.some(({ sampled }) => sampled) && note('Samples at even intervals, which can miss a short state. Zoom in to see every version.'));
}

// Lines share an axis if they have the same name, which suggests the same unit. That of a plain number is its key's last part.
function axisOf({ key, member, kind, error, index }) {
  if (error || kind !== 'numbers') return `${kind} ${index}`;
  return route.get('axes') === 'one' ? 'numbers' : `numbers ${fieldName(member) || key.slice(folderOf(key).length)}`;
}

export function panels(plot) {
  return [...Map.groupBy(plot.lines, axisOf)].map(([name, lines]) => {
    const [line] = lines;
    if (line.error) return h('section.panel', { key: name }, h('div.name', {}, lineLabel(line, plot)), h('p.problem', {}, sentence(line.error.message)));
    return line.kind === 'states' ? statePanel(line, plot) : linePanel(name, lines, plot);
  });
}

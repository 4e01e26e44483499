// The slider itself: a lane of version marks for each key, an axis, and the handle.
import { h } from '../base/dom.js';
import { keyName } from '../base/parts.js';
import { labels, positionOf, timeAt } from './axis.js';
import { formatZoned } from './time.js';

export const LANES_MAX = 6;
const WIDTH = 1000; // of a lane's drawing, which is stretched to fit
const LABEL_PIXELS = 110; // from one label to the next
const MARGIN_PIXELS = 40; // half of the widest label
const drawn = new WeakMap(); // samples -> {span, marks}; dragging redraws the track, but not its lanes

const within = (position) => Math.min(Math.max(position, 0), 1);
const along = (position) => `${(position * 100).toFixed(3)}%`;

function marksOf({ samples }, span) {
  const name = `${span.from} ${span.to}`;
  if (drawn.get(samples)?.span !== name) {
    const x = (time) => (within(positionOf(span, time)) * WIDTH).toFixed(1);
    const line = (deleted) => samples.filter((each) => each.deleted === deleted && (each.end ?? each.time) >= span.from && each.time <= span.to)
      .map((each) => `M${x(each.time)} 0v1${each.end ? `H${x(each.end)}v-1z` : ''}`).join('');
    drawn.set(samples, { span: name, marks: [line(false), line(true)] });
  }
  return drawn.get(samples).marks;
}

function lane(each, span) {
  const [puts, deletes] = marksOf(each, span);
  return h('svg.lane', { key: each.key, class: `hue${each.hue}`, viewBox: `0 0 ${WIDTH} 1`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    h('path', { d: puts }), h('path.deletes', { d: deletes }));
}

// Drawn over the lanes, in a drawing of its own for the hatching.
function gapsOf({ key, gaps = [] }, span) {
  const x = (time) => (within(positionOf(span, time)) * WIDTH).toFixed(1);
  const d = gaps.filter(({ from, to }) => to > span.from && from < span.to).map(({ from, to }) => `M${x(from)} 0v1H${x(to)}v-1z`).join('');
  return h('svg.gaps', { key, viewBox: `0 0 ${WIDTH} 1`, preserveAspectRatio: 'none', 'aria-hidden': 'true' }, h('path', { d }, h('title', {}, 'No recording')));
}

function pointerPosition(event) {
  const box = event.currentTarget.getBoundingClientRect();
  return within((event.clientX - box.left) / box.width);
}

function handlers(timeline, step) {
  const drag = (event) => {
    if (timeline.held && timeline.span !== null) timeline.seek(timeAt(timeline.span, pointerPosition(event)));
  };
  const keys = {
    ArrowLeft: () => step(-1), ArrowRight: () => step(1),
    ArrowDown: () => timeline.nudge(-0.01), ArrowUp: () => timeline.nudge(0.01),
    PageDown: () => timeline.nudge(-0.1), PageUp: () => timeline.nudge(0.1),
    Home: () => timeline.extent && timeline.seek(timeline.extent.from), End: () => timeline.seek(null),
    ' ': () => timeline.togglePlay(),
    '+': () => timeline.zoom(0.5), '=': () => timeline.zoom(0.5), '-': () => timeline.zoom(2), 0: () => timeline.toggleFit(),
  };
  return {
    onpointerdown(event) {
      if (event.button !== 0) return;
      event.currentTarget.setPointerCapture(event.pointerId);
      timeline.held = true;
      drag(event);
    },
    onpointermove: drag,
    onpointerup: () => { timeline.held = false; },
    onpointercancel: () => { timeline.held = false; },
    onwheel(event) {
      event.preventDefault();
      if (event.deltaY !== 0) timeline.zoom(event.deltaY < 0 ? 0.8 : 1.25, pointerPosition(event));
    },
    onkeydown(event) {
      if (!Object.hasOwn(keys, event.key) || event.ctrlKey || event.altKey || event.metaKey) return;
      event.preventDefault();
      keys[event.key]();
    },
  };
}

// `step(direction)` moves to the previous or the next version.
export function track(timeline, step) {
  const { span, at, selection } = timeline;
  const lanes = span === null ? [] : timeline.lanes.slice(0, LANES_MAX);
  const position = span === null || at === null ? 1 : within(positionOf(span, at));
  const pixels = innerWidth > 760 ? innerWidth - 220 : innerWidth;
  const fits = (label) => Math.min(label.position, 1 - label.position) * pixels >= MARGIN_PIXELS;
  const axis = span === null ? [] : labels(span, pixels / LABEL_PIXELS).filter(fits);
  return h('div.lanes', {},
    h('div.names', { 'aria-hidden': 'true' }, lanes.map((each) => h('div', { key: each.key, class: `hue${each.hue}` }, keyName(each.name)))),
    h('div#slider', {
      role: 'slider', tabindex: 0, 'aria-label': 'Time', 'aria-valuemin': 0, 'aria-valuemax': 100, 'aria-valuenow': (position * 100).toFixed(1),
      'aria-valuetext': at === null ? 'Live' : formatZoned(at), 'data-from': span?.from, 'data-to': span?.to, ...handlers(timeline, step),
    },
    h('div.marks', {}, lanes.map((each) => lane(each, span))),
    lanes.some(({ gaps }) => gaps?.length > 0) && h('div.unrecorded', {}, lanes.map((each) => gapsOf(each, span))),
    h('div.future', { style: { left: along(position) } }),
    selection && span && h('div.selection', { style: { left: along(within(positionOf(span, selection.from))), right: along(1 - within(positionOf(span, selection.to))) } }),
    h('div.axis', {}, axis.map((each) => h('span', { style: { left: along(each.position) } }, each.text))),
    h('div.handle', { class: at === null && 'live', style: { left: along(position) } })));
}

// The cameras' pictures at one event time, with their boxes.
import { get, orError, path } from '../base/api.js';
import { h } from '../base/dom.js';
import { duration, sentence } from '../base/format.js';
import { icon, keyName } from '../base/parts.js';
import { route } from '../base/route.js';
import { contentOf } from '../objects/content.js';
import { colorOf, detectionsOf, faultOf, labelOf, shortLabel } from '../objects/detections.js';
import { history } from '../objects/reads.js';
import { valueOf } from '../objects/values.js';
import { MS, SECOND, timeOf } from '../time/time.js';

export const WALL_MAX = 16;
const SAME = 150n * MS; // older boxes are dashed, because their objects may have moved
const HELD = 3n * SECOND; // detectors skip frames, and their results come late
const STALE = 10n * SECOND;

const latest = (to) => ({ clock: 'object', to, order: 'desc', limit: 1 });
const share = (part, all) => `${(100 * Math.min(Math.max(part / all, 0), 1)).toFixed(2)}%`;

async function boxesAt(detector, time, signal) {
  const [result] = await history(detector.key, latest(time), signal);
  if (!result || result.deleted || time - timeOf(result, 'object') > HELD || (result.labels?.frame ?? detector.label) !== detector.label) return { boxes: [] };
  const detections = detectionsOf((await valueOf(result, signal)).json) ?? [];
  const fault = faultOf(detections);
  return { fault, boxes: fault ? [] : detections.map((each) => ({ ...each, held: time - timeOf(result, 'object') > SAME })) };
}

// {camera, why}, or {camera, value, time, boxes, fault}. `before` is the camera's previous one.
export async function loadScreen(camera, view, now, before, signal) {
  const { versions: [version] = [], error } = await get(path`v1/history/${camera.stream}`, latest(view.at), signal).catch(orError);
  if (error && ![404, 410].includes(error.status)) return { camera, why: error.message };
  if (!version || version.deleted) return { camera, why: 'This time was not recorded, or is no longer kept.' };
  const value = await contentOf(version, before?.value, view, { at: now, clock: 'object' }, signal);
  if (!value.image) return { camera, why: value.why ?? value.scene?.why ?? 'This version is not a picture.' };
  const time = timeOf(value.version ?? version, 'object');
  const results = await Promise.all(camera.detectors.filter(({ stream }) => stream === camera.stream).map((each) => boxesAt(each, time, signal)));
  return { camera, value, time, boxes: results.flatMap(({ boxes }) => boxes), fault: results.find(({ fault }) => fault)?.fault };
}

// Elements instead of a drawing, so that the text keeps its size on any screen. A small one names only the highest
// of the boxes that are `alike`.
function box(detection, alike, { width, height }) {
  const { box: [left, top, right, bottom], score, held } = detection;
  const label = labelOf(detection);
  return h('div.box', {
    class: [held && 'held', alike[0] !== detection && 'repeated', top < 0.12 * height && 'high', left > 0.7 * width && 'right'].filter(Boolean).join(' '),
    style: { inset: [share(top, height), share(width - right, width), share(height - bottom, height), share(left, width)].join(' '), '--color': colorOf(label) },
  }, h('span', {}, label && h('bdi', {}, shortLabel(label)), alike.length > 1 && h('span.count', {}, ` ×${alike.length}`),
    Number.isFinite(score) && h('small', {}, ` ${score.toFixed(2)}`)));
}

function screen({ camera, value, time, boxes = [], why, fault }, at, enlarged) {
  const stale = value && at - time > STALE;
  const groups = [...Map.groupBy(boxes.toSorted((a, b) => a.box[1] - b.box[1]), labelOf).values()];
  const drawn = groups.flatMap((alike) => alike.map((each) => box(each, alike, value)));
  const caption = h('header', {}, h('span.name', {}, keyName(camera.key)), stale && h('span.age', {}, `${duration(at - time)} old`),
    enlarged && h('span.back', {}, icon('close'), 'All cameras'));
  return h('a.screen', { key: camera.key, class: `hue${camera.hue}`, 'data-key': camera.key, href: route.with(enlarged ? { show: null, camera: null } : { show: camera.key }) },
    value ? h('div.stage', { style: { '--ratio': value.width / value.height } }, value.image, drawn, fault && h('p.fault', {}, fault), caption)
      : [h('p.absent', {}, sentence(why)), caption]);
}

// The grid in which the pictures are largest, and their height in it.
export function layout(screens, { width, height }) {
  const { value = { width: 16, height: 9 } } = screens.find((each) => each.value) ?? {};
  return screens.reduce((best, _, index) => {
    const size = Math.min(height / Math.ceil(screens.length / (index + 1)), width / (index + 1) * value.height / value.width);
    return size > best.height ? { columns: index + 1, height: size } : best;
  }, { columns: 1, height: 0 });
}

export const wall = (screens, columns, at, enlarged) =>
  h('section#wall', { 'aria-label': 'Cameras', 'data-at': at, style: { '--columns': columns } }, screens.map((each) => screen(each, at, enlarged)));

// Recognizes a detector's result, finds the frame that caused it, and draws its boxes.
import { get, orError } from '../base/api.js';
import { h } from '../base/dom.js';
import { count, visible } from '../base/format.js';
import { timeOf } from '../time/time.js';
import { causeOf, history, withLabels } from './reads.js';

const HOPS_MAX = 4;
const BOXES_MAX = 500;
const LABEL_CHARACTERS = 40;
const COLORS = ['#ffd43b', '#3bc9db', '#ff8787', '#69db7c', '#e599f7', '#ffa94d'];
const ADVICE = "Give the result the label frame=KEY and its frame's event time.";

// The list of detections in a JSON value, or null.
export function detectionsOf(json) {
  const list = json?.detections ?? json;
  return Array.isArray(list) && list.every((each) => each?.box !== undefined) ? list : null;
}

// Why the detections cannot be drawn, or null.
export function faultOf(detections) {
  if (detections.length > BOXES_MAX) return `The console draws at most ${count(BOXES_MAX)} boxes.`;
  const valid = ({ box }) => Array.isArray(box) && box.length === 4 && box.every((each) => Number.isFinite(each) && Math.abs(each) < 1e6) && box[0] <= box[2] && box[1] <= box[3];
  const index = detections.findIndex((each) => !valid(each));
  if (index >= 0) return `Box ${index + 1} is not [left, top, right, bottom] in pixels.`;
  const fractions = detections.length > 0 && detections.every(({ box }) => box.every((each) => each <= 1));
  return fractions ? "The boxes must be in pixels, not in fractions of the frame's size." : null;
}

// The key in a result's label. A mirror renames keys, but not labels: if it copies found/ to north/found/, cams/ is in
// north/ too.
export async function keyInLabel(result, name, signal) {
  const key = result.labels?.[name];
  if (!key || !('sluice/source-time' in result.labels)) return key;
  const { mirrors = [] } = await get('v1/mirrors', {}, signal).catch(orError);
  const { prefix = '', into = '' } = mirrors.find((each) => each.role === 'target' && result.key.startsWith(each.into)) ?? {};
  if (key.startsWith(prefix)) return into + key.slice(prefix.length);
  return into.endsWith(prefix) ? into.slice(0, -prefix.length) + key : key;
}

async function byLabel(result, signal) {
  const time = timeOf(result, 'object');
  const key = await keyInLabel(result, 'frame', signal);
  const [version] = await history(key, { clock: 'object', from: time, to: time, order: 'desc', limit: 1 }, signal);
  if (version && !version.deleted && timeOf(version, 'object') === time) return { version };
  if (time === timeOf(result)) return { why: `This result has no event time. ${ADVICE}` };
  return { why: `The frame is gone or not readable: ${visible(key)} has no version with this result's event time.` };
}

async function byCause(result, signal) {
  for (let hop = 0, version = result; hop < HOPS_MAX; hop++) {
    const { event, batch, reason, written_by: writer } = await causeOf(version.key, version.version, signal).catch(orError);
    if (batch) return { why: `The lambda handled a batch of frames. ${ADVICE}` };
    if (!event && writer === 'lambda' && reason) return { why: `The frame is gone or unknown: ${reason}` };
    if (!event && hop > 0) return { version }; // the pipeline's input may be an image without a content type
    if (!event || event.deleted) break;
    if (/^(image|video)\//i.test(event.content_type)) return { version: event };
    version = event;
  }
  return { why: `The frame of these boxes is unknown. ${ADVICE}` };
}

// {version} of the frame that caused a result, or {why} there is none.
export async function frameOf(version, signal) {
  const result = await withLabels(version, signal);
  if (!result.labels?.frame) return byCause(result, signal);
  const labeled = await byLabel(result, signal);
  if (labeled.version && timeOf(labeled.version) <= timeOf(result)) return labeled;
  // Reads by event time can find a correction that the lambda never saw.
  const caused = await byCause(result, signal);
  const same = caused.version?.key === result.labels.frame && timeOf(caused.version, 'object') === timeOf(result, 'object');
  return same ? caused : labeled;
}

export const labelOf = ({ label }) => (['string', 'number'].includes(typeof label) ? String(label) : '');
export const colorOf = (label) => COLORS[[...label].reduce((sum, each) => sum + each.codePointAt(0), 3) % COLORS.length];

export function shortLabel(label) {
  const name = [...label];
  return visible(name.slice(0, LABEL_CHARACTERS).join('')) + (name.length > LABEL_CHARACTERS ? '…' : '');
}

// A drawing to lay over a picture. `small` is for a tile, which has no space for scores.
export function boxes(detections, { width, height }, small) {
  const font = Math.max(width, 1.6 * height) / (small ? 34 : 48);
  return h('svg.boxes', { viewBox: `0 0 ${width} ${height}`, 'font-size': font }, detections.map(({ box: [left, top, right, bottom], label, score }) => {
    const name = labelOf({ label });
    const text = `${shortLabel(name)} ${!small && Number.isFinite(score) ? score.toFixed(2) : ''}`.trim();
    const x = Math.max(Math.min(left, width - 0.68 * font * text.length), 0);
    return h('g', { color: colorOf(name) },
      h('rect', { x: left, y: top, width: right - left, height: bottom - top }), h('text', { x, y: Math.max(top - 0.35 * font, font) }, text));
  }));
}

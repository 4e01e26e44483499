// What changed between two versions.
import { element, h } from '../base/dom.js';
import { count, figure, percent, plural, sentence, size, visible } from '../base/format.js';
import { indent } from '../base/json.js';
import { note } from '../base/parts.js';
// biome-ignore lint/correctness/noUnresolvedImports: embed.mk provides lib/.
import { diffArrays } from '../lib/diff.js';
import { levelsOf } from '../signals/measure.js';
import { TEXT_BYTES_MAX } from './values.js';

const LINES_MAX = 1000; // between the common beginning and the common end; the time of a diff grows with their square
const CONTEXT = 2;
const PICTURE_PIXELS = 480;
const THRESHOLD = 24; // of 255, above the noise of a camera and of JPEG

function compareLines(before, after) {
  const [a, b] = [before, after].map((value) => (value.kind === 'json' ? indent(value.text) : value.text).split('\n'));
  let head = 0;
  let tail = 0;
  while (head < a.length && head < b.length && a[head] === b[head]) head++;
  while (head + tail < a.length && head + tail < b.length && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  if (head === a.length && head === b.length) return note(before.text === after.text ? 'The values are equal.' : 'Only the white space differs.');
  const [left, right] = [a, b].map((lines) => lines.slice(head, lines.length - tail));
  if (Math.max(left.length, right.length) > LINES_MAX) return note(`The changes span more than ${count(LINES_MAX)} lines, from line ${count(head + 1)}. Download both versions to compare them.`);
  const parts = [{ value: a.slice(0, head) }, ...diffArrays(left, right), { value: a.slice(a.length - tail) }];
  return h('pre.lines', { tabindex: 0 }, parts.map(({ value, added, removed }, index) => {
    if (added || removed) return value.map((line) => h(added ? 'ins' : 'del', {}, visible(line)));
    const top = index === 0 ? 0 : CONTEXT;
    const bottom = index === parts.length - 1 ? 0 : CONTEXT;
    const same = (lines) => lines.map((line) => h('span', {}, visible(line)));
    if (value.length <= top + bottom + 1) return same(value);
    return [same(value.slice(0, top)), h('span.gap', {}, `${plural(value.length - top - bottom, 'line')} unchanged`), same(value.slice(value.length - bottom))];
  }));
}

function comparePictures(before, after) {
  const dimensions = (image) => `${image.naturalWidth} × ${image.naturalHeight}`;
  if (dimensions(before) !== dimensions(after)) return note(`The size changed from ${dimensions(before)} to ${dimensions(after)} pixels.`);
  const scale = Math.min(1, PICTURE_PIXELS / Math.max(after.naturalWidth, after.naturalHeight, 1));
  const [width, height] = [after.naturalWidth, after.naturalHeight].map((each) => Math.max(1, Math.round(each * scale)));
  const canvas = element('canvas', { width, height, role: 'img', 'aria-label': 'The picture, with the changed pixels marked' });
  const context = canvas.getContext('2d', { willReadFrequently: true });
  const [a, b] = [before, after].map((image) => {
    context.clearRect(0, 0, width, height);
    context.drawImage(image, 0, 0, width, height);
    return context.getImageData(0, 0, width, height).data;
  });
  let changed = 0;
  for (let at = 0; at < b.length; at += 4) {
    const differs = Math.max(Math.abs(a[at] - b[at]), Math.abs(a[at + 1] - b[at + 1]), Math.abs(a[at + 2] - b[at + 2]), Math.abs(a[at + 3] - b[at + 3])) > THRESHOLD;
    const gray = 40 + (b[at] + b[at + 1] + b[at + 2]) / 6;
    changed += differs;
    b[at] = differs ? 255 : gray;
    b[at + 1] = differs ? 146 : gray;
    b[at + 2] = differs ? 43 : gray;
    b[at + 3] = 255;
  }
  context.putImageData(new ImageData(b, width, height), 0, 0);
  return [h('div.picture', {}, canvas), note(`${percent(changed / (width * height))} of the picture changed visibly.`)];
}

function compareBytes(a, b) {
  const first = a.findIndex((byte, index) => byte !== b[index]);
  if (first < 0 && a.length === b.length) return note('The values are equal.');
  return note(`The values differ from byte ${count(first < 0 ? a.length : first)} on. They have ${count(a.length)} and ${count(b.length)} bytes.`);
}

// Describes the change between two results of displayOf().
export function compare(before, after) {
  const both = (test) => [before, after].every(test);
  if (both(({ kind }) => kind === 'image')) return comparePictures(before.image, after.image);
  if (!both(({ kind }) => kind !== 'none')) return note(sentence(before.why ?? after.why));
  if (!both(({ kind }) => kind !== 'image')) return note('One version is an image, and the other is not.');
  if (both(({ signal, json }) => signal && !json)) return h('p.change', {}, 'RMS ', [before, after].map(({ signal }) => figure(levelsOf(signal.channels).rms)).join(' → '));
  if (!both(({ whole }) => whole)) return note(`Values over ${size(TEXT_BYTES_MAX)} are not compared.`);
  if (!both(({ text }) => text !== undefined)) return compareBytes(before.bytes, after.bytes);
  if (!both(({ kind }) => kind === 'number')) return compareLines(before, after);
  const [a, b] = [before.text.trim(), after.text.trim()];
  const decimals = Math.max(...[a, b].map((text) => (/e/i.test(text) ? 100 : text.split('.')[1]?.length ?? 0)));
  const change = both(({ text }) => /^\s*-?\d+\s*$/.test(text)) ? BigInt(b) - BigInt(a) : Number(Number((b - a).toFixed(decimals)).toPrecision(12));
  return h('p.change', {}, `${a} → ${b} `, h('span.muted', {}, `(${change >= 0 ? '+' : ''}${change})`));
}

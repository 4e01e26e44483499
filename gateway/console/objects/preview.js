// Shows a value. Whatever its content type says, it becomes text, an image, a chart or video, never markup.
import { h } from '../base/dom.js';
import { plural, sentence, size, visible } from '../base/format.js';
import { indent } from '../base/json.js';
import { icon, note } from '../base/parts.js';
import { block } from '../signals/block.js';
import { boxes } from './detections.js';
import { TEXT_BYTES_MAX } from './values.js';

const TILE_CHARACTERS = 600;
const WORD_CHARACTERS = 24;

function hexDump(bytes, rows, columns) {
  return Array.from({ length: Math.min(rows, Math.ceil(bytes.length / columns)) }, (_, row) => {
    const line = [...bytes.subarray(row * columns, (row + 1) * columns)];
    const hex = line.map((byte) => byte.toString(16).padStart(2, '0')).join(' ').padEnd(3 * columns);
    return `${hex} ${line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '·')).join('')}`;
  }).join('\n');
}

function plain(value, small) {
  const focusable = { tabindex: small ? null : 0 };
  if (value.player) return h('div.picture', {}, small ? [value.image, h('span.play', {}, icon('play'))] : value.player());
  if (value.image) return h('div.picture', {}, value.image);
  if (value.why) return h('p.absent', {}, sentence(value.why));
  if (value.bytes.length === 0) return h('p.absent', {}, 'An empty value');
  if (value.kind === 'binary') {
    return [h('pre.value.hex', focusable, hexDump(value.bytes, small ? 8 : 16, small ? 6 : 16)), !small && value.bytes.length > 256 && note('The first 256 bytes.')];
  }
  const short = value.text.trim();
  if (value.kind !== 'json' && short.length <= WORD_CHARACTERS && /^.+$/.test(short)) return h('p.value.figure', { class: short.length > 12 && 'long' }, visible(short));
  value.pretty ??= visible(value.kind === 'json' ? indent(value.text) : value.text);
  if (small) return h('pre.value', {}, value.pretty.length > TILE_CHARACTERS ? `${value.pretty.slice(0, TILE_CHARACTERS)}…` : value.pretty);
  return [h('pre.value', focusable, value.pretty), !value.whole && note(`The first ${size(TEXT_BYTES_MAX)}. Download the version to see all of it.`)];
}

// `small` is for a tile, which shows the beginning.
export function preview(value, small) {
  const { picture, detections, why } = value.scene ?? {};
  if (value.signal) return [block(value.signal, small), !small && value.text && h('details', {}, h('summary', {}, 'As JSON'), plain(value, small))];
  if (!picture) return [why && note(sentence(why)), plain(value, small)];
  return [
    h('div.picture', {}, picture.image, boxes(detections, picture, small)),
    !small && h('details', {}, h('summary', {}, `${plural(detections.length, 'detection')} as JSON`), plain(value, small)),
  ];
}

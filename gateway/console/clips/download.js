// The dialog that saves an interval of a camera as MP4.
import { field, openDialog } from '../base/dialog.js';
import { element, h } from '../base/dom.js';
import { plural, size, visible } from '../base/format.js';
import { formatTime, formatZoned, parseTime } from '../time/time.js';
import { makeFile } from './file.js';

const SAVE_MS = 60_000; // for the browser to open the file

// `keys` are the cameras to choose from, and `key` is the first choice. `present()` asks for cluster time.
export function openDownload(keys, key, interval, present) {
  async function submit(fields, progress, signal) {
    const now = await present();
    const [from, to] = ['from', 'to'].map((name) => (fields[name].value === formatZoned(interval[name]) ? interval[name] : parseTime(fields[name].value, now, interval[name])));
    if (from > to) throw new Error('The end is before the start.');
    const camera = fields.camera.value;
    const { file, frames, gone, gaps } = await makeFile(camera, { from, to }, (bytes) => progress(`Reading ${size(bytes)}…`), signal);
    const href = URL.createObjectURL(file);
    element('a', { href, download: `${`${camera.slice(-50)} ${formatTime(from, 0).replace(/[-:]/g, '')}`.replace(/[^\p{L}\p{N}]+/gu, '-')}.mp4` }).click();
    setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
    return [`Saved ${plural(frames, 'frame')}, ${size(file.size)}.`, gone && 'Part of the interval is no longer kept.', gaps > 0 && `The recording has ${plural(gaps, 'gap')}.`]
      .filter(Boolean).join(' ');
  }

  const time = (label, name) => field(label, h('input', { name, value: formatZoned(interval[name]), required: true, spellcheck: 'false', autocomplete: 'off' }));
  openDialog({
    title: 'Download as MP4', action: 'Download', submit, cancelable: true,
    body: [field('Camera', h('select', { name: 'camera', value: key }, keys.map((each) => h('option', { value: each }, visible(each))))), time('From', 'from'), time('To', 'to')],
  });
}

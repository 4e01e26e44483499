// A strip of pictures from across an image's history.
import { h } from '../base/dom.js';
import { card } from '../base/parts.js';
import { formatClock } from '../time/time.js';
import { displayOf, identityOf } from './values.js';
import { toTime } from './view.js';

const PICTURES = 8;

// `before` is the previous result, whose pictures are used again.
export async function loadFilm(lane, before, signal) {
  const samples = lane.samples.filter(({ deleted }) => !deleted);
  const count = Math.min(PICTURES, samples.length);
  const pictures = [];
  for (let index = 0; count > 1 && index < count; index++) {
    const { version, time } = samples[Math.round(index * (samples.length - 1) / (count - 1))];
    const known = before?.pictures.find(({ value }) => value.identity === identityOf(version));
    pictures.push({ version, time, value: await displayOf(version, known?.value, signal) });
  }
  return { key: lane.key, pictures: pictures.filter(({ value }) => value.kind === 'image') };
}

export function film({ pictures }, at, timeline) {
  if (pictures.length < 2) return null;
  const current = pictures.findLast(({ time }) => time <= at);
  return card('film', 'Film', h('button', { onclick: () => timeline.togglePlay() }, timeline.playing ? 'Pause' : 'Play'),
    h('div.strip', {}, pictures.map((each) => h('a', { href: toTime(each.time), 'aria-current': each === current && 'true' },
      each.value.image, h('small', {}, formatClock(each.time, 1))))));
}

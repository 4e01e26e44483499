// An event's picture: the surroundings of its best box.
import { element } from '../base/dom.js';
import { decoded } from '../objects/content.js';
import { colorOf, detectionsOf, faultOf, frameOf, labelOf } from '../objects/detections.js';
import { history } from '../objects/reads.js';
import { valueOf } from '../objects/values.js';

const [WIDTH, HEIGHT] = [256, 192];
const MARGIN = 1.5; // times the box
const KEPT_MAX = 300;
const RETRY_MS = 20_000; // on a mirror, a frame can arrive after its result

const nameOf = ({ best, label }) => `${best.version} ${best.key}\0${label}`;

function crop({ image, width, height }, [left, top, right, bottom], label) {
  const whole = Math.min(WIDTH / width, HEIGHT / height);
  const scale = Math.max(whole, Math.min(4 * whole, WIDTH / MARGIN / (right - left), HEIGHT / MARGIN / (bottom - top)));
  const shift = (middle, all, space) => (all * scale < space ? (space - all * scale) / 2 : Math.max(Math.min(space / 2 - middle * scale, 0), space - all * scale));
  const canvas = element('canvas', { width: WIDTH, height: HEIGHT, 'aria-hidden': 'true' });
  const pen = Object.assign(canvas.getContext('2d', { alpha: false }), { strokeStyle: colorOf(label), lineWidth: 3 / scale });
  pen.setTransform(scale, 0, 0, scale, shift((left + right) / 2, width, WIDTH), shift((top + bottom) / 2, height, HEIGHT));
  pen.drawImage(image, 0, 0, width, height);
  pen.strokeRect(left, top, right - left, bottom - top);
  return canvas;
}

async function pictureOf(key, query, label, signal) {
  const [result] = await history(key, query, signal);
  const boxes = result && detectionsOf((await valueOf(result, signal)).json)?.filter((each) => labelOf(each) === label);
  if (!boxes?.length) return { why: 'The result is no longer kept.' };
  const best = boxes.reduce((a, b) => (b.score > a.score ? b : a));
  const { version, why } = faultOf([best]) ? { why: faultOf([best]) } : await frameOf(result, signal);
  const picture = version && await decoded(version, null, Thumbnails, { exact: true }, signal);
  return picture?.image ? { image: crop(picture, best.box, label) } : { why: why ?? picture.why ?? 'The frame is not a picture.' };
}

export class Thumbnails {
  #known = new Map(); // oldest first
  #retries = 0;

  // {image}, {why}, or nothing yet.
  of(event) {
    return this.#known.get(nameOf(event));
  }

  // More frames are known, so the missing pictures may now be found.
  retry() {
    for (const each of this.#known.values()) each.read = -Infinity;
    this.#retries++;
  }

  // Loads the first that is missing. False if none is.
  async loadNext(events, signal) {
    const event = events.find((each) => !this.of(each)) ?? events.find((each) => this.of(each).why && performance.now() - this.of(each).read > RETRY_MS);
    if (!event) return false;
    const { best: { key, version }, label, to } = event;
    const name = nameOf(event);
    const retries = this.#retries;
    const best = await pictureOf(key, { from: version, to: version }, label, signal);
    // Retention removes the start of a long event first.
    const last = !best.image && await pictureOf(key, { clock: 'object', to, order: 'desc', limit: 1 }, label, signal);
    this.#known.set(name, { ...last.image ? last : best, read: retries === this.#retries ? performance.now() : -Infinity });
    if (this.#known.size > KEPT_MAX) this.#known.delete(this.#known.keys().next().value);
    return true;
  }
}

// Turns versions of a recording into pictures. Each key on the page has a player, which keeps its decoder's state.
import { orError } from '../base/api.js';
import { element } from '../base/dom.js';
import { MS } from '../time/time.js';
import { Decoder, supports } from './decoder.js';
import { drawUpright, uprightSize } from './orientation.js';
import { reduce } from './reduce.js';
import { NoPicture, Sequence, placeOf } from './sequence.js';

const READ_AHEAD = 16; // frames
const HELD_BACK = 3; // frames that a decoder needs after the one that it presents, besides those that it reorders
const SLACK = 200n * MS;
const LAG_MAX = 1500n * MS;
const EXTRA_GROUPS_MAX = 3;
const IDLE_MS = 10_000;
const PICTURE_HEIGHT = 0.42; // of the window, as in objects.css; moving video is drawn at about that size
const PLAYERS_MAX = 17; // the cameras' wall, and the thumbnails
const players = new Map(); // in the order of their last use

class Player {
  #sequence = null;
  #decoder = null;
  #queue = Promise.resolve();
  #timer;

  #reset() {
    this.#decoder?.close();
    this.#decoder = this.#sequence = null;
  }

  async #load(place, extraGroups, signal) {
    const read = async () => {
      await this.#sequence.read(place.version.version + READ_AHEAD, READ_AHEAD, signal);
      return this.#sequence.find(place);
    };
    const known = this.#sequence?.key === place.version.key && this.#sequence.reaches(place) && await read();
    if (known) return known;
    this.#reset();
    this.#sequence = await Sequence.before(place, extraGroups, signal);
    const frame = await read();
    if (!frame) throw this.#sequence.whyMissing();
    const { type } = this.#sequence.format;
    if (!supports(type)) throw new NoPicture(`This browser lacks the codec H.264 (${/avc1\.\w+/.exec(type)}).`);
    this.#decoder = new Decoder(this.#sequence);
    return frame;
  }

  // The frame to show for `frame`. A decoder returns the newest frames only if its sequence ends, and must then start
  // again at a key frame, so moving video stays just behind them.
  #choose(frame, { moving, exact, clock }) {
    const { frames, displayed, format: { reorder }, settled, ended } = this.#sequence;
    const newest = ended ? Infinity : settled - 1 - reorder - HELD_BACK;
    if (moving && !exact) {
      // Commit order is decode order, in which B-frames would jump back and forth.
      const rank = clock === 'object' ? frame.rank : frames.lastIndexOf(frame) - reorder;
      const earlier = displayed[Math.max(Math.min(rank, newest), 0)];
      if (earlier.complete && frame.time - earlier.time <= LAG_MAX) frame = earlier;
    }
    this.#sequence.ended ||= frame.rank > newest;
    return frame;
  }

  async #draw(place, motion, signal, extraGroups = 0) {
    signal?.throwIfAborted();
    try {
      const wanted = this.#choose(await this.#load(place, extraGroups, signal), motion);
      const slack = motion.moving && !motion.exact ? SLACK : 0n;
      const { frame: { version }, picture } = await this.#decoder.picture(wanted, { ...motion, slack }, signal);
      const { width, height, orientation } = this.#sequence.format;
      const small = slack > 0n ? await reduce(picture, (motion.height ?? PICTURE_HEIGHT * innerHeight) * devicePixelRatio) : null;
      const size = small ? { width: small.displayWidth, height: small.displayHeight } : { width, height };
      const image = element('canvas', { ...uprightSize(size, orientation), role: 'img', 'aria-label': `Version ${version.version} of ${version.key}` });
      drawUpright(image, small ?? picture, size, orientation);
      small?.close();
      return { kind: 'video', version, image, ...uprightSize({ width, height }, orientation), reduced: small !== null };
    } catch (error) {
      // Chromium fails to start at some open groups, which it decodes if it comes from an earlier one.
      const again = this.#decoder !== null && this.#decoder.failed && this.#sequence.hasOpenGroups && extraGroups < EXTRA_GROUPS_MAX;
      this.#reset();
      const retried = again && await this.#draw(place, motion, signal, extraGroups + 1);
      return retried.image ? retried : { kind: 'none', why: (error instanceof NoPicture ? error : orError(error).error).message };
    }
  }

  show(place, motion, signal) {
    const result = this.#queue.then(() => this.#draw(place, motion, signal));
    this.#queue = result.catch(() => {});
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.release(), IDLE_MS);
    return result;
  }

  release() {
    this.#queue = this.#queue.then(() => this.#reset());
  }
}

export const isVideo = (version) => ['video/h264', 'video/h265'].includes(version.content_type);

// {kind: 'video', version, image, width, height}, {kind: 'none', why}, or null if the version lacks a frame's labels.
// `owner` names the player. If `motion` is {moving: true} and not `exact`, the result can be a slightly earlier version,
// and its image can be `reduced` to the `height` at which it is shown.
export async function videoOf(version, owner, motion, signal) {
  const place = placeOf(version);
  if (place === null) return null;
  if (version.content_type === 'video/h265') {
    const cause = supports('video/mp4; codecs="hvc1.1.6.L93.B0"') ? 'The console does not play H.265.' : 'This browser lacks the codec H.265, and the console plays only H.264.';
    return { kind: 'none', why: `${cause} Set the camera to H.264, or record with --pictures.` };
  }
  const player = players.get(owner) ?? new Player();
  players.delete(owner);
  players.set(owner, player);
  for (const [name, oldest] of players) if (players.size > PLAYERS_MAX && players.delete(name)) oldest.release();
  return player.show(place, motion, signal);
}

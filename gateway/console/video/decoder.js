// Decodes a sequence with a hidden video element. Unlike WebCodecs, Media Source also works over plain HTTP.
// The element's clock counts frames in display order, so irregular event times cannot stall it.
import { TICKS_PER_SECOND, mediaSegment } from './mp4.js';
import { NoPicture } from './sequence.js';

const FIRST_TICK = 32; // so that no B-frame is presented before it is decoded
const NEAR = 4; // pictures are kept this far around the wanted one
const STALL_MS = 1500;
const TIMEOUT_MS = 15_000;
const POLL_MS = 8;

const Source = globalThis.MediaSource ?? globalThis.ManagedMediaSource; // an iPhone has only the second

export const supports = (type) => Boolean(Source?.isTypeSupported(type) && globalThis.VideoFrame);

export class Decoder {
  #video = Object.assign(document.createElement('video'), { muted: true, playsInline: true, disableRemotePlayback: true });
  #source = new Source();
  #pictures = new Map(); // rank -> VideoFrame or ImageBitmap
  #buffer = null;
  #appended = 0;
  #position = null; // the rank that the element presents
  #wanted = 0;
  #sequence;
  #pen;

  constructor(sequence) {
    this.#sequence = sequence;
    this.#pen = new OffscreenCanvas(sequence.format.width, sequence.format.height).getContext('2d', { alpha: false });
    this.#video.src = URL.createObjectURL(this.#source);
    const presented = () => {
      this.#capture();
      if (!this.#video.paused) this.#steer();
      this.#video.requestVideoFrameCallback?.(presented);
    };
    presented();
  }

  get failed() {
    return this.#video.error !== null;
  }

  close() {
    URL.revokeObjectURL(this.#video.src);
    this.#video.removeAttribute('src');
    this.#video.load();
    for (const picture of this.#pictures.values()) picture.close();
  }

  // A VideoFrame has the pixels together with their timestamp, so a picture is never taken for its neighbor.
  #capture() {
    if (this.#video.seeking || this.#video.readyState < HTMLMediaElement.HAVE_CURRENT_DATA) return;
    let frame;
    try {
      frame = new VideoFrame(this.#video);
    } catch {
      return; // the element reports data shortly before it has a picture
    }
    const rank = Math.floor(frame.timestamp * TICKS_PER_SECOND / 1e6 + 0.01) - FIRST_TICK;
    this.#position = rank;
    if (Math.abs(rank - this.#wanted) <= NEAR && !this.#pictures.has(rank)) this.#pictures.set(rank, this.#keep(frame));
    frame.close();
  }

  // Without a GPU, the conversion to RGB is slow, and waits until a picture is shown. A GPU's decoder, which has other
  // formats, stalls unless it gets its few buffers back.
  #keep(frame) {
    if (frame.format === 'I420') return frame.clone();
    this.#pen.drawImage(frame, 0, 0, this.#pen.canvas.width, this.#pen.canvas.height);
    return this.#pen.canvas.transferToImageBitmap();
  }

  // Plays to a little past the wanted frame, the faster the further that is.
  #steer() {
    const distance = this.#wanted + NEAR - 1 - this.#position;
    if (distance <= 0 || this.#video.ended) return this.#video.pause();
    this.#video.playbackRate = Math.min(Math.ceil(distance / NEAR), 16);
    if (this.#video.paused) this.#video.play().catch(() => {}); // a seek takes over if nothing moves
  }

  async #wait(condition, milliseconds, signal) {
    for (let polls = milliseconds / POLL_MS; polls > 0; polls--) {
      signal?.throwIfAborted();
      if (this.#video.error) throw new NoPicture(`The browser cannot decode this video: ${this.#video.error.message}`);
      this.#capture();
      if (condition()) return true;
      await new Promise((resolve) => { setTimeout(resolve, POLL_MS); });
    }
    return false;
  }

  async #require(condition, signal) {
    if (!await this.#wait(condition, TIMEOUT_MS, signal)) throw new NoPicture("The browser's decoder returned no picture for this frame.");
  }

  async #feed(signal) {
    const { format, frames, settled, ended } = this.#sequence;
    const ready = () => this.#require(() => this.#source.readyState === 'open' && !this.#buffer?.updating, signal);
    if (this.#buffer === null) {
      await ready();
      this.#buffer = this.#source.addSourceBuffer(format.type);
      this.#buffer.appendBuffer(format.bytes);
    }
    if (settled > this.#appended) {
      const fresh = frames.slice(this.#appended, settled);
      await ready();
      this.#buffer.appendBuffer(mediaSegment(fresh.map(({ units, sync, rank }) => ({ units, sync, tick: FIRST_TICK + rank })), this.#appended));
      for (const frame of fresh) frame.units = null;
      this.#appended = settled;
      await ready();
    }
    if (ended && this.#source.readyState === 'open') this.#source.endOfStream();
  }

  async #seek(frame, signal) {
    const arrived = () => this.#pictures.has(frame.rank);
    await this.#require(() => this.#video.readyState >= HTMLMediaElement.HAVE_METADATA, signal);
    this.#video.pause();
    this.#video.currentTime = (FIRST_TICK + frame.rank + 0.25) / TICKS_PER_SECOND;
    if (await this.#wait(arrived, STALL_MS, signal)) return;
    // Some decoders hold many pictures back until the stream ends.
    this.#sequence.ended = true;
    await this.#feed(signal);
    await this.#require(arrived, signal);
  }

  // Returns {frame, picture}, valid until the next call. If playback drops the frame, one up to `slack` ns earlier will do.
  // A seek decodes from the key frame, so the element plays instead if it is `moving` and nearer than that.
  async picture(frame, { moving, slack }, signal) {
    const { rank } = frame;
    const best = () => this.#sequence.displayed.slice(Math.max(rank - NEAR, 0), rank + 1)
      .findLast((each) => each.complete && this.#pictures.has(each.rank) && (each === frame || frame.time - each.time < slack));
    this.#wanted = rank;
    for (const [each, picture] of this.#pictures) if (Math.abs(each - rank) > NEAR && this.#pictures.delete(each)) picture.close();
    await this.#feed(signal);
    const plays = moving && this.#position !== null && rank - this.#position <= 2 * NEAR + (slack > 0n ? frame.index : 0);
    if (plays) {
      this.#steer();
      await this.#wait(() => this.#position >= rank || this.#video.paused, STALL_MS, signal);
    }
    if (!best()) await this.#seek(frame, signal);
    return { frame: best(), picture: this.#pictures.get(best().rank) };
  }
}

// Reads consecutive frames of a recording from a key frame on. The sequence ends before the first frame that lacks a
// predecessor, so the decoder never gets a frame that it would garble.
import { fromBase64, path, readLines, request } from '../base/api.js';
import { count, size } from '../base/format.js';
import { history } from '../objects/reads.js';
import { timeOf } from '../time/time.js';
import { IDR, initSegment, nalUnits, pictureUnits, typeOf } from './mp4.js';

const FRAMES_MAX = 10_000;
const SKIPPED_MAX = 25; // reading this many unwanted frames costs less than a new decoder
const REFRESHES_MAX = 8; // with intra refresh, a seek decodes the sequence from its start
const BYTES_MAX = 64 * 1024 * 1024; // below the size at which browsers evict frames from a source buffer

// Its message tells the user why a frame has no picture.
export class NoPicture extends Error {}

const gone = () => new NoPicture('This frame is gone: its key frame, or another frame that it needs, is no longer stored.');
const tooFar = () => new NoPicture(`This frame is more than ${count(FRAMES_MAX)} frames or ${size(BYTES_MAX)} from its key frame.`);

// A version's place in its group of pictures, or null if it is no frame of a recording.
export function placeOf(version) {
  const { 'video-group': group, 'video-index': index, 'video-follows': follows } = version.labels ?? {};
  if (!/^\d+$/.test(group) || !/^\d+$/.test(index)) return null;
  const time = timeOf(version, 'object');
  return { version, time, group, follows, index: Number(index), leading: time < BigInt(group), refreshing: 'video-refresh' in version.labels };
}

export const sizeOf = (labels) => /^([1-9]\d{0,3})x([1-9]\d{0,3})$/.exec(labels['video-size'])?.slice(1).map(Number) ?? [];

function formatOf({ labels }, units) {
  const [width, height] = sizeOf(labels);
  const init = width && initSegment(units, width, height);
  return init && { ...init, width, height, orientation: labels['video-orientation'], reorder: /^\d\d?$/.test(labels['video-reorder']) ? Number(labels['video-reorder']) : 0 };
}

// The version number of the key frame that is `groups` before a frame's own, or less than 1 if there is none.
export async function startOf({ version, index }, groups, signal) {
  let number = version.version - index;
  for (; groups > 0 && number > 0; groups--) {
    const [key] = await history(version.key, { from: number, to: number }, signal);
    number -= Number(/:(\d+)$/.exec(key?.labels?.['video-follows'])?.[1] ?? number);
  }
  return number;
}

export class Sequence {
  frames = []; // in decode order
  displayed = []; // the same in display order; a frame's `rank` is its index here
  format = null;
  ended = false; // no frame will be added
  hasOpenGroups = false;
  #last = null;
  #bytes = 0;
  #refreshes = 0;
  #next;
  #early;

  constructor(key, start, early) {
    this.key = key;
    this.#next = start;
    this.#early = early;
  }

  // With `extraGroups`, it starts earlier than the frame needs, and the decoder cannot start at its later open groups.
  static async before(place, extraGroups, signal) {
    const start = await startOf(place, Number(place.leading || place.refreshing) + extraGroups, signal);
    if (start < 1) throw gone();
    if (place.version.version - start >= FRAMES_MAX) throw tooFar();
    return new Sequence(place.version.key, start, extraGroups > 0);
  }

  find({ version }) {
    return this.frames.findLast((each) => each.complete && each.version.version === version.version && each.version.time_ns === version.time_ns);
  }

  // Whether it has the frame, or has come near the frame's group.
  reaches(place) {
    const number = place.version.version;
    return number < this.#next ? Boolean(this.find(place)) : !this.ended && number - place.index <= this.#next + SKIPPED_MAX;
  }

  whyMissing() {
    return this.#bytes > BYTES_MAX ? tooFar() : gone();
  }

  // How many frames, from the first on, have ranks that no later B-frame can change.
  get settled() {
    const open = this.ended ? -1 : this.frames.findIndex(({ rank }) => rank >= this.frames.length - this.format.reorder);
    return open < 0 ? this.frames.length : open;
  }

  // False if the version does not continue the sequence.
  #add({ data, ...version }) {
    const frame = version.content_type === 'video/h264' && placeOf(version);
    if (!frame || (this.#bytes += version.size) > BYTES_MAX || this.frames.length === FRAMES_MAX || !data) return false;
    const last = this.#last;
    frame.units = nalUnits(fromBase64(data));
    if (frame.index > 0) {
      if (frame.group !== last?.group || frame.index !== last.index + 1 || frame.units.length === 0) return false;
    } else {
      const format = formatOf(version, frame.units);
      if (last && (frame.follows !== `${last.group}:${last.index + 1}` || String(format?.bytes) !== String(this.format.bytes))) return false;
      if (!format) throw new NoPicture('The key frame lacks its parameter sets or a valid label video-size.');
      this.format = format;
      this.#refreshes = frame.refreshing ? this.#refreshes + 1 : 0;
      if (this.#refreshes > REFRESHES_MAX) return false;
      const open = !frame.units.some((unit) => typeOf(unit) === IDR);
      this.hasOpenGroups ||= open;
      frame.sync = !(open && last && (this.#early || frame.refreshing));
    }
    frame.units = pictureUnits(frame.units, frame.sync);
    // The first group's leading frames refer to an earlier group, and no other frame needs them. Its refreshing frames
    // are needed, but their own pictures are incomplete.
    const inFirstGroup = frame.group === (this.frames[0] ?? frame).group;
    frame.complete = !(frame.refreshing && inFirstGroup);
    if (!(frame.leading && inFirstGroup)) {
      const rank = this.displayed.findLastIndex(({ time }) => time <= frame.time) + 1;
      if (this.displayed.slice(rank).some(({ units }) => units === null)) return false; // the decoder has their ranks
      this.frames.push(frame);
      this.displayed.splice(rank, 0, frame);
      for (let each = rank; each < this.displayed.length; each++) this.displayed[each].rank = each;
    }
    this.#last = frame;
    this.#next = version.version + 1;
    return true;
  }

  // Reads up to the version `needed`, if it exists, and then `extra` more to save requests.
  async read(needed, extra, signal) {
    if (this.ended || needed < this.#next) return;
    const query = { from: this.#next, to: needed + extra, data: true, truncate: true };
    try {
      const response = await request('GET', path`v1/history/${this.key}`, { query, headers: { Accept: 'application/x-ndjson' }, signal });
      for await (const line of readLines(response)) if ((this.ended = !this.#add(JSON.parse(line)))) break;
    } catch (error) {
      if (![404, 410].includes(error.status)) throw error;
      this.ended = true;
    }
  }
}

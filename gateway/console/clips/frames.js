// Reads the frames of an interval, and those that they need, in decode order. It leaves out what cannot be decoded.
import { fromBase64, path, readLines, request } from '../base/api.js';
import { history } from '../objects/reads.js';
import { timeOf } from '../time/time.js';
import { isVideo } from '../video/player.js';
import { placeOf, startOf } from '../video/sequence.js';
import { CODECS } from './codecs.js';

const REORDERED_MAX = 32; // versions by which decode order differs from display order

// A start by event time is refused if retention has passed it, so the oldest frame stands in for it.
async function ends(key, { from, to }, signal) {
  const read = (query) => history(key, { clock: 'object', limit: REORDERED_MAX, ...query }, signal);
  const [earlier, later, oldest] = await Promise.all([read({ to, order: 'desc' }), read({ from }), read({})]);
  const within = (each) => !each.deleted && timeOf(each, 'object') >= from && timeOf(each, 'object') <= to;
  const first = (later.length > 0 ? later : oldest).filter(within);
  return { first, last: earlier.filter(within), trimmed: later.length === 0 && earlier.some(within) };
}

async function* versionsOf(key, { first, last }, signal) {
  const place = isVideo(first[0]) && placeOf(first[0]);
  const start = place ? await startOf(place, Number(place.leading || place.refreshing), signal) : first[0].version;
  const to = Math.max(...last.map(({ version }) => version));
  const read = (query) => request('GET', path`v1/history/${key}`, { query: { ...query, data: true }, headers: { Accept: 'application/x-ndjson' }, signal });
  // Pictures need no others, and can have been stored in any order.
  const range = isVideo(first[0]) ? { from: start > 0 ? start : first[0].version - place.index, to }
    : { clock: 'object', from: timeOf(first[0], 'object'), to: timeOf(last[0], 'object') };
  const response = await read({ ...range, from: range.from > 0 ? range.from : null })
    .catch((error) => (error.status === 410 ? read({ ...range, from: null }) : Promise.reject(error)));
  for await (const line of readLines(response)) yield JSON.parse(line);
}

// Yields {version, time, bytes, index, refreshing, resumes, shown}. Sets `losses.gone` if frames of the interval are
// missing or cannot be decoded, and counts `losses.gaps`.
export async function* framesOf(key, interval, losses, signal) {
  const found = await ends(key, interval, signal);
  if (found.first.length === 0 || found.last.length === 0) return;
  losses.gone = found.trimmed;
  let last = null;
  let continues = false; // the current group follows the previous one
  for await (const { data, ...version } of versionsOf(key, found, signal)) {
    if (version.deleted) continue;
    const time = timeOf(version, 'object');
    const video = isVideo(version);
    const frame = video ? placeOf(version) : { version, time, index: 0 };
    if (!frame || !CODECS.has(version.content_type) || version.content_encoding) {
      throw new Error(`Version ${version.version} is not a frame of H.264, H.265, JPEG or PNG, so it does not fit into an MP4 file.`);
    }
    const decodable = frame.index === 0 || (frame.group === last?.group && frame.index === last.index + 1);
    if (frame.index === 0) continues = video ? last !== null && frame.follows === `${last.group}:${last.index + 1}` : !version.labels?.['video-gap'];
    const resumes = frame.index === 0 && last !== null && !continues;
    const complete = decodable && (continues || !(frame.leading || frame.refreshing));
    const wanted = time >= interval.from && time <= interval.to;
    losses.gone ||= wanted && !complete;
    losses.gaps += resumes;
    if (decodable) last = frame;
    if (decodable && (complete || !frame.leading)) yield { ...frame, bytes: fromBase64(data), resumes, shown: wanted && complete };
  }
}

// Plays a stored video file. The browser reads it in ranges, so it can have any size.
import { addressOf } from '../base/api.js';
import { element } from '../base/dom.js';

const POSTER_MS = 10_000;
const POSTER_WIDTH = 640;
const RENEW_MS = 60_000;
export const UNPLAYABLE = 'This browser cannot play this file: it lacks the codec, or the file is incomplete. Download it to use another player.';

// Tiles get a picture, because each idle player can hold one of the browser's six connections.
async function posterOf(src, signal) {
  const video = element('video', { src, preload: 'auto', playsinline: true });
  const ended = AbortSignal.any([signal, AbortSignal.timeout(POSTER_MS)]);
  video.onloadedmetadata = () => { video.currentTime = Number.isFinite(video.duration) ? video.duration / 2 : 0; };
  await new Promise((resolve) => { video.onseeked = video.onerror = ended.onabort = resolve; });
  const { videoWidth: width, videoHeight: height, error } = video;
  const image = element('canvas', { width: POSTER_WIDTH, height: Math.ceil(POSTER_WIDTH * (height / width || 0.5)) });
  image.getContext('2d').drawImage(video, 0, 0, image.width, image.height);
  video.removeAttribute('src');
  video.load();
  signal.throwIfAborted();
  return error ? null : { image, width, height };
}

function playerOf(version, src) {
  let issued = Date.now();
  // The ticket can have expired while the page was open.
  async function onerror({ target: video }) {
    if (Date.now() - issued < RENEW_MS) return;
    issued = Date.now();
    const { currentTime } = video;
    Object.assign(video, { src: await addressOf(version, '1h').catch(() => src), currentTime });
  }
  return element('video', { src, controls: true, playsinline: true, onerror, 'aria-label': `Version ${version.version} of ${version.key}` });
}

// {image, width, height, player}, where player() returns the video element; or {why} there is none.
export async function clipOf(version, signal) {
  const src = await addressOf(version, '1h');
  const poster = await posterOf(src, signal);
  let video = null;
  return poster ? { ...poster, player: () => (video ??= playerOf(version, src)) } : { why: UNPLAYABLE };
}

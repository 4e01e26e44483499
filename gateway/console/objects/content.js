// What a tile or the selected key shows of a version: its value, a frame of video, or detections on their frame.
import { clipOf } from '../clips/stored.js';
import { SECOND } from '../time/time.js';
import { isVideo, videoOf } from '../video/player.js';
import { detectionsOf, faultOf, frameOf } from './detections.js';
import { withLabels } from './reads.js';
import { displayOf, identityOf } from './values.js';

export async function decoded(version, before, owner, motion, signal) {
  const video = isVideo(version) && await videoOf(await withLabels(version, signal), owner, motion, signal);
  if (video) return { ...video, identity: video.version && identityOf(video.version) };
  const value = await displayOf(version, before, signal);
  return value.clip ? { ...value, ...await clipOf(version, signal) } : value;
}

async function sceneOf(result, detections, motion, signal) {
  const fault = faultOf(detections);
  const { version, why } = fault ? { why: fault } : await frameOf(result, signal);
  const picture = version && await decoded(version, null, result.key, { ...motion, exact: true }, signal);
  if (picture?.image) return { version, picture, detections };
  // An empty list need not come from a detector.
  return { why: picture?.why ?? (detections.length === 0 ? null : why ?? 'The version that caused these boxes is not a picture.') };
}

// Like displayOf(). Moving video has the `version` that it shows. Detections have a `scene`, which is
// {version, picture, detections} or {why}.
export async function contentOf(version, before, view, cut, signal) {
  // On a mirror, a frame can arrive after its result.
  if (before?.identity === identityOf(version) && before.kind !== 'none' && !before.reduced && !before.scene?.why) return before;
  const arriving = view.at === null && cut.at - BigInt(version.time_ns) < SECOND;
  const motion = { moving: view.playing || arriving, clock: cut.clock, height: view.pictureHeight };
  const value = await decoded(version, before, version.key, motion, signal);
  const detections = detectionsOf(value.json);
  return detections ? { ...value, scene: await sceneOf(version, detections, motion, signal) } : value;
}

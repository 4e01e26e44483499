// Finds the cameras under a prefix, and the keys with their detectors' results, from what is stored.
import { fromBase64, orError, send } from '../base/api.js';
import { compareKeys } from '../base/format.js';
import { mapLimited } from '../base/loop.js';
import { decodeText } from '../objects/decode.js';
import { detectionsOf, frameOf, keyInLabel } from '../objects/detections.js';
import { valueOf } from '../objects/values.js';
import { walk } from '../objects/walk.js';
import { max, min, timeOf } from '../time/time.js';
import { hasCameraName, isCamera, isReading, samples } from './samples.js';

const RESULT_KEYS_MAX = 256; // and as many deleted ones
const SMALL_KEYS_MAX = 2048; // whose values are read, so that sensors do not take those places
const SMALL_BYTES_MAX = 1024;
const RESULT_BYTES_MAX = 64 * 1024;
const FRESH_MS = 2000;
const causes = new Map(); // result key -> the key of the frame that caused one of its versions
let recent = null;

const isKeptByAlert = (key) => /^evidence\/.*\/\d{4}-\d\d-\d\dT[^/]+\//.test(key);
const lastSegment = (key) => key.slice(key.lastIndexOf('/') + 1);

// Deleted keys must not use up the limits of the others.
async function latestVersions(root, signal) {
  const all = await walk(root, true, signal);
  if (!all.partial || !all.versions.some(({ deleted }) => deleted)) return all;
  const { versions, now } = await walk(root, false, signal);
  return { versions: [...new Map([...all.versions, ...versions].map((each) => [each.key, each])).values()], partial: true, now };
}

// The only one of `keys` in the deepest folder that they share with `key`. On a hub, several sites have a gate.
function nearest(key, keys = []) {
  const folders = key.split('/');
  const depths = keys.map((each) => each.split('/').findIndex((name, index) => name !== folders[index]));
  const deepest = Math.max(...depths);
  const found = keys.filter((_, index) => depths[index] === deepest);
  return found.length === 1 && found[0];
}

// {result, empty} if the version has the shape of a result.
async function asResult(result, data, signal) {
  // One unreadable value fails the whole snapshot, and only a get decompresses.
  const value = data === undefined || result.content_encoding ? await valueOf(result, signal) : decodeText(fromBase64(data), true);
  const detections = detectionsOf(value.json);
  return detections && { result, empty: detections.length === 0 };
}

// {key, label, stream, camera} if the result is a detector's. `stream` has the frames that it was computed from.
async function detectorOf({ result, empty }, namesakes, signal) {
  // An empty list need not come from a detector.
  const caused = async () => {
    const { version } = causes.has(result.key) || (empty && result.version === 1) ? {} : await frameOf(result, signal);
    if (version && (!empty || isCamera(version))) causes.set(result.key, version.key);
    return causes.get(result.key);
  };
  // Once retention has removed the latest result's frame, only the names tell its camera.
  const stream = await keyInLabel(result, 'frame', signal) || await caused() || nearest(result.key, namesakes) || (!empty && result.key);
  return stream && { key: result.key, label: result.labels?.frame, stream, camera: await keyInLabel(result, 'camera', signal) };
}

async function search(prefix, added, signal) {
  const { versions: all, partial, now } = await latestVersions(prefix, signal);
  const listed = all.filter(({ key }) => prefix !== '' || !isKeptByAlert(key));
  for (const frame of listed.filter(isCamera)) samples.set(frame.key, { frame });
  const versions = [...listed.filter(({ key }) => !added.has(key)), ...[...added.values()].map(({ latest }) => latest)];
  const sampleOf = (key) => added.get(key) ?? samples.get(key);
  const streams = versions.map(({ key }) => key).filter((key) => sampleOf(key)?.frame);
  const sampled = new Set([...samples.keys(), ...added.keys()]); // searchHistory() can add more meanwhile
  const names = Map.groupBy(streams, lastSegment);
  const rank = ({ key, labels }) => 8 * added.has(key) + 4 * Boolean(labels?.frame || samples.has(key)) + 2 * names.has(lastSegment(key)) + hasCameraName(key);
  const mayBeResult = (each) => !each.deleted && each.size <= RESULT_BYTES_MAX && !/^(image|video)\//i.test(each.content_type) && (streams.length > 0 || each.labels?.frame);
  const candidates = versions.filter((each) => !sampleOf(each.key)?.frame && (each.version > 1 || added.has(each.key) || mayBeResult(each)))
    .sort((a, b) => rank(b) - rank(a) || b.version - a.version);
  const { live = [], gone = [] } = Object.groupBy(candidates, ({ deleted }) => (deleted ? 'gone' : 'live'));
  const keys = live.slice(0, SMALL_KEYS_MAX).filter((each, index) => mayBeResult(each) && (index < RESULT_KEYS_MAX || each.size <= SMALL_BYTES_MAX)).map(({ key }) => key);
  const { objects = [] } = keys.length > 0 ? await send('POST', 'v1/snapshot', { json: { keys }, signal }).catch(orError) : {};
  const values = new Map(objects.map(({ key, data }) => [key, data]));
  const isSensor = (each) => rank(each) < 2 && isReading(decodeText(fromBase64(values.get(each.key) ?? ''), true));
  const { sensors = [], others = [] } = Object.groupBy(live, (each) => (isSensor(each) ? 'sensors' : 'others'));
  const examined = [[...others, ...sensors], gone].flatMap((group) => group.slice(0, RESULT_KEYS_MAX));
  const detectors = (await mapLimited(examined, async (each) => {
    const latest = mayBeResult(each) && await asResult(each, values.get(each.key), signal);
    // An empty list without a label tells less than an earlier result.
    const telling = latest && (!latest.empty || each.labels?.frame);
    if (telling) {
      samples.set(each.key, latest);
      sampled.add(each.key);
    }
    const sample = sampleOf(each.key) ?? latest;
    return sample?.result && detectorOf(sample, names.get(lastSegment(each.key)), signal);
  }, 4)).filter(Boolean).sort((a, b) => compareKeys(a.key, b.key));
  // A substream stands for its camera. Other users of the label have names in it, not keys.
  const mains = new Map(detectors.filter(({ camera }) => streams.includes(camera)).map(({ stream, camera }) => [stream, camera]));
  const substreams = new Map([...mains].map(([stream, camera]) => [camera, stream]));
  const cameraOf = (stream) => mains.get(stream) ?? stream;
  // The wall has room only for the first cameras.
  const removed = new Set(versions.filter(({ deleted }) => deleted).map(({ key }) => key));
  const cameras = [...new Set([...streams, ...detectors.map(({ stream }) => stream)].map(cameraOf))].sort((a, b) => removed.has(a) - removed.has(b) || compareKeys(a, b))
    .map((key, index) => ({ key, hue: index % 6, stream: substreams.get(key) ?? key, detectors: detectors.filter(({ stream }) => cameraOf(stream) === key) }));
  const used = new Set([...streams, ...detectors.map(({ key }) => key)]);
  const withData = (each) => (each.deleted || added.has(each.key) ? sampleOf(each.key).frame ?? sampleOf(each.key).result : each);
  const newest = min(now, max(1n, ...versions.filter(({ key }) => used.has(key)).map((each) => timeOf(withData(each), 'object'))));
  const unknown = examined.filter(({ key, version }) => version > 1 && !sampled.has(key)).map((each) => ({ ...each, likely: rank(each) > 0 }));
  return { cameras, newest, unknown, partial: partial || candidates.length > examined.length };
}

// {prefix, cameras, newest, unknown, partial, error}. A camera is {key, hue, stream, detectors}. `newest` is the event time
// of the latest data. `unknown` has the latest versions of the keys that only searchHistory() can recognize, and `partial`
// says that not all keys were examined. `findings` are from searchAdded(), and can be outside the prefix.
export async function findSite(prefix, signal, findings = []) {
  const added = new Map(findings.filter(({ frame, result }) => frame || result).map((each) => [each.key, each]));
  const scope = JSON.stringify([prefix, ...added.keys()]);
  if (recent?.scope !== scope || performance.now() - recent.read > FRESH_MS || isOutdated(recent)) {
    recent = { prefix, scope, cameras: [], unknown: [], ...await search(prefix, added, signal).catch(orError), read: performance.now() };
  }
  return recent;
}

export const isOutdated = (site) => site.unknown.some(({ key }) => samples.has(key));

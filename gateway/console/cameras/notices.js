// What the Cameras page says where it finds nothing, or not everything.
import { access } from '../base/access.js';
import { h } from '../base/dom.js';
import { sentence, shellWord } from '../base/format.js';
import { commands, iconButton, keyName, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { formatTime, timeOf } from '../time/time.js';
import { WALL_MAX } from './wall.js';

function prefixForm(prefix) {
  const onsubmit = (event) => {
    event.preventDefault();
    route.go({ prefix: event.target.elements[0].value.trim().replace(/(?<=[^/])$/, '/'), camera: null, show: null });
  };
  return h('form#site.row', { onsubmit }, h('input', { 'aria-label': 'Prefix', placeholder: 'A prefix, such as farm/', value: prefix, autocapitalize: 'none' }), h('button', {}, 'Search'));
}

const PARTIAL = 'There are too many keys to examine all. If a camera or detector is missing, enter a prefix of its results.';

const RULE = 'This page finds keys whose latest version is video, or an image from version 10 on. It can miss other cameras and their detectors. ' +
  'Add a key to search its whole history, and bookmark the page to keep it.';

function outcome({ key, latest, frame, result, error }) {
  if (error) return `The search failed: ${sentence(error.message)}`;
  if (!latest) return 'This key does not exist.';
  if (!frame) return result ? 'It has detections, but no pictures.' : 'No stored version has the content type of an image, a video frame or a NumPy array.';
  const at = timeOf(frame, 'object');
  return h('a', { href: route.with({ at, show: key, camera: null, from: null, to: null }) }, `Last picture at ${formatTime(at, 0)}`);
}

// The form that adds a key, and what was found in each added one.
export function additions(added, folded) {
  const keys = [...added.keys()];
  const onsubmit = (event) => {
    event.preventDefault();
    route.go({ add: [...new Set([...keys, event.target.elements[0].value.replace(/^\//, '')])], camera: null, show: null });
    event.target.reset();
  };
  const remove = (key) => route.go({ add: keys.filter((each) => each !== key), camera: null, show: null });
  const form = [note(RULE), h('form.row', { onsubmit },
    h('input', { 'aria-label': 'Key', placeholder: 'A key, such as farm/gate', required: true, autocapitalize: 'none' }), h('button', {}, 'Add'))];
  return h('div#added', {},
    folded ? h('details', {}, h('summary', {}, 'Is a camera missing?'), form) : form,
    [...added].map(([key, found]) => h('div.row', { key },
      h('p', {}, keyName(key), ': ', h('span.outcome', {}, found ? outcome(found) : 'Searching…')), iconButton('close', `Remove ${key}`, () => remove(key)))));
}

export function noCameras({ prefix, error, partial }, added) {
  const reason = error?.status === 403 ? 'Your token may not list these keys. Enter another prefix.' : error ? sentence(error.message) : partial && PARTIAL;
  const [writable] = error ? [] : access.within('write');
  return h('div.page', {}, h('section#welcome.welcome', {},
    h('h1', {}, 'No cameras found'),
    reason && h('p', {}, reason),
    (reason || prefix) && prefixForm(prefix),
    !error && additions(added, false),
    writable !== undefined && [h('p', {}, 'To record a camera:'), commands(`sluice bridge camera rtsp://camera.local/stream ${shellWord(`${writable}cams/gate`)}`)]));
}

// `problems` maps result keys to why their events are incomplete.
export function notices({ prefix, partial }, cameras, problems) {
  const detectors = cameras.flatMap((each) => each.detectors);
  const causes = Map.groupBy(detectors.map(({ key }) => key).filter((key) => problems?.has(key)), (key) => problems.get(key));
  return h('div.notices', {},
    [...causes].map(([cause, keys]) => h('p.notice.warn', {}, keyName(keys.join(', ')), `: ${cause}.`)),
    cameras.length === 0 && note('This camera was not found.'),
    cameras.length > 0 && detectors.length === 0 && [
      note("No detector was found. Events come from results like this, with their frame's event time and the label frame=KEY:"),
      commands('[{"box": [252, 219, 284, 310],', '  "label": "person", "score": 0.98}]'),
    ],
    cameras.length > WALL_MAX && note(`The first ${WALL_MAX} cameras have a picture. Choose a camera to see another.`),
    partial && note(PARTIAL),
    (partial || prefix) && prefixForm(prefix));
}

// What the Cameras page says where it finds nothing, or not everything.
import { h } from '../base/dom.js';
import { sentence } from '../base/format.js';
import { commands, keyName, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { WALL_MAX } from './wall.js';

function prefixForm(prefix) {
  const onsubmit = (event) => {
    event.preventDefault();
    route.go({ prefix: event.target.elements[0].value.trim().replace(/(?<=[^/])$/, '/'), camera: null, show: null });
  };
  return h('form#site.row', { onsubmit }, h('input', { 'aria-label': 'Prefix', placeholder: 'A prefix, such as farm/', value: prefix, autocapitalize: 'none' }), h('button', {}, 'Search'));
}

const PARTIAL = 'There are too many keys to examine all. If a camera or detector is missing, enter a prefix of its results.';

export function noCameras({ prefix, error, partial }) {
  const reason = error?.status === 403 ? 'Your token may not list these keys. Enter its prefix.' : error ? sentence(error.message) : partial && PARTIAL;
  return h('div.page', {}, h('section#welcome.welcome', {},
    h('h1', {}, 'No cameras found'),
    h('p', {}, reason || 'A key appears here once it has video, or a series of pictures.'),
    (reason || prefix) && prefixForm(prefix),
    !error && commands('sluice bridge camera rtsp://camera.local/stream cams/gate')));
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

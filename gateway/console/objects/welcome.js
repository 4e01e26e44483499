// What an empty store shows: things to try first.
import { path, session, send } from '../base/api.js';
import { h } from '../base/dom.js';
import { shellWord } from '../base/format.js';
import { act, commands } from '../base/parts.js';
import { href } from '../base/route.js';
import { openUpload } from './changes.js';

const STEPS = 60;
const STEP_MS = 100;
let recording = false;

// A boat on a river, from two positions along its bank.
async function picture(camera, step) {
  const canvas = new OffscreenCanvas(480, 300);
  const pen = canvas.getContext('2d');
  const shape = (fill, ...points) => {
    pen.fillStyle = fill;
    pen.fill(new Path2D(`M${points.join(' ')}z`));
  };
  const [x, water] = [step * 16 - camera * 480, 200 - 30 * Math.sin(step / 10)];
  shape('#cfe8f3', 0, 0, 480, 0, 480, 300, 0, 300);
  shape('#8fbf88', 0, 170, 120 + 200 * camera, 110, 480, 160, 480, 300, 0, 300);
  shape('#f8f9fa', x, water - 24, x, water - 110, x + 48, water - 24);
  shape('#d9480f', x - 52, water - 20, x + 60, water - 20, x + 36, water + 8, x - 40, water + 8);
  shape('#2b8aa8', 0, water, 480, water, 480, 300, 0, 300);
  return canvas.convertToBlob();
}

async function recordSample() {
  if (recording) return null;
  recording = true;
  const put = (name, body, type) => send('PUT', path`v1/objects/${`sample/${name}`}`, { body, headers: { 'Content-Type': type } });
  try {
    for (let step = 0; step < STEPS; step++) {
      await Promise.all([
        ...['camera1', 'camera2'].map(async (name, camera) => put(name, await picture(camera, step), 'image/png')),
        put('level', (2 + 0.6 * Math.sin(step / 10)).toFixed(2), 'text/plain'),
        put('position', JSON.stringify({ metres: step / 2, camera: step < 30 ? 1 : 2 }), 'application/json'),
        new Promise((resolve) => setTimeout(resolve, STEP_MS)),
      ]);
      if (step === 0) location.hash = href('objects', { prefix: 'sample/' });
    }
  } finally {
    recording = false;
  }
  return 'The sample is recorded. Drag the slider at the bottom, or press Play.';
}

export function welcome() {
  const target = shellWord(new URL('v1/objects/farm/cow1/temperature', location.href).href);
  const token = session.token ? ' -H "Authorization: Bearer $SLUICE_TOKEN"' : '';
  return h('section#welcome.welcome', {},
    h('h1', {}, 'This store is empty'),
    h('p', {}, 'Every write creates a version, and the slider shows all keys as they were at any moment. Try one of these:'),
    h('div.steps', {},
      h('div.card', {}, h('h2', {}, 'Record a sample'), h('p', {}, 'Writes a few seconds of two drawn cameras and two sensors under sample/.'),
        h('button.primary', { onclick: () => act(recordSample) }, 'Record a sample')),
      h('div.card', {}, h('h2', {}, 'Upload a file'), h('p', {}, 'Pictures, JSON and text get a preview. You can also drop files on this page.'),
        h('button', { onclick: () => openUpload('') }, 'Choose files')),
      h('div.card.wide', {}, h('h2', {}, 'Write from a terminal'), h('p', {}, 'The key appears here at once. Repeat it with other numbers to get a plot.'),
        commands(`curl -X PUT -d 38.5${token} ${target}`))));
}

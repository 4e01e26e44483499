// The frame around the pages: navigation, the store's health, and signing in.
import * as alerts from './alerts/page.js';
import { access } from './base/access.js';
import { session } from './base/api.js';
import { h, render } from './base/dom.js';
import { loading } from './base/parts.js';
import { href, route } from './base/route.js';
import { askForToken } from './base/sign_in.js';
import * as cameras from './cameras/page.js';
import { findSite } from './cameras/site.js';
import { health } from './cluster/health.js';
import * as cluster from './cluster/page.js';
import * as objects from './objects/page.js';
import * as pipelines from './pipelines/page.js';
import * as plot from './plot/page.js';
import * as result from './result/page.js';

const LISTED = { cameras: ['Cameras', cameras], objects: ['Objects', objects], alerts: ['Alerts', alerts], pipelines: ['Pipelines', pipelines], cluster: ['Cluster', cluster] };
const PAGES = { ...LISTED, plot: ['Plot', plot], result: ['Result', result] };
const main = document.querySelector('main');
const places = new Map(); // page -> its last address, to which the navigation leads back
let mounted = null;

// A token for one prefix starts there. The Cameras page searches all of a token's prefixes by itself.
function startOf(name) {
  const readable = access.within('read');
  return href(name, { prefix: name === 'objects' && readable.length === 1 ? readable[0] : null });
}

function drawFrame() {
  const { tone, label, headline } = health.summary();
  render(document.querySelector('#top'),
    h('button.skip', { onclick: () => main.focus() }, 'Skip to content'),
    h('a.brand', { href: href(''), 'aria-label': 'Sluice' }, h('img', { src: 'console/icon.svg', alt: '' }), h('span', {}, 'Sluice')),
    h('nav', { 'aria-label': 'Pages' }, Object.entries(LISTED).filter(([name]) => name !== 'pipelines' || access.anywhere('admin')).map(([name, [title]]) =>
      h('a', { href: (name !== mounted?.name && places.get(name)) || startOf(name), 'aria-current': name === mounted?.name && 'page' }, title))),
    h('a#health.badge', { class: tone, href: href('cluster'), 'data-silent': tone === 'warn' && (health.inputs?.silent || null) }, label),
    session.token && h('button.quiet', { onclick: signOut }, 'Sign out'));
  render(document.querySelector('#banner'), headline && (mounted?.name !== 'cluster' || !session.online) &&
    h('p', {}, headline, ' ', session.online && h('a', { href: href('cluster') }, 'See the cluster')));
}

// The first page is that of the cameras, if there are any. The Objects page reports what fails; signing in reloads.
async function goHome() {
  mounted?.life.abort();
  mounted = null;
  drawFrame();
  render(main, loading());
  const { cameras: found = [], status } = await findSite('').catch((error) => error);
  if (route.home && status !== 401) location.replace(startOf(found.length > 0 ? 'cameras' : 'objects'));
}

function show() {
  if (!access.known) return drawFrame();
  if (route.home) return void goHome();
  const name = Object.hasOwn(PAGES, route.page) ? route.page : 'objects';
  places.set(name, route.with());
  if (mounted?.name === name) return;
  mounted?.life.abort();
  mounted = { name, life: new AbortController() };
  const root = document.createElement('div');
  root.id = name;
  main.replaceChildren(root);
  document.title = `${PAGES[name][0]} · Sluice`;
  PAGES[name][1].mount(root, mounted.life.signal);
  drawFrame();
}

// Reloading drops everything that was read with the token.
function signOut() {
  session.setToken(null);
  location.reload();
}

function remount() {
  mounted?.life.abort();
  mounted = null;
  if (location.hash === href('objects')) location.replace(startOf('objects'));
  show();
}

function signIn() {
  if (!access.known) render(main);
  askForToken();
}

session.addEventListener('unauthenticated', signIn);
access.addEventListener('change', remount);
session.addEventListener('change', drawFrame);
health.addEventListener('change', drawFrame);
route.addEventListener('change', show);
access.start();
health.start();
show();

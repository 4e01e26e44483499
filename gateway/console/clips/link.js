// clip.html#key=KEY&ticket=TICKET plays one clip without signing in. A chat's link preview does not fetch the fragment.
import { path, request, url } from '../base/api.js';
import { element, h, render } from '../base/dom.js';
import { sentence } from '../base/format.js';
import { keyName } from '../base/parts.js';
import { href } from '../base/route.js';
import { folderOf } from '../objects/view.js';
import { formatZoned, parseTime } from '../time/time.js';
import { UNPLAYABLE } from './stored.js';

const REASONS = { 401: 'This link has expired or is incomplete. Open the console to sign in.', 403: 'This link is for another clip.', 404: 'This clip is no longer kept.' };
const { key = '', ticket } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
const src = url(path`../v1/objects/${key}`, { ticket });
const video = Object.assign(element('video', { controls: true, autoplay: true, playsinline: true, onerror: show }), { muted: true, src });

async function show() {
  const { headers, error } = await request('HEAD', src, { token: null }).catch((failure) => ({ error: failure }));
  const why = error ? REASONS[key ? error.status : 401] ?? sentence(error.message) : video.error && UNPLAYABLE;
  render(document.querySelector('main'),
    why ? h('p.notice.bad', { role: 'alert' }, why) : video,
    h('footer', {},
      h('div', {}, h('h2', {}, keyName(key)), headers && h('small', {}, formatZoned(parseTime(headers.get('Sluice-Object-Time') ?? headers.get('Sluice-Time')), 0))),
      h('div.tools', {},
        !error && h('a.button', { href: src, download: key.slice(folderOf(key).length) }, 'Download'),
        h('a.button', { href: `../${href('objects', { prefix: folderOf(key), key })}` }, 'Open the console'))));
}

addEventListener('hashchange', () => location.reload());
show();

// One alert with its signal, and what its rule has kept.
import { access } from '../base/access.js';
import { ApiError, get, orError, path } from '../base/api.js';
import { element, h } from '../base/dom.js';
import { sentence, visible } from '../base/format.js';
import { mapLimited } from '../base/loop.js';
import { card, facts, keyName, note } from '../base/parts.js';
import { href } from '../base/route.js';
import { makeFile } from '../clips/file.js';
import { history, list } from '../objects/reads.js';
import { folderOf, toResult } from '../objects/view.js';
import { panels } from '../plot/panels.js';
import { readPlot } from '../plot/read.js';
import { SECOND, formatTime, max, timeOf } from '../time/time.js';
import { isVideo } from '../video/player.js';
import { lasted, markButtons, stateBadge } from './parts.js';

const KEPT_MAX = 64;
const CLIPS_MAX = 4;
const PAGES = { due: 'Waits for the webhook', sent: 'Sent' };

const pointerOf = (member = '') => (member === '' || member.startsWith('/') ? member : `/${member.replaceAll('~', '~0').replaceAll('/', '~1')}`);
const isPicture = (version) => /^(image|video)\//i.test(version.content_type);

async function readAlert(id, signal) {
  const [{ objects: [version] }, value] = await Promise.all([list({ prefix: id, limit: 1 }, {}, signal), get(path`v1/objects/${id}`, {}, signal).catch((error) => {
    if (error instanceof SyntaxError) return null;
    throw error;
  })]);
  if (!/^\d+$/.test(value?.start_ns) || typeof value.evidence !== 'string' || !value.cause) throw new ApiError(404, 'This object is not an alert.');
  const { page, verdict } = version?.labels ?? {};
  return { ...value, id, page, verdict: verdict === 'true' ? true : verdict === 'false' ? false : undefined };
}

// A clip is made again only when it has grown, so that one which plays goes on.
async function clipOf(version, before, signal) {
  if (before?.version === version.version) return before;
  const ends = await Promise.all(['asc', 'desc'].map((order) => history(version.key, { clock: 'object', order, limit: 1 }, signal)));
  const [from, to] = ends.map(([end]) => timeOf(end, 'object'));
  const clip = { key: version.key, version: version.version };
  try {
    const { file } = await makeFile(version.key, { from, to }, () => {}, signal);
    if (before?.player) URL.revokeObjectURL(before.player.src);
    return { ...clip, player: element('video', { src: URL.createObjectURL(file), controls: true, playsinline: true, preload: 'auto' }) };
  } catch (error) {
    signal.throwIfAborted();
    return { ...clip, error };
  }
}

function plotsOf(alert, kept, signal) {
  const start = BigInt(alert.start_ns);
  const margin = max(alert.end_ns ? BigInt(alert.end_ns) - start : 0n, 30n * SECOND);
  const around = { from: start - margin, to: alert.end_ns ? BigInt(alert.end_ns) + margin : null };
  const signals = kept.filter((each) => !isPicture(each)).map(({ key }) => ({ key, member: '' }));
  return Promise.all([
    readPlot(null, signal, { lines: [{ key: alert.key, member: pointerOf(alert.member) }], ...around }),
    signals.length > 0 && readPlot(null, signal, { lines: signals, hidden: alert.evidence }),
  ]);
}

export async function readDetail(id, before, signal) {
  const alert = await readAlert(id, signal);
  const { objects: kept = [] } = access.may('read', alert.evidence) ? await list({ prefix: alert.evidence, limit: KEPT_MAX }, {}, signal).catch(orError) : {};
  const state = JSON.stringify([alert.start_ns, alert.end_ns, kept.map(({ version }) => version)]);
  const plots = (alert.state !== 'open' && before?.state === state && before.plots) || await plotsOf(alert, kept, signal);
  const clips = await mapLimited(kept.filter(isVideo).slice(0, CLIPS_MAX), (each) => clipOf(each, before?.clips?.find(({ key }) => key === each.key), signal));
  return { alert, kept, state, plots, clips };
}

const plotted = (plot) => (plot.error ? h('p.problem', {}, sentence(plot.error.message)) : panels(plot));

export function detail({ alert, kept, plots: [signal, signals], clips }, changed) {
  const link = (key) => h('a', { href: href('objects', { prefix: folderOf(key), key, clock: 'object', at: alert.start_ns }) }, keyName(key.slice(alert.evidence.length)));
  const others = kept.filter((each) => isPicture(each) && !clips.some(({ key }) => key === each.key));
  return [
    h('a', { href: href('alerts') }, '← All alerts'),
    h('section#alert.card', {},
      h('h1', {}, h('bdi', {}, visible(String(alert.text)))),
      facts([
        ['State', stateBadge(alert)], ['Start', formatTime(BigInt(alert.start_ns))], ['Lasted', lasted(alert)], ['Page', PAGES[alert.page]],
        ['Cause', h('a', { href: toResult(alert.cause.key, alert.cause.version) }, keyName(String(alert.cause.key)), ` v${alert.cause.version}`)],
      ]),
      alert.state === 'retracted' && h('p.notice.plain', {}, 'The readings or the rule have changed since, and no longer give this alert.'),
      h('div.row', {}, 'Was it real?', markButtons(alert, changed))),
    card('signal', 'Signal', null, plotted(signal)),
    kept.length > 0 && card('evidence', 'Evidence', null,
      clips.map(({ key, player, error }) => h('figure', { key }, player ?? h('p.problem', {}, sentence(error.message)), h('figcaption', {}, link(key)))),
      signals && plotted(signals),
      others.length > 0 && note('Also kept: ', others.map(({ key }, index) => [index > 0 && ', ', link(key)]))),
  ];
}

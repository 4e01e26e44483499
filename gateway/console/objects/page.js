// The Objects page. One loop loads frames for the slider's instant, and a slower one reads the histories around them.
import { access } from '../base/access.js';
import { h, render } from '../base/dom.js';
import { count, sentence, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { loading, toast } from '../base/parts.js';
import { route } from '../base/route.js';
import { readBlocks } from '../signals/blocks.js';
import { createBar } from '../time/bar.js';
import { formatTime } from '../time/time.js';
import { Timeline } from '../time/timeline.js';
import { board } from './board.js';
import { browser } from './browser.js';
import { openUpload } from './changes.js';
import { detail } from './detail.js';
import { film, loadFilm } from './film.js';
import { loadFrame } from './frame.js';
import { plot, plotLink } from './plot.js';
import { clusterTime, history } from './reads.js';
import { neighbor, survey } from './survey.js';
import { currentView } from './view.js';
import { welcome } from './welcome.js';

// A live page polls instead of watching: each poll is one consistent cut, and costs the same at any rate of writes.
const BUSY_MS = 80;
const IDLE_MS = 1000;
const SURVEY_MS = 1500;

const fingerprint = (frame) => JSON.stringify([frame.detail ?? {}, ...frame.tiles, ...frame.entries].map(({ key, name, version }) => [key ?? name, version?.time_ns]));
const keysOf = (frame) => JSON.stringify([frame.view.subject, frame.view.field, frame.tiles.map(({ key }) => key)]);

class Page {
  timeline = new Timeline();
  frame = null;
  film = null;
  blocks = null;
  failure = null;
  searched = 0;
  pause = BUSY_MS;

  constructor(root, life) {
    this.root = root;
    this.view = currentView(this.timeline);
    this.bar = createBar(this.timeline, {
      neighbor: (direction) => neighbor(this.view.key ? [this.view.key] : this.frame?.tiles.map(({ key }) => key) ?? [], this.timeline, direction),
      present: () => clusterTime(this.view.key ?? this.view.prefix),
    }, life);
    this.frames = loop(life, (signal) => this.nextFrame(signal), (error) => {
      this.failure = error;
      this.searched = 0;
      this.draw();
    });
    this.surveys = loop(life, (signal) => this.nextSurvey(signal), () => {}); // the frames report what fails
    this.timeline.addEventListener('zoom', () => this.surveys.wake());
    route.addEventListener('change', () => this.navigate(), { signal: life });
    root.addEventListener('dragover', (event) => event.dataTransfer.types.includes('Files') && event.preventDefault());
    root.ondrop = (event) => {
      if (event.dataTransfer.files.length === 0) return;
      event.preventDefault();
      const [writable] = access.within('write', this.view.prefix);
      if (writable === undefined) toast('Your token may not write here.', 'bad');
      else openUpload(writable, event.dataTransfer.files);
    };
    this.draw();
  }

  // While only the time changes, a frame in flight is finished, so that dragging shows one after another.
  navigate() {
    const before = this.view;
    this.view = currentView(this.timeline);
    if (this.view.subject === before.subject) {
      this.markBusy();
      return this.frames.wake();
    }
    if (this.view.scope !== before.scope || this.view.clock !== before.clock) {
      this.timeline.fit();
      Object.assign(this.timeline, { extent: null, written: null, lanes: [] });
      this.timeline.changed();
    }
    this.searched = 0;
    this.frames.restart();
    this.surveys.restart();
    this.draw();
  }

  markBusy() {
    this.root.toggleAttribute('data-busy', this.frame !== null && this.view.at !== null && this.view.at !== this.frame.view.at);
  }

  // Replaces `version` in the address by that version's commit time.
  async resolveVersion({ key, version }, signal) {
    const [found] = await history(key, { from: version, to: version }, signal);
    signal.throwIfAborted();
    if (!found) toast(`Version ${count(version)} of ${visible(key)} does not exist or is no longer kept.`, 'bad');
    if (found) this.timeline.fit();
    route.replace({ version: null, ...(found && { at: found.time_ns, clock: null }) });
    return 0;
  }

  async nextFrame(signal) {
    const { view, frame: before, timeline } = this;
    if (view.version !== null && view.key !== null) return this.resolveVersion(view, signal);
    const started = performance.now();
    const progress = (searched) => {
      if (before?.view.scope === view.scope && before.view.at === view.at) return;
      this.searched = searched;
      this.draw();
    };
    const frame = await loadFrame({ ...view, playing: timeline.playing }, before, progress, signal);
    signal.throwIfAborted();
    Object.assign(this, { frame, failure: null, searched: 0 });
    timeline.shown = frame.cut.at;
    timeline.now = view.at === null ? frame.cut.at ?? timeline.now : frame.present.now;
    this.draw();
    timeline.changed();
    if (before?.view.key !== view.key) this.root.querySelector('#content').scrollTo(0, 0);
    if (before === null || keysOf(before) !== keysOf(frame)) this.surveys.wake();
    if (frame.view.playing) return BUSY_MS; // after a pause, video must settle on the exact frame
    if (view.at !== null && !frame.open) return Infinity;
    this.pause = before === null || fingerprint(before) !== fingerprint(frame) ? BUSY_MS : Math.min(this.pause * 1.5, IDLE_MS);
    // A search reads the whole prefix, so it is repeated seldom.
    return Math.max(this.pause, (performance.now() - started) * (view.q ? 10 : 1));
  }

  async nextSurvey(signal) {
    const { frame, timeline } = this;
    if (frame?.view.subject !== this.view.subject) return SURVEY_MS;
    const started = performance.now();
    await survey(frame, timeline, signal);
    this.draw();
    const lane = timeline.lanes.find(({ key }) => key === frame.detail?.key);
    if (lane && frame.detail.value?.kind === 'image') {
      this.film = await loadFilm(lane, this.film, signal);
      this.draw();
    }
    if (lane && frame.detail.value?.signal && this.blocks?.samples !== lane.samples) {
      this.blocks = { ...await readBlocks(lane, frame.cut.clock, this.blocks, signal), key: lane.key, samples: lane.samples };
      this.draw();
    }
    return Math.max(SURVEY_MS, 4 * (performance.now() - started));
  }

  content(frame) {
    const { timeline } = this;
    const { at } = frame.cut;
    const key = frame.detail?.key;
    const lane = timeline.lanes.find((each) => each.key === key);
    const history = key && (this.film?.key === key ? film(this.film, at, timeline) : plot(lane, this.blocks?.key === key ? this.blocks : null, at, timeline));
    return [
      frame.open && frame.view.at !== null && h('p#open.notice.plain', {}, 'Not final: versions with an earlier event time can still arrive.'),
      key && detail(frame, history, !history && lane?.samples.some(({ states }) => states?.size > 0) && plotLink('Plot', key, '', timeline)),
      board(frame, timeline),
    ];
  }

  draw() {
    const { frame, failure, view } = this;
    const empty = frame && !frame.error && frame.view.at === null && frame.view.scope === '["",null,null]' && frame.entries.length + frame.tiles.length === 0 && !frame.detail && access.may('write', '');
    render(this.root,
      h('div.panes', { class: failure && 'stale', 'data-at': frame?.cut.at, 'data-clock': frame?.cut.clock },
        browser(frame?.view ?? view, frame, this.searched),
        h('div#content', {},
          failure && h('p#failure.notice.bad', {}, sentence(failure.message), frame?.cut.at && ` The page still shows ${formatTime(frame.cut.at)}.`),
          !failure && frame?.view.subject !== view.subject && loading(),
          empty ? welcome() : frame && this.content(frame))),
      !empty && this.bar);
    this.markBusy();
  }
}

export const mount = (root, life) => new Page(root, life);

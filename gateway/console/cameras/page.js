// The Cameras page. The site, the pictures, the day's events, their thumbnails and the slow searches each have a loop.
import { element, h, render } from '../base/dom.js';
import { sentence } from '../base/format.js';
import { loop, mapLimited } from '../base/loop.js';
import { icon, iconButton, loading, toast } from '../base/parts.js';
import { route } from '../base/route.js';
import { openDownload } from '../clips/download.js';
import { clusterTime, history } from '../objects/reads.js';
import { createBar } from '../time/bar.js';
import { SECOND, TIME_MAX, clamp, compareTimes, dayAround, max, min, parseTime, timeOf } from '../time/time.js';
import { Timeline } from '../time/timeline.js';
import { LANES_MAX } from '../time/track.js';
import { searchAdded } from './added.js';
import { DayEvents } from './events.js';
import { DayGaps } from './gaps.js';
import { ROWS, filters, gapList, pager, row, summary } from './list.js';
import { additions, noCameras, notices } from './notices.js';
import { searchHistory } from './samples.js';
import { findSite, isOutdated } from './site.js';
import { Thumbnails } from './thumbnails.js';
import { WALL_MAX, layout, loadScreen, wall } from './wall.js';

const BUSY_MS = 80;
const IDLE_MS = 1000;
const EVENTS_MS = 2000;
const SITE_MS = 5000;
const MARGIN = 2n * SECOND; // played before and after an event
const CLIP = 30n * SECOND; // of an interval with only one chosen end
const ZOOM = 300n * SECOND; // around an event

const keysOf = (site) => site.cameras.flatMap(({ stream, detectors }) => [stream, ...detectors.map(({ key }) => key)]);
const timeIn = (name) => (/^\d+$/.test(route.get(name)) ? clamp(BigInt(route.get(name)), 1n, TIME_MAX) : null);

function chosenNoon() {
  try {
    return parseTime(`${route.get('day')} 12:00`);
  } catch {
    return null;
  }
}

class EventTimeline extends Timeline {
  speed = '1';

  get clock() {
    return 'object';
  }
}

class Page {
  timeline = new EventTimeline();
  thumbnails = new Thumbnails();
  panel = element('aside#events', { 'aria-label': 'Events', onscroll: () => this.loops.thumbnails.wake() });
  failures = new Map();
  added = new Map(); // key in the address -> what searchAdded() has found, once it has
  site = null;
  stored = null; // {from, to} of all frames and results of its `site`, and the time `now` of that reading
  found = null; // DayEvents
  recordings = new Map(); // camera key -> {recording, gaps}: its DayGaps, and their latest result
  gaps = []; // {camera, from, to} of the cameras that pass the filter, newest first
  searched = null; // the DayEvents for whose day the site's unknown keys have been searched
  events = []; // those that pass the filters
  labels = [];
  first = 0; // of the list's page
  screens = [];
  pause = BUSY_MS;

  constructor(root, life) {
    this.root = root;
    this.bar = createBar(this.timeline, {
      unit: 'event', neighbor: (direction) => this.neighbor(direction), present: () => clusterTime(this.prefix), tools: () => this.tools(),
    }, life);
    const repeat = (step) => loop(life, async (signal) => {
      const pause = await step.call(this, signal);
      if (this.failures.delete(step)) this.draw();
      return pause;
    }, (error) => {
      this.failures.set(step, error);
      this.draw();
    });
    this.loops = {
      site: repeat(this.nextSite), screens: repeat(this.nextScreens), events: repeat(this.nextEvents), thumbnails: repeat(this.nextThumbnail),
      unknown: repeat(this.nextUnknown), added: repeat(this.nextAdded), gaps: repeat(this.nextGaps),
    };
    route.addEventListener('change', () => this.navigate(), { signal: life });
    addEventListener('resize', () => this.draw(), { signal: life });
    this.navigate();
    this.draw();
  }

  get prefix() {
    return (route.get('prefix') ?? '').replace(/^\//, '');
  }

  // The cameras that pass the filter.
  get cameras() {
    return this.site?.cameras.filter(({ key }) => key === (route.get('camera') ?? key)) ?? [];
  }

  get onWall() {
    const enlarged = this.cameras.find(({ key }) => key === route.get('show'));
    return enlarged ? [enlarged] : this.cameras.slice(0, WALL_MAX);
  }

  // That of the chosen instant, the chosen day, or the last one with data.
  get day() {
    const time = this.timeline.at ?? chosenNoon() ?? this.site?.newest;
    return time ? dayAround(time) : null;
  }

  get finished() {
    return this.found?.covers(this.cameras) && this.searched === this.found && !isOutdated(this.site) && [...this.added.values()].every(Boolean);
  }

  restartEvents() {
    this.found = null;
    this.recordings.clear();
    for (const name of ['events', 'unknown', 'gaps']) this.loops[name].restart();
  }

  readAdded() {
    const keys = [...new Set(route.values.getAll('add'))].filter(Boolean);
    if (keys.length === this.added.size && keys.every((key) => this.added.has(key))) return;
    this.added = new Map(keys.map((key) => [key, this.added.get(key)]));
    for (const name of ['added', 'site']) this.loops[name].restart();
    this.draw();
    this.drawList();
  }

  navigate() {
    this.readAdded();
    const [from, to] = ['from', 'to'].map(timeIn);
    this.timeline.selection = from && to && from <= to ? { from, to } : null;
    if (this.site && this.site.prefix !== this.prefix) {
      Object.assign(this, { site: null, stored: null, found: null, screens: [] });
      this.recordings.clear();
      this.draw();
      for (const each of Object.values(this.loops)) each.restart();
    }
    if (this.found && this.found.day.name !== this.day?.name) {
      this.restartEvents();
      this.timeline.pause();
      this.timeline.fit();
    }
    const filter = JSON.stringify([this.day?.name, route.get('camera'), route.get('label')]);
    const choice = JSON.stringify([filter, route.get('show'), `${from} ${to}`]);
    if (filter !== this.filter) {
      this.turn(0);
      this.loops.events.wake();
      this.loops.gaps.wake();
    }
    if (choice !== this.choice) this.applyFilters();
    Object.assign(this, { filter, choice });
    this.loops.screens.wake();
  }

  async nextSite(signal) {
    const started = performance.now();
    const site = await findSite(this.prefix, signal, [...this.added.values()].filter(Boolean));
    signal.throwIfAborted();
    if (site.prefix !== this.prefix) return 0;
    const changed = JSON.stringify(site.cameras) !== JSON.stringify(this.site?.cameras);
    this.site = site;
    if (changed) {
      this.restartEvents();
      this.loops.screens.wake();
      this.draw();
      this.applyFilters();
    }
    this.navigate(); // a new day may have begun
    this.drawList();
    return site.error ? Infinity : Math.max(SITE_MS, 30 * (performance.now() - started));
  }

  async nextAdded(signal) {
    await mapLimited([...this.added], async ([key, before]) => {
      const found = await searchAdded(key, before, signal);
      signal.throwIfAborted();
      this.added.set(key, found);
      if (!before?.frame && !before?.result && (found.frame || found.result)) this.loops.site.wake();
      this.draw();
      this.drawList();
    });
    return SITE_MS;
  }

  async nextUnknown(signal) {
    const { site, found } = this;
    if (!site || (this.cameras.length > 0 && !found?.started)) return Infinity;
    const started = performance.now();
    const day = site.cameras.length > 0 ? this.day : null;
    await mapLimited(site.unknown, async (each) => await searchHistory(each, day, signal) && this.loops.site.wake());
    const first = this.searched !== found;
    this.searched = found;
    this.drawList();
    return first ? SITE_MS : Math.max(SITE_MS, 10 * (performance.now() - started));
  }

  // The extent is taken before the frames are read, or the time since then would count as a gap.
  async nextGaps(signal) {
    const { found, cameras, timeline: { extent } } = this;
    if (!found?.started || !this.stored) return Infinity;
    const started = performance.now();
    const complete = await mapLimited(cameras, async ({ key }) => {
      const recording = this.recordings.get(key)?.recording ?? new DayGaps(key, found.day);
      await recording.update(signal);
      signal.throwIfAborted();
      this.recordings.set(key, { recording, gaps: recording.within(extent) });
      return recording.complete;
    });
    this.applyFilters();
    return complete.includes(false) ? performance.now() - started : Math.max(EVENTS_MS, 10 * (performance.now() - started));
  }

  async nextScreens(signal) {
    const { timeline, screens: before } = this;
    if (!this.site?.cameras.length) return Infinity;
    const view = { at: timeline.at, playing: timeline.playing, pictureHeight: this.grid.height || undefined };
    if (view.at === null || timeline.now === 0n) timeline.now = await clusterTime(this.prefix, signal);
    this.screens = await Promise.all(this.onWall.map((camera) => loadScreen(camera, view, timeline.now, before.find((each) => each.camera.key === camera.key), signal)));
    timeline.shown = view.at ?? timeline.now;
    this.draw();
    timeline.changed();
    const moved = view.playing || this.screens.some(({ time }, index) => time !== before[index]?.time);
    this.pause = moved ? BUSY_MS : Math.min(this.pause * 1.5, IDLE_MS);
    return view.at === null || view.playing ? this.pause : SITE_MS; // results can still arrive for a paused picture
  }

  async nextEvents(signal) {
    const { cameras, day } = this;
    if (cameras.length === 0) return Infinity;
    if (this.found?.day.name !== day.name) this.found = new DayEvents(day);
    this.setExtent();
    await this.found.update(cameras, route.get('label'), () => this.applyFilters(), signal);
    if (!this.finished) this.loops.unknown.wake();
    this.applyFilters();
    const started = performance.now();
    await this.readEnds(signal);
    this.setExtent();
    if (this.recordings.size === 0) this.loops.gaps.wake();
    return Math.max(EVENTS_MS, 4 * (performance.now() - started));
  }

  async readEnds(signal) {
    const keys = keysOf(this.site);
    const read = async (order) => (await mapLimited(keys, (key) => history(key, { clock: 'object', order, limit: 1 }, signal))).flat().map((each) => timeOf(each, 'object'));
    const { site, stored } = this;
    const from = stored?.site === site ? stored.from : min(TIME_MAX, ...await read('asc'));
    const to = stored?.to > this.day.to ? stored.to : max(1n, ...await read('desc'));
    const now = await clusterTime(this.prefix, signal);
    signal.throwIfAborted();
    this.stored = { site, from, to, now };
  }

  // The timeline covers the part of the day that has data. Today it ends now, so that a stopped recording shows.
  setExtent() {
    const { day, stored, timeline } = this;
    const [from, to] = stored ? [max(day.from, stored.from), min(day.to, stored.now <= day.to && stored.now >= day.from ? max(stored.to, stored.now) : stored.to)] : [day.from, min(day.to, this.site.newest)];
    if (!timeline.held) timeline.extent = from <= to ? { from, to } : day;
    timeline.changed();
  }

  // Only rows that are in view, or nearly, get a picture.
  async nextThumbnail(signal) {
    const rows = [...this.panel.querySelectorAll('li')].map((each) => each.getBoundingClientRect());
    const near = this.events.slice(this.first, this.first + rows.length).filter((_, index) => rows[index].bottom > 0 && rows[index].top < 1.3 * innerHeight);
    if (!await this.thumbnails.loadNext(near, signal)) return Infinity;
    this.drawList();
    return 0;
  }

  applyFilters() {
    const { cameras, timeline } = this;
    const [camera, label] = [route.get('camera'), route.get('label')];
    const seen = this.found?.events.filter((each) => camera === null || each.camera === camera) ?? [];
    this.labels = [...new Set(seen.map((each) => each.label))].sort();
    this.events = seen.filter((each) => label === null || each.label === label);
    if (this.first >= this.events.length) this.first = 0;
    this.gaps = cameras.flatMap(({ key }) => this.recordings.get(key)?.gaps.map((gap) => ({ ...gap, camera: key })) ?? []).sort((a, b) => compareTimes(b.from, a.from));
    timeline.lanes = (cameras.length > LANES_MAX ? [{ key: '', hue: 0 }] : cameras).map(({ key, hue }) => ({
      key, hue, name: key || 'All cameras', gaps: this.gaps.filter((each) => key === '' || each.camera === key),
      samples: this.events.filter((each) => key === '' || each.camera === key).map(({ from, to }) => ({ time: from, end: to, deleted: false })),
    }));
    timeline.changed();
    this.drawList();
    this.loops.thumbnails.wake();
  }

  turn(first) {
    this.first = first;
    this.drawList();
    this.panel.querySelector('.rows')?.scrollTo(0, 0);
    this.loops.thumbnails.wake();
  }

  around({ from, to }) {
    return { from: max(from - MARGIN, this.found.day.from), to: to + MARGIN };
  }

  // Selects the previous or next event, and returns its start.
  neighbor(direction) {
    const at = this.timeline.at;
    const event = direction > 0 ? this.events.findLast(({ from }) => from > (at ?? 0n)) : this.events.find(({ from }) => from < (at ?? TIME_MAX));
    if (!event) {
      toast(this.finished ? `This day has no ${direction > 0 ? 'later' : 'earlier'} event.` : 'The search is not finished.');
      return at;
    }
    route.replace({ ...this.around(event), show: this.onWall.length < this.cameras.length ? event.camera : null });
    this.turn(ROWS * Math.floor(this.events.indexOf(event) / ROWS));
    this.panel.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' });
    return event.from;
  }

  play(event) {
    const { timeline } = this;
    const { from, to } = this.around(event);
    timeline.pause();
    route.go({ show: event.camera, at: from, from, to });
    timeline.zoomAround((from + to) / 2n, max(ZOOM, 2n * (to - from)));
    timeline.play(to);
  }

  showGap({ camera, from, to }) {
    this.timeline.pause();
    route.go({ show: camera, at: from, from, to });
    this.timeline.zoomAround((from + to) / 2n, max(ZOOM, 2n * (to - from)));
  }

  isSelected(event) {
    const { selection } = this.timeline;
    return selection?.from === this.around(event).from && selection.to <= event.to + MARGIN && event.camera === (route.get('show') ?? event.camera);
  }

  tools() {
    const { selection, at, extent } = this.timeline;
    const here = at ?? extent?.to;
    const idle = { disabled: extent === null || this.cameras.length === 0 };
    const download = () => openDownload(this.site.cameras.map(({ key }) => key), this.events.find((each) => this.isSelected(each))?.camera ?? this.onWall[0].key,
      selection ?? { from: max(here - CLIP, 1n), to: here }, () => clusterTime(this.prefix));
    return h('div.group', { role: 'group', 'aria-label': 'Interval' },
      iconButton('start', 'Start the interval here', () => route.replace({ from: here, to: selection?.to > here ? selection.to : here + CLIP }), idle),
      iconButton('end', 'End the interval here', () => route.replace({ from: selection?.from < here ? selection.from : max(here - CLIP, 1n), to: here }), idle),
      h('button#download', { title: 'Download the interval', onclick: download, ...idle }, icon('download'), 'MP4'));
  }

  drawList() {
    const { site, cameras, found, first } = this;
    const events = found ? this.events : [];
    render(this.panel, site && [
      h('header', {}, filters(site.cameras, this.labels, this.day), summary(events.length, cameras.length === 0 || this.finished)),
      h('div.rows', { onscroll: this.loops.thumbnails.wake },
        additions(this.added, true),
        gapList(found ? this.gaps : [], (gap) => this.showGap(gap)),
        h('ul', {}, events.slice(first, first + ROWS).map((each) => row(each, this.thumbnails.of(each), this.isSelected(each), () => this.play(each)))),
        pager(first, events.length, (next) => this.turn(next)),
        notices(site, cameras, found?.problems)),
    ]);
  }

  draw() {
    const { site, screens } = this;
    const [failure] = this.failures.values();
    this.grid = layout(screens, this.root.querySelector('#wall')?.getBoundingClientRect() ?? {});
    render(this.root,
      failure && h('p#failure.notice.bad', {}, sentence(failure.message)),
      !failure && (site ? site.cameras.length > 0 && screens.length === 0 && loading() : loading('Looking for cameras…')),
      site && (site.cameras.length === 0 ? noCameras(site, this.added) : [
        h('div.review', { class: failure && 'stale' }, wall(screens, this.grid.columns, this.timeline.shown, screens.length === 1 && site.cameras.length > 1), this.panel),
        this.bar,
      ]));
  }
}

export const mount = (root, life) => new Page(root, life);

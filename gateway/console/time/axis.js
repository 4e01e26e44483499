// Maps a span of time, {from, to}, to positions from 0 to 1, and chooses round times to label it.
import { MS, SECOND, formatClock, formatDay, zoneOffset } from './time.js';

const DAY = 86_400n * SECOND;
const STEPS = [
  ...[1n, 2n, 5n, 10n, 20n, 50n, 100n, 200n, 500n].map((each) => each * MS),
  ...[1n, 2n, 5n, 10n, 15n, 30n, 60n, 120n, 300n, 600n, 900n, 1800n, 3600n, 7200n, 10_800n, 21_600n, 43_200n].map((each) => each * SECOND),
  ...[1n, 2n, 7n, 14n, 30n, 90n, 365n, 1461n, 7305n, 36_525n].map((each) => each * DAY),
];

export const positionOf = (span, time) => Number(time - span.from) / Number(span.to - span.from);
export const timeAt = (span, position) => (position === 1 ? span.to : span.from + BigInt(Math.round(position * Number(span.to - span.from))));

// At most about `most` labels, as {position, text}.
export function labels(span, most) {
  const step = STEPS.find((each) => (span.to - span.from) / each < Math.max(most, 1)) ?? STEPS.at(-1);
  const offset = zoneOffset(span.from);
  const found = [];
  for (let time = (span.from + offset + step - 1n) / step * step - offset; time <= span.to; time += step) {
    const clock = formatClock(time, step >= SECOND ? 0 : step >= 100n * MS ? 1 : 3);
    const text = step >= DAY || clock === '00:00:00' ? formatDay(time) : step >= 60n * SECOND ? clock.slice(0, 5) : clock;
    found.push({ position: positionOf(span, time), text });
  }
  return found;
}

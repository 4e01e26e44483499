// The history of a text member as runs of one state.
import { orError, path, readBytes, request } from '../base/api.js';
import { stateOf } from '../objects/decode.js';
import { max, min } from '../time/time.js';

const ROWS_MAX = 1_000_000;
const TEXT = 3; // the kind of a row whose value is in its column's text

// Calls `visit(time, state)` for each change in a page of /v1/columns, whose format openapi.yaml describes.
function visitPage(bytes, visit) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const sizes = (at) => [view.getUint32(at, true), view.getUint32(at + 4, true)];
  const text = (from, length) => new TextDecoder().decode(bytes.subarray(from, from + length));
  const [cursorSize, dataSize] = sizes(0);
  for (let at = 8; at < 8 + dataSize;) {
    const [rows, columns] = sizes(at);
    const [times, first] = [at + 8, at + 8 + 8 * rows];
    const [nameSize, textSize] = sizes(first);
    const values = JSON.parse(`[${text(first + 8 + 9 * rows + nameSize, textSize)}null]`).values();
    for (let row = 0, before = null; row < rows; row++) {
      const state = bytes[first + 8 + 8 * rows + row] === TEXT ? stateOf(values.next().value) : undefined;
      const time = state === before ? null : view.getBigInt64(times + 8 * row, true);
      if (time !== null) visit(time < 0n ? -time : time, state);
      before = state;
    }
    at = first;
    for (let column = 0; column < columns; column++) at += 8 * Math.ceil((8 + 9 * rows + sizes(at)[0] + sizes(at)[1]) / 8);
  }
  return text(8 + dataSize, cursorSize);
}

// Samples of a long history would miss a short fault, so this reads the member of every version.
async function everyChange({ key, samples: [first], grid }, member, clock, signal) {
  const changes = [{ time: first.time, state: first.states?.get(member) }];
  let cursor = '';
  do {
    const query = { member, clock, from: grid.fromStart ? null : grid.from, to: grid.to, cursor };
    cursor = visitPage((await readBytes(await request('GET', path`v1/columns/${key}`, { query, signal }))).bytes, (time, state) => changes.push({ time, state }));
  } while (cursor);
  return { changes };
}

// {runs, sampled}. A run is {from, to, state}. A state holds until the next version, and the last one until `span` ends.
export async function readStates(lane, member, span, clock, signal) {
  const { dense, samples } = lane;
  const exact = dense && samples.length > 0 && samples.at(-1).version.version - samples[0].version.version < ROWS_MAX && await everyChange(lane, member, clock, signal).catch(orError);
  const changes = (exact.changes ?? samples.map(({ time, states }) => ({ time, state: states?.get(member) })))
    .filter(({ state }, index, all) => index === 0 || state !== all[index - 1].state);
  const runs = changes.map(({ time, state }, index) => ({ from: max(time, span.from), to: min(changes[index + 1]?.time ?? span.to, span.to), state }));
  return { runs: runs.filter(({ from, to, state }) => state !== undefined && from < to), sampled: dense && !exact.changes };
}

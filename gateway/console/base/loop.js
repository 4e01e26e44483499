// Repeats a step that reads from the store. One step runs at a time, and none while the tab is hidden.
import { ApiError, session } from './api.js';

const RETRY_MS = 1000;

// `step(signal)` returns the milliseconds until the next step, or Infinity. If it throws, `failed(error)` is told and
// the step is repeated. wake() asks for another step as soon as possible; restart() also aborts the current one.
export function loop(life, step, failed) {
  let current = null;
  let woken = false;
  let resume = () => {};
  const wake = () => {
    woken = true;
    resume();
  };
  const restart = () => {
    current?.abort();
    wake();
  };
  life.addEventListener('abort', restart);
  document.addEventListener('visibilitychange', wake, { signal: life });
  session.addEventListener('change', () => session.online && wake(), { signal: life });

  queueMicrotask(async () => {
    while (!life.aborted) {
      woken = false;
      current = new AbortController();
      let pause = Infinity;
      try {
        if (!document.hidden) pause = await step(current.signal);
      } catch (error) {
        if (!current.signal.aborted) {
          if (!(error instanceof ApiError)) reportError(error);
          current.abort(); // the step's other requests
          failed(error);
          pause = RETRY_MS;
        }
      }
      let timer;
      await new Promise((resolve) => {
        resume = resolve;
        if (woken || pause !== Infinity) timer = setTimeout(resolve, woken ? 0 : pause);
      });
      clearTimeout(timer);
    }
  });
  return { wake, restart };
}

// Maps with few requests at a time, because a browser has six connections, and pictures come first.
export async function mapLimited(items, action, width = 2) {
  const results = [];
  let next = 0;
  await Promise.all(Array.from({ length: width }, async () => {
    while (next < items.length) {
      const index = next++;
      results[index] = await action(items[index]);
    }
  }));
  return results;
}

// Timeouts, and ways to wait for the next turn of the event loop. A turn ends when all pending promise callbacks
// (microtasks) have run.
import { onAbort } from "./abort-signals.js";

/**
 * Resolves after some time, or at once when the signal aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function pause(ms, signal) {
  return new Promise((done) => {
    if (signal?.aborted) return done();
    const timer = setTimeout(end, ms);
    function end() {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      done();
    }
    signal?.addEventListener("abort", end, { once: true });
  });
}

/**
 * Settles as a promise does, but rejects at once when the signal aborts.
 * @template T
 * @param {Promise<T>} promise
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
export function unlessAborted(promise, signal) {
  return new Promise((resolve, reject) => {
    // `onAbort` listens at once, and returns the function that stops listening.
    promise.then(resolve, reject).finally(onAbort(signal, reject));
  });
}

/** The longest delay of `setTimeout`. A timer with a longer one fires at once. */
export const longestTimerMs = 2 ** 31 - 1;

/**
 * Waits for a promise, but only for some time. It reports whether that was enough.
 * @param {Promise<unknown>} promise
 * @param {number} ms
 */
export async function settlesWithin(promise, ms) {
  const settled = new AbortController();
  const end = () => settled.abort();
  promise.then(end, end);
  await pause(Math.min(Math.max(ms, 0), longestTimerMs), settled.signal);
  return settled.signal.aborted;
}

const { setImmediate, MessageChannel } = /** @type {any} */ (globalThis);

/** The number of callbacks that wait in `afterTurn`. */
let waiting = 0;

/**
 * Calls a function when all pending promise callbacks have run. It avoids `setTimeout`, which waits 1 to 4 ms.
 * @param {() => void} callback
 */
export function afterTurn(callback) {
  if (setImmediate) {
    waiting++;
    setImmediate(() => {
      waiting--;
      callback();
    });
    return;
  }
  if (!MessageChannel) {
    setTimeout(callback);
    return;
  }
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    port1.close();
    callback();
  };
  port2.postMessage(0);
}

/**
 * Resolves when all pending promise callbacks have run.
 * @returns {Promise<void>}
 */
export const turn = () => new Promise(afterTurn);

/** This many turns share one iteration of the event loop. After that, timers and the network get their time. */
const turnsInRound = 32;

/**
 * Returns a faster `afterTurn` for one callback that needs many turns in a row, as in a replay. An iteration of the
 * event loop costs more than the replay of a step. Node.js also runs all promise callbacks between two immediates of
 * the same iteration. So this schedules several immediates in advance.
 * @param {() => void} callback
 */
export function quickTurns(callback) {
  /** The immediates that are scheduled and have not fired yet. */
  let spare = 0;
  let isDue = false;
  const fire = () => {
    spare--;
    if (!isDue) return;
    isDue = false;
    callback();
  };
  return () => {
    // A spare immediate was scheduled earlier, so it would overtake the callbacks that wait in `afterTurn`.
    if (!setImmediate || (spare > 0 && waiting > 0)) return afterTurn(callback);
    isDue = true;
    if (spare > 0) return;
    spare = turnsInRound;
    for (let i = 0; i < turnsInRound; i++) setImmediate(fire);
  };
}

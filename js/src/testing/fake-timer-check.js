// The hosts of the test kit run in the process of the test. If the test installs fake timers, the hosts stand still,
// and the test would hang without a message. This file detects that, with a timer that cannot be faked.
import { Socket } from "node:net";
import { MessageChannel } from "node:worker_threads";
import { pause, turn } from "../platform/timers.js";

/** Fake timers that advance by themselves have this time for their next tick. */
const tickMs = 500;

const advice =
  "the test kit needs real timers, but fake timers have stopped setTimeout, setImmediate or performance.now. " +
  "Use real timers in this test, or fake only Date. The time of runs moves with skip, and crashTest skips sleeps by itself.";

/**
 * Calls a function after `tickMs`, and returns a function that cancels that. It uses the timeout of a socket without a
 * connection, which no library for fake timers replaces. It does not keep the process alive.
 * @param {() => void} callback
 */
function realTimer(callback) {
  const socket = new Socket().setTimeout(tickMs, callback);
  return () => void socket.setTimeout(0);
}

/** Rejects if the timers stand still. Real ones fire in the order of their times, so a slow machine passes, too. */
export async function needRealTimers() {
  // `realTimer` does not keep the process alive, so an open port does.
  const { port1: keepAlive } = new MessageChannel();
  const began = performance.now();
  const over = new AbortController();
  keepAlive.ref();
  let cancel = () => {};
  const fired = await new Promise((resolve) => {
    void Promise.all([pause(1, over.signal), turn()]).then(() => resolve(true));
    // Wait twice. If the event loop was blocked, the first wait can end before real timers have had their turn.
    cancel = realTimer(() => {
      cancel = realTimer(() => resolve(false));
    });
  });
  cancel();
  over.abort();
  keepAlive.close();
  if (!fired || performance.now() === began) throw new Error(advice);
}

/**
 * Calls a function once if a test stops the timers later. It returns a function that ends the watch.
 * @param {(error: Error) => void} onStopped
 */
export function watchTimers(onStopped) {
  let lastSetTimeout = setTimeout;
  let isOver = false;
  const poll = async () => {
    try {
      if (!isOver && lastSetTimeout !== setTimeout) await needRealTimers();
      lastSetTimeout = setTimeout;
      if (!isOver) realTimer(poll);
    } catch (error) {
      if (!isOver) onStopped(/** @type {Error} */ (error));
    }
  };
  realTimer(poll);
  return () => {
    isOver = true;
  };
}

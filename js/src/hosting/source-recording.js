// Instead of using steps, an agent can return a *source* of AG-UI events, such as an async iterable. This file appends
// these events to the run, and ends it. A `SourceReader` fills a queue, and each append takes all that is queued.
import { hasCode } from "../errors.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { onAbort } from "../platform/abort-signals.js";
import { errorEvent } from "../records/terminal-event.js";
import { AsyncQueue } from "./async-queue.js";
import { failRun, statusOf } from "./run-ending.js";
import { SourceReader } from "./source-reader.js";
import { leaveRun } from "./stopped-run-cleanup.js";
/** @import { HeldRun, Nodes, Outcome } from "../types.js" */
/** @import { SourceOptions } from "./source-reader.js" */

/** How many events of a source may wait while an append is in progress. */
const maxQueuedEvents = 1000;

/**
 * Appends the events of a source to a run, and returns the outcome of the run.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Promise<unknown>} source
 * @param {SourceOptions} options
 * @returns {Promise<Outcome>}
 */
export async function recordSource(nodes, heldRun, source, options) {
  const reader = new SourceReader(nodes, heldRun, options);
  /** @type {AsyncQueue<string>} */
  const queue = new AsyncQueue(maxQueuedEvents);
  const stopListening = onAbort(heldRun.signal, (reason) => {
    queue.fail(reason);
    // Take the records now, before the source reacts to the signal.
    const records = hasCode(reason, "cancelled") ? reader.usageAfterCut(true) : [];
    heldRun.onRelease = () => records;
  });
  // This is not awaited, because an agent that does not listen to the signal may never end.
  const reading = reader.readInto(queue, source);

  try {
    for (;;) {
      const events = await queue.take();
      if (events.length === 0) break;
      await heldRun.append(events);
    }
    await heldRun.flush();
    if (reader.failure) return await failWithSourceError(heldRun, reader.failure.error, reader);
    return { status: statusOf(reader.lastEvent), tail: heldRun.tail };
  } catch (error) {
    queue.fail(error);
    reader.closeSource();
    // The log takes no usage record before RUN_STARTED. If an earlier append with it arrives first, this one is rejected.
    if (hasCode(heldRun.signal.reason, "cancelled")) await heldRun.appendLast(reader.missingStart(), 1).catch(() => {});
    // An invalid event fails the run. After any other error, this host only stops working on it.
    if (!heldRun.signal.aborted && isRefusedEvent(error))
      return failRun(heldRun, error).catch((appendError) => leaveRun(nodes, heldRun, appendError, reading));
    return leaveRun(nodes, heldRun, error, reading);
  } finally {
    stopListening();
  }
}

/**
 * Fails a run whose source has thrown, unless another host should try.
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {SourceReader} reader
 */
async function failWithSourceError(heldRun, error, reader) {
  // After a fault of the cluster, give a served run up, because the cluster assigns it again.
  if (heldRun.served && !reader.hasEvents && hasCode(error, "unreachable", "unavailable", "overloaded")) throw error;
  if (!heldRun.replays) await heldRun.append(reader.usageAfterCut());
  // This hides the exception's text from readers, as with steps.
  return failRun(heldRun, error, errorEvent(error), { withCause: true });
}

// Writes the chunks (events) that TanStack AI's transports append as one run. TanStack opens a "log" for a run, appends
// to it, and closes it. The parameter `log` is something else: the client of runlog.
//
// Two things do not fit directly:
//
//   - TanStack sends RUN_STARTED and RUN_FINISHED for each turn of the model, but a run has only one of each. So the
//     writer drops the repeated starts, and holds back RUN_FINISHED until TanStack calls `close`
//   - TanStack wants an offset for every chunk. A chunk that is not stored gets the last real offset with a unique
//     suffix, such as `17+1.2`. Reading ignores the suffix
import { hasCode } from "../errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { dropHeldRun, findHeldRun } from "../lease/held-run-registry.js";
import { SourceUsage } from "../usage/source-usage.js";
/** @import { Client, HeldRun } from "../types.js" */

/**
 * The writer of each held run. TanStack can open the log of one run several times, and these logs share the writer.
 * @type {WeakMap<HeldRun, StreamWriter>}
 */
const writers = new WeakMap();

/** Whether a chunk can come before RUN_STARTED. */
export const isNotice = (/** @type {any} */ { type }) => type === "CUSTOM" || type === "RAW";

/**
 * Returns the writer of a run, if this process writes the run already.
 * @param {Client} log
 * @param {string} runId
 */
export function findWriter(log, runId) {
  const heldRun = findHeldRun(log._tenant.inCluster(runId));
  return heldRun && writers.get(heldRun);
}

/**
 * Returns the writer of a run. If this process has none, it creates the run or takes it over.
 * @param {Client} log
 * @param {string} runId
 * @param {string | undefined} threadId of a new run
 */
export async function openWriter(log, runId, threadId) {
  const existingWriter = findWriter(log, runId);
  if (existingWriter) return existingWriter;
  const existing = await log.run(runId);
  const heldRun = await log._leases.acquire(
    log._tenant.sent({ runId, threadId: existing?.threadId ?? threadId, waitMs: 30_000 }),
  );
  const opened = new StreamWriter(log, heldRun);
  writers.set(heldRun, opened);
  return opened;
}

/** Writes the chunks of a chat as one run. */
export class StreamWriter {
  #log;
  #heldRun;
  #begun = false;
  #failed = false;
  /**
   * The last RUN_FINISHED. If more chunks follow, it has ended only a turn of the model.
   * @type {any}
   */
  #heldBackFinish;
  #usage = new SourceUsage();
  /** The offset of the last stored event. */
  #lastOffset = -1;
  /** Counts the chunks that have got an offset without being stored. */
  #unstoredCount = 0;

  /**
   * @param {Client} log
   * @param {HeldRun} heldRun
   */
  constructor(log, heldRun) {
    this.#log = log;
    this.#heldRun = heldRun;
    heldRun.onRelease ??= () =>
      hasCode(heldRun.signal.reason, "cancelled") ? this.#usage.recordsAfterCut().map(serializeEvent) : [];
  }

  /**
   * Returns an offset for each chunk, also for those that are not in the log.
   * @param {any[]} chunks
   * @param {any[]} notices the CUSTOM and RAW chunks that came before the run was opened
   * @returns {Promise<string[]>}
   */
  async append(chunks, notices) {
    const events = this.#begun ? [] : this.#begin(chunks, notices);
    const indexesInEvents = chunks.map((chunk) => {
      const toStore = this.#eventsToStore(chunk);
      if (toStore.length === 0) return undefined;
      events.push(...toStore.map((event) => this.#log._tenant.sentEvent(event)));
      return events.length - 1;
    });
    const firstOffset = await this.#write(events);
    return indexesInEvents.map((index) => {
      if (index === undefined || firstOffset === undefined) return this.#madeUpOffset();
      this.#lastOffset = firstOffset + index;
      return String(this.#lastOffset);
    });
  }

  get #ids() {
    const { runId, threadId } = this.#heldRun;
    return { threadId, runId };
  }

  /**
   * Prepares the first append, and returns the events that come before its chunks.
   * @param {any[]} chunks
   * @param {any[]} notices
   * @returns {any[]}
   */
  #begin(chunks, notices) {
    this.#begun = true;
    const first = chunks.find((chunk) => !isNotice(chunk));
    if (first?.type === "RUN_STARTED") {
      // The chunks repeat the run from its start. `replay` skips what the log has.
      this.#heldRun.replay();
      return [{ type: "RUN_STARTED", ...this.#log._tenant.sent(first), ...this.#ids }, ...notices];
    }
    // A run that was taken over continues after its stored events, and has its RUN_STARTED already.
    if (this.#heldRun.takenOver) return [...notices];
    return [{ type: "RUN_STARTED", ...this.#ids }, ...notices];
  }

  /**
   * Returns the events to store for the next chunk. The last one is the chunk itself.
   * @param {any} chunk
   */
  #eventsToStore(chunk) {
    // Drop the start of each turn, and all that follows a RUN_ERROR.
    if (this.#failed) return [];
    this.#usage.add(chunk);
    if (chunk.type === "RUN_STARTED") return [];
    this.#heldBackFinish = undefined;
    if (chunk.type === "RUN_FINISHED") {
      // Hold it back: only `close` knows that this was the last turn.
      this.#heldBackFinish = { ...chunk, ...this.#ids };
      return [];
    }
    this.#failed = chunk.type === "RUN_ERROR";
    return this.#failed ? this.#usage.lastEvents(chunk) : [chunk];
  }

  /** Returns `LAST+EPOCH.COUNT`. The lease's epoch keeps it unique if another host takes the run over. */
  #madeUpOffset() {
    this.#unstoredCount++;
    return `${this.#lastOffset}+${this.#heldRun.epoch}.${this.#unstoredCount}`;
  }

  /**
   * Appends events. It returns the offset of the first one, or undefined if the offsets of the events are not known.
   * @param {any[]} events
   */
  async #write(events) {
    if (events.length === 0) return undefined;
    const { tail, exact } = await this.#heldRun.append(events.map(serializeEvent));
    // `exact` is false during a replay, which skips the events that the log has already.
    if (exact) return tail - events.length;
    this.#lastOffset = tail - 1;
    return undefined;
  }

  /** Ends the run. If the last chunk is not a RUN_FINISHED, somebody has stopped the chat. */
  async close() {
    const heldRun = this.#heldRun;
    // This process has ended or released the run already.
    if (heldRun.over) return;
    try {
      heldRun.signal.throwIfAborted();
      if (this.#heldBackFinish) await heldRun.append(this.#usage.lastEvents(this.#heldBackFinish).map(serializeEvent));
      await heldRun.flush();
      // The chat was stopped, so cancel the run. `release(0)` gives other hosts no time to take the run over, so it
      // ends at once.
      if (!this.#heldBackFinish && !this.#failed) {
        await heldRun.append(this.#usage.recordsAfterCut().map(serializeEvent));
        await this.#log.cancel(heldRun.runId, { withinMs: 0 });
        await heldRun.release(0);
      }
    } catch (error) {
      // A cancelled run ends when it is released. With the other three codes, this process no longer has the run.
      if (hasCode(error, "cancelled")) await heldRun.release(0).catch(() => {});
      else if (!hasCode(error, "fenced", "run_ended", "released")) throw error;
    } finally {
      dropHeldRun(heldRun);
    }
  }
}

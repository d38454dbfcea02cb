// Implements the `durability` of TanStack AI's persistence. TanStack's transports append the chunks (events) of a chat
// to a log, and read them back after a reconnect. Here that log is a run. Two things do not fit directly:
//
//   - TanStack sends RUN_STARTED and RUN_FINISHED for each turn of the model, but a run has only one of each. So the
//     writer drops the repeated starts, and holds back RUN_FINISHED until the log is closed
//   - TanStack wants an offset for every chunk. A chunk that is not stored gets the last real offset with a unique
//     suffix, such as `17+1.2`. Reading ignores the suffix
import { RunlogError, hasCode } from "../errors.js";
import { dropHeldRun, findHeldRun } from "../lease/held-run-registry.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { pause } from "../platform/timers.js";
import { withAllUsage } from "../event-sources/token-usage.js";
/** @import { Client, HeldRun } from "../types.js" */

/**
 * The writer of each held run. TanStack can open the log of one run several times, and these logs share the writer.
 * @type {WeakMap<HeldRun, Writer>}
 */
const writers = new WeakMap();

/** How long a reader waits for a run that has not begun. */
const beginsWithinMs = 5000;

/**
 * The log of one run, as TanStack's transports use it.
 * @param {Client} log
 * @param {string | Request} run
 * @param {{ attach?: boolean, offset?: string }} options
 * @returns {ReturnType<import("../../tanstack.js").RunlogPersistence["durability"]>}
 */
export function runLog(log, run, { attach = false, offset }) {
  const request = typeof run === "string" ? undefined : run;
  const query = request && new URL(request.url).searchParams;
  // A request names its run and its offset in a header or in the query. A request without a run id starts a new run.
  const runId =
    typeof run === "string" ? run : run.headers.get("X-Run-Id") || query?.get("runId") || crypto.randomUUID();
  const from = offset ?? (request?.headers.get("Last-Event-ID") || query?.get("offset")) ?? null;
  /**
   * The CUSTOM and RAW chunks that come before the run can be opened. They are written after RUN_STARTED.
   * @type {any[]}
   */
  let notices = [];
  /** @type {Writer | undefined} */
  let writer;

  /** @param {string | undefined} threadId */
  async function open(threadId) {
    // If this process writes the run already, share that writer. `inCluster` returns the id under which the cluster
    // knows the run.
    const localRun = findHeldRun(log._tenant.inCluster(runId));
    const existingWriter = localRun && writers.get(localRun);
    if (existingWriter) return existingWriter;
    const existing = await log.run(runId);
    const heldRun = await log._leases.acquire(
      log._tenant.sent({ runId, threadId: existing?.threadId ?? threadId, waitMs: 30_000 }),
    );
    const opened = new Writer(log, heldRun);
    writers.set(heldRun, opened);
    return opened;
  }

  return {
    resumeFrom: () => from,

    async append(chunks) {
      if (!writer && chunks.every(isNotice)) {
        // Opening the run needs its thread id, which only later chunks have.
        notices.push(...chunks);
        // Nothing is stored yet, so the last real offset is -1. The suffix is the position among the notices.
        return chunks.map((_, i) => `-1+${notices.length - chunks.length + i}`);
      }
      writer ??= await open(chunks.find(({ threadId }) => threadId)?.threadId);
      const before = notices;
      notices = [];
      return writer.append(chunks, before);
    },

    async close() {
      const localRun = findHeldRun(log._tenant.inCluster(runId));
      await (writer ?? (localRun && writers.get(localRun)))?.close();
    },

    async *read(after, signal) {
      const start = Date.now();
      // `last` is the offset of the last event to skip. "now" skips all stored events.
      const last = after === "now" ? ((await log.run(runId))?.tail ?? 0) - 1 : Number(after.split("+")[0]);
      if (!Number.isSafeInteger(last)) throw new RunlogError("bad_request", `${after} is not an offset of this log`);
      for (;;) {
        try {
          for await (const { offset, event } of log.tail(runId, { after: last, signal }))
            yield { offset: String(offset), chunk: event };
          return;
        } catch (error) {
          if (signal?.aborted) return;
          // A reader can come before the writer has created the run, so it tries again for a while.
          if (!hasCode(error, "run_not_found") || Date.now() > start + beginsWithinMs) throw error;
          await pause(100, signal);
        }
      }
    },

    /**
     * Returns the stored chunks, so that TanStack does not append them again on a new host. With `attach`, it returns
     * none: TanStack then appends the whole run, and the writer skips the chunks that the log has already.
     */
    async snapshot() {
      const chunks = [];
      if (attach) return [];
      try {
        for await (const { offset, event } of log.tail(runId, { live: false }))
          chunks.push({ offset: String(offset), chunk: event });
      } catch (error) {
        if (!hasCode(error, "run_not_found")) throw error;
      }
      return chunks;
    },
  };
}

const isNotice = (/** @type {any} */ { type }) => type === "CUSTOM" || type === "RAW";

/** Writes the chunks of a chat as one run. */
class Writer {
  #log;
  #heldRun;
  #begun = false;
  #ended = false;
  /**
   * The last RUN_FINISHED. If more chunks follow, it has ended only a turn of the model.
   * @type {any}
   */
  #finished;
  /**
   * The RUN_FINISHED that sums the usage of all turns so far. Unlike `#finished`, it stays when more chunks follow.
   * @type {any}
   */
  #usageSoFar;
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
  }

  /**
   * Returns an offset for each chunk, also for those that are not in the log.
   * @param {any[]} chunks
   * @param {any[]} notices the CUSTOM and RAW chunks that came before the run was opened
   * @returns {Promise<string[]>}
   */
  async append(chunks, notices) {
    const { runId, threadId } = this.#heldRun;
    const ids = { threadId, runId };
    /** @type {any[]} */
    const events = [];
    if (!this.#begun) {
      this.#begun = true;
      const first = chunks.find((chunk) => !isNotice(chunk));
      // If the chunks begin with RUN_STARTED, they repeat the run from its start. `replay` skips what the log has.
      const isFromStart = first?.type === "RUN_STARTED";
      if (isFromStart) this.#heldRun.replay();
      // Otherwise a run that was taken over continues after its stored events, and has its RUN_STARTED already.
      if (isFromStart || !this.#heldRun.takenOver)
        events.push({ type: "RUN_STARTED", ...(isFromStart && this.#log._tenant.sent(first)), ...ids });
      events.push(...notices);
    }
    // The index of each chunk in `events`, or -1 if it is not stored now.
    const indexes = chunks.map((chunk) => {
      // Drop the start of each turn, and all that follows a RUN_ERROR.
      if (this.#ended || chunk.type === "RUN_STARTED") return -1;
      this.#finished = undefined;
      if (chunk.type === "RUN_FINISHED") {
        // Hold it back: only `close` knows that this was the last turn.
        this.#usageSoFar = { ...withAllUsage(this.#usageSoFar, chunk), ...ids };
        this.#finished = this.#usageSoFar;
        return -1;
      }
      this.#ended = chunk.type === "RUN_ERROR";
      const event = this.#ended ? withAllUsage(this.#usageSoFar, chunk) : chunk;
      events.push(this.#log._tenant.sentEvent(event));
      return events.length - 1;
    });
    const firstOffset = await this.#write(events);
    return indexes.map((index) => {
      if (index < 0 || firstOffset === undefined) {
        this.#unstoredCount++;
        // The made-up offset is `LAST+EPOCH.COUNT`. The lease's epoch keeps it unique if another host takes the run
        // over.
        return `${this.#lastOffset}+${this.#heldRun.epoch}.${this.#unstoredCount}`;
      }
      this.#lastOffset = firstOffset + index;
      return String(this.#lastOffset);
    });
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
      if (this.#finished) await heldRun.append([serializeEvent(this.#finished)]);
      await heldRun.flush();
      // The chat was stopped. Cancel the run, and release it without a takeover window, so that it ends at once.
      if (!this.#finished && !this.#ended) {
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

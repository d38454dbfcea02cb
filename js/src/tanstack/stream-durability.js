// The `durability` of TanStack AI's persistence. TanStack's transports append the chunks of a chat to a log, and read
// them back after a reconnect. Here that log is a run. TanStack wants an offset for each chunk, so a chunk that is not
// stored gets one of the form `<offset before it>+<suffix>`.
import { RunlogError, hasCode } from "../errors.js";
import { dropHeldRun, findHeldRun } from "../lease/leases.js";
import { serializeEvent } from "../lease/event-batches.js";
import { pause } from "../platform/timers.js";
import { withAllUsage } from "../event-sources/token-usage.js";
/** @import { Client, HeldRun } from "../types.js" */

/**
 * Several logs of one run in one process write through one writer.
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
  const runId =
    typeof run === "string" ? run : run.headers.get("X-Run-Id") || query?.get("runId") || crypto.randomUUID();
  const from = offset ?? (request?.headers.get("Last-Event-ID") || query?.get("offset")) ?? null;
  /** @type {any[]} */
  let notices = []; // the transport's CUSTOM and RAW chunks from before the run begins
  /** @type {Writer | undefined} */
  let writer;

  /** @param {string | undefined} threadId */
  async function open(threadId) {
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
        // the next chunks say to which thread the run belongs
        notices.push(...chunks);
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
      const last = after === "now" ? ((await log.run(runId))?.tail ?? 0) - 1 : Number(after.split("+")[0]);
      if (!Number.isSafeInteger(last)) throw new RunlogError("bad_request", `${after} is not an offset of this log`);
      for (;;) {
        try {
          for await (const { offset, event } of log.tail(runId, { after: last, signal }))
            yield { offset: String(offset), chunk: event };
          return;
        } catch (error) {
          if (signal?.aborted) return;
          if (!hasCode(error, "run_not_found") || Date.now() > start + beginsWithinMs) throw error;
          await pause(100, signal);
        }
      }
    },

    /**
     * Returns the stored chunks, which a new host leaves out. A host that attaches leaves out nothing: its engine must
     * see the whole run, and `append` finds out what the log has already.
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
   * The same, also after more chunks. It has the usage of all turns.
   * @type {any}
   */
  #turns;
  #last = -1; // the offset of the last event
  /** Counts the chunks that have got an offset without being stored. */
  #unstored = 0;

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
   * @param {any[]} notices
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
      const whole = first?.type === "RUN_STARTED";
      if (whole) this.#heldRun.replay();
      if (whole || !this.#heldRun.takenOver)
        events.push({ type: "RUN_STARTED", ...(whole && this.#log._tenant.sent(first)), ...ids });
      events.push(...notices);
    }
    // The index of each chunk in `events`, or -1 if it is not stored now.
    const indexes = chunks.map((chunk) => {
      if (this.#ended || chunk.type === "RUN_STARTED") return -1;
      this.#finished = undefined;
      if (chunk.type === "RUN_FINISHED") {
        this.#turns = { ...withAllUsage(this.#turns, chunk), ...ids };
        this.#finished = this.#turns;
        return -1;
      }
      this.#ended = chunk.type === "RUN_ERROR";
      const event = this.#ended ? withAllUsage(this.#turns, chunk) : chunk;
      events.push(this.#log._tenant.sentEvent(event));
      return events.length - 1;
    });
    const first = await this.#write(events);
    return indexes.map((index) => {
      if (index < 0 || first === undefined) {
        this.#unstored++;
        return `${this.#last}+${this.#heldRun.epoch}.${this.#unstored}`;
      }
      this.#last = first + index;
      return String(this.#last);
    });
  }

  /**
   * Returns the offset of the first event, if it is known.
   * @param {any[]} events
   */
  async #write(events) {
    if (events.length === 0) return undefined;
    const { tail, exact } = await this.#heldRun.append(events.map(serializeEvent));
    if (exact) return tail - events.length;
    this.#last = tail - 1;
    return undefined;
  }

  /** Ends the run. If the last chunk is not a RUN_FINISHED, somebody has stopped the chat. */
  async close() {
    const heldRun = this.#heldRun;
    if (heldRun.over) return;
    try {
      heldRun.signal.throwIfAborted();
      if (this.#finished) await heldRun.append([serializeEvent(this.#finished)]);
      await heldRun.flush();
      if (!this.#finished && !this.#ended) {
        await this.#log.cancel(heldRun.runId, { withinMs: 0 });
        await heldRun.release(0);
      }
    } catch (error) {
      if (hasCode(error, "cancelled")) await heldRun.release(0).catch(() => {});
      else if (!hasCode(error, "fenced", "run_ended", "released")) throw error;
    } finally {
      dropHeldRun(heldRun);
    }
  }
}

// Implements the `durability` of TanStack AI's persistence. TanStack's transports append the chunks (events) of a chat
// to a log, and read them back after a reconnect. Here that log is a run.
//
// TanStack wants an offset for every chunk. A chunk that is not stored gets the last real offset with a unique suffix,
// such as `17+1.2`. Reading ignores the suffix.
import { RunlogError, hasCode } from "../errors.js";
import { isStepRecord } from "../events.js";
import { pause } from "../platform/timers.js";
import { findWriter, isNotice, openWriter } from "./stream-writer.js";
/** @import { Client } from "../types.js" */

/** How long a reader waits for a run that has not begun. */
const beginsWithinMs = 5000;

/**
 * The log of one run, as TanStack's transports use it.
 * @param {Client} log
 * @param {string | Request} run
 * @param {{ attach?: boolean, offset?: string }} options `attach` is for a host that takes the run over (see
 *   `snapshot`). `offset` is where a reader resumes
 * @returns {ReturnType<import("../../tanstack.js").RunlogPersistence["durability"]>}
 */
export function streamDurability(log, run, { attach = false, offset }) {
  const { runId, from } = typeof run === "string" ? { runId: run, from: offset ?? null } : positionOf(run, offset);
  /**
   * The notices (CUSTOM and RAW chunks) that came before the run could be opened. They are written after RUN_STARTED.
   * @type {any[]}
   */
  let notices = [];
  /** @type {import("./stream-writer.js").StreamWriter | undefined} */
  let writer;

  return {
    resumeFrom: () => from,

    async append(chunks) {
      if (!writer && chunks.every(isNotice)) {
        // Opening the run needs its thread id, which only later chunks have.
        notices.push(...chunks);
        // Nothing is stored yet, so the last real offset is -1. The suffix is the position among the notices.
        return chunks.map((_, i) => `-1+${notices.length - chunks.length + i}`);
      }
      writer ??= await openWriter(log, runId, chunks.find(({ threadId }) => threadId)?.threadId);
      const earlyNotices = notices;
      notices = [];
      return writer.append(chunks, earlyNotices);
    },

    async close() {
      await (writer ?? findWriter(log, runId))?.close();
    },

    read: (after, signal) => readChunks(log, runId, after, signal),

    /**
     * Returns the stored chunks, so that TanStack does not append them again on a new host. With `attach`, it returns
     * none: TanStack then appends the whole run, and the writer skips the chunks that the log has already.
     */
    async snapshot() {
      const chunks = [];
      if (attach) return [];
      try {
        for await (const { offset, event } of log.tail(runId, { live: false }))
          if (!isStepRecord(event)) chunks.push({ offset: String(offset), chunk: event });
      } catch (error) {
        if (!hasCode(error, "run_not_found")) throw error;
      }
      return chunks;
    },
  };
}

/**
 * Returns the run and the offset that a request names in a header or in its query. A request without a run id starts a
 * new run.
 * @param {Request} request
 * @param {string | undefined} offset the option, which wins over the request
 */
function positionOf(request, offset) {
  const query = new URL(request.url).searchParams;
  return {
    runId: request.headers.get("X-Run-Id") || query.get("runId") || crypto.randomUUID(),
    from: offset ?? (request.headers.get("Last-Event-ID") || query.get("offset")),
  };
}

/**
 * Yields the chunks of a run until it ends.
 * @param {Client} log
 * @param {string} runId
 * @param {string} after the offset of the last chunk to skip. "now" skips all stored chunks
 * @param {AbortSignal} [signal]
 */
async function* readChunks(log, runId, after, signal) {
  const start = Date.now();
  const last = after === "now" ? ((await log.run(runId))?.tail ?? 0) - 1 : Number(after.split("+")[0]);
  if (!Number.isSafeInteger(last)) throw new RunlogError("bad_request", `${after} is not an offset of this log`);
  for (;;) {
    try {
      for await (const { offset, event } of log.tail(runId, { after: last, signal }))
        if (!isStepRecord(event)) yield { offset: String(offset), chunk: event };
      return;
    } catch (error) {
      if (signal?.aborted) return;
      // A reader can come before the writer has created the run, so it tries again for a while.
      if (!hasCode(error, "run_not_found") || Date.now() > start + beginsWithinMs) throw error;
      await pause(100, signal);
    }
  }
}

// A chat must load its thread again whenever a run is queued, starts or ends. This file follows the events of the
// thread, and reports these moments.
import { hasCode } from "../../errors.js";
import { conversationCacheOf } from "../../cluster/conversation-cache.js";
import { readThread } from "../../cluster/thread-and-branch-reads.js";
import { follow } from "../../cluster/tail.js";

/**
 * Calls `refresh` at each change of the thread's runs or queue, until the signal aborts.
 * @param {{ nodes: import("../../types.js").Nodes, threadId: string }} conversation
 * @param {string} after the cursor to begin at
 * @param {{ signal: AbortSignal }} readOptions
 * @param {() => Promise<unknown>} refresh
 */
export async function followChanges({ nodes, threadId }, after, readOptions, refresh) {
  const { query } = conversationCacheOf(nodes); // leaves out attachments: only event types matter here
  for (;;) {
    try {
      for await (const { event } of follow(nodes, threadId, { after, signal: readOptions.signal, query })) {
        if (changesRunsOrQueue(event)) void refresh();
      }
      return;
    } catch (error) {
      if (!hasCode(error, "offset_out_of_range", "thread_purged")) throw error;
      // A restore or retention has removed the position of the cursor.
      after = (await readThread(nodes, threadId, readOptions)).cursor;
      await refresh();
    }
  }
}

/** @param {any} event */
const changesRunsOrQueue = (event) =>
  event.type.startsWith("RUN_") || (event.type === "CUSTOM" && event.name === "runlog.queued");

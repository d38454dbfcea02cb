// Implements the store `messages` of TanStack AI's persistence, which saves and loads all messages of a thread.
// message-saves.js has the stored format.
//
// TanStack does not save the unfinished reply of a run that was stopped or lost. `loadThread` adds it from the run's
// log, until a save supersedes it. That save and all later ones name the run in their field `replaces`.
import { MessageSaves, planSave, textsOf } from "./message-saves.js";
import { mergeUnsavedMessages } from "./unsaved-reply-merge.js";
import { newestUnqueuedRun, unsavedMessages } from "./unsaved-reply-recovery.js";
/** @import { Client, RunInfo } from "../types.js" */

/**
 * Returns the store.
 * @param {Client} log
 * @param {string} prefix
 */
export function messageStore(log, prefix) {
  const threads = new MessageSaves(log._nodes, prefix);
  return {
    /** @type {(threadId: string) => Promise<any[]>} */
    async loadThread(threadId) {
      const [{ messages, replaces }, run] = await Promise.all([
        threads.load(threadId),
        newestUnqueuedRun(log, threadId),
      ]);
      return run && run.runId !== replaces ? mergeUnsavedMessages(messages, await unsavedMessages(log, run)) : messages;
    },

    /** @type {(threadId: string, messages: any[]) => Promise<void>} */
    async saveThread(threadId, messages) {
      const texts = textsOf(messages);
      // If another process has saved meanwhile, the append fails, and the loop compares again.
      for (;;) {
        const [previous, run] = await Promise.all([threads.lastSaved(threadId), newestUnqueuedRun(log, threadId)]);
        const replaces = run && isReplaced(run, texts.length, previous.texts.length) ? run.runId : previous.replaces;
        const save = planSave(previous, texts, replaces);
        if (!save) return;
        if (await previous.saves.addJson(save.json, previous.next)) {
          threads.cache(threadId, save.saved);
          return;
        }
      }
    },
  };
}

/**
 * Reports whether a save supersedes the messages in a run's log, so that `loadThread` must no longer add them. It does
 * in three cases:
 *   - The run has ended as cancelled or lost.
 *   - The user has cleared the thread.
 *   - A cancel is pending, and the user has removed messages. A save that removes none can come from the host that
 *     is being stopped, and may lack the unfinished reply.
 * @param {RunInfo} run
 * @param {number} count how many messages are saved
 * @param {number} before how many there were
 */
function isReplaced({ status, cancelRequested }, count, before) {
  return status === "lost" || status === "cancelled" || count === 0 || (cancelRequested === true && count < before);
}

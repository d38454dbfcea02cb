// `useChat` gives the chat transport its whole list of messages with each request. This file finds what is new or
// edited in that list, and creates the run for it. Edits are the differences from the chat's baseline, which records
// the messages that the chat was last given (edit-baseline.js).
//
// A chat is *watched* if the app has called `watch`, which loads the thread's history into it and keeps it up to date.
import { wasDeleted } from "../../cluster/deleted-thread-check.js";
import { RunlogError, hasCode } from "../../errors.js";
import { send } from "../requests/chat-request-to-run.js";
import { addsHistoryTo, compareWithLog, dropInitial } from "../requests/frontend-edits.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { ChatRequestQueue } from "./chat-request-queue.js" */
/** @import { FrontendEdits } from "../requests/frontend-edits.js" */
/** @import { EditBaseline } from "./edit-baseline.js" */

/** Sends the messages of one conversation, in their order. */
export class MessageSender {
  #log;
  #queue;
  /** Whether a message has created a run. */
  #hasSent = false;
  /**
   * Resolves when the last message is sent. The next one waits for it, so runs are created in the order of messages.
   * @type {Promise<unknown>}
   */
  #sending = Promise.resolve();
  /**
   * The user messages that are on their way to the log. A watched chat shows them behind its history meanwhile.
   * @type {Set<any>}
   */
  unsent = new Set();
  /**
   * The ids of user messages that have failed a request. They stay in the chat, and would fail each later request, too.
   * So requests leave them out, unless the user sends one again.
   * @type {Set<string>}
   */
  #rejectedIds = new Set();

  /**
   * @param {Client} log
   * @param {ChatRequestQueue} queue
   */
  constructor(log, queue) {
    this.#log = log;
    this.#queue = queue;
  }

  /**
   * Creates the run for the last message. It also returns the baseline of the chat that has sent the messages.
   * @param {any[]} messages
   * @param {any} request the other fields of the SDK's request
   * @param {EditBaseline[]} baselines of all chats that show the conversation
   */
  send(messages, request, baselines) {
    const last = messages.at(-1);
    const { baseline, edits } = closestBaseline(baselines, messages);
    this.#rejectedIds.delete(last?.id);
    for (const id of this.#rejectedIds) edits.added.delete(id);
    const edit = this.#editFunction(edits);

    // Assume that the request succeeds: its messages become the baseline. `undo` takes that back.
    const undo = baseline.reset(messages);
    const userMessages = messages.filter(({ id, role }) => role === "user" && edits.added.has(id));
    for (const userMessage of userMessages) this.unsent.add(userMessage);

    const pendingReply = this.#createRun({ ...request, messages, edit })
      .then(
        (reply) => {
          // Without a run, the log has not got the edits, so the next request must find them again.
          if (reply.runId) this.#hasSent = true;
          else undo();
          return reply;
        },
        (error) => {
          for (const { id } of suspectMessages(userMessages, error)) this.#rejectedIds.add(id);
          // A rejected user message stays in the chat. If it was an edit, the chat has dropped the messages after it.
          // With its id, `undo` cuts the baseline there, so the next request does not remove those from the log.
          undo(last?.role === "user" ? last.id : undefined);
          throw error;
        },
      )
      .finally(() => {
        for (const userMessage of userMessages) this.unsent.delete(userMessage);
      });
    this.#sending = pendingReply.catch(() => {});
    return { pendingReply, baseline };
  }

  /**
   * Creates a run after the previous message is sent, and after a run that the user has stopped has ended. It rejects
   * if the cluster is down for longer than the `waitMs` of `watch`.
   * @param {import("../requests/chat-request-to-run.js").ChatRequest} request
   */
  #createRun(request) {
    const previousWork = Promise.all([this.#sending, this.#queue.stopped]);
    return this.#queue.unlessDown((signal) =>
      previousWork.then(() => send(this.#log, { ...request, signal, loadedHistory: this.#queue.loadedHistory })),
    );
  }

  /**
   * Returns a function that applies the frontend's edits to the messages of the log.
   * @param {FrontendEdits} edits
   */
  #editFunction(edits) {
    const { nodes, watchers } = this.#queue;
    const isWatched = watchers.size > 0;
    const isLoading = [...watchers].some(({ view }) => !view.hasLoaded);
    const last = edits.shown.at(-1);
    // A list that ends with a user message that is neither new nor changed asks for a new reply to that message.
    const regenerates = isUnchangedUserMessage(last, edits);
    return async (/** @type {any[]} */ logged, /** @type {Thread} */ thread) => {
      if (regenerates && !logged.some(({ id }) => id === last?.id) && (await wasDeleted(nodes, thread))) {
        throw new RunlogError("run_deleted", "This message was deleted.");
      }
      // An unwatched chat may have no baseline, so its edits are found by a comparison with the log.
      if (!isWatched) compareWithLog(edits, logged);
      // The chat has not got its history yet, so it has the app's initial messages, such as a greeting. If the thread
      // has begun, these do not count as added.
      if (isLoading && logged.length > 0) dropInitial(edits);
      // The app can have loaded the chat's messages from elsewhere. If the thread was deleted, sending them would bring
      // it back, so they are dropped. A watched chat can have such messages only while it loads. An unwatched one can
      // have them until its first run, and whenever the log is empty.
      const mayBeOld = isWatched ? isLoading : !this.#hasSent || logged.length === 0;
      if (mayBeOld && addsHistoryTo(edits, logged) && (await wasDeleted(nodes, thread))) edits.added.clear();
      return edits.apply(logged);
    };
  }
}

/**
 * Finds the chat that has sent these messages. A request does not name it, and several chats can share a transport. So
 * it is the chat whose baseline differs least from the messages.
 * @param {EditBaseline[]} baselines
 * @param {any[]} messages
 */
const closestBaseline = (baselines, messages) =>
  baselines
    .map((baseline) => ({ baseline, edits: baseline.editsIn(messages) }))
    .sort((a, b) => a.edits.size - b.edits.size)[0];

/**
 * @param {any} message
 * @param {FrontendEdits} edits
 */
const isUnchangedUserMessage = (message, { added, changed }) =>
  message?.role === "user" && message.parts.length > 0 && !added.has(message.id) && !changed.has(message.id);

/**
 * Returns the user messages that can be the reason why their request has failed. A proxy can also reject a large body
 * by closing the connection, or with a response that a browser hides. So after `unreachable`, this returns all
 * messages with files.
 * @param {any[]} userMessages
 * @param {any} error
 */
function suspectMessages(userMessages, error) {
  if (hasCode(error, "unreachable"))
    return userMessages.filter(({ parts }) => parts.some((/** @type {any} */ { type }) => type === "file"));
  // The largest message is the most likely cause.
  if (hasCode(error, "too_large"))
    return userMessages
      .map((userMessage) => ({ ...userMessage, size: JSON.stringify(userMessage).length }))
      .sort((a, b) => b.size - a.size)
      .slice(0, 1);
  // The request was invalid, which is most likely due to its newest message.
  return [400, 422].includes(error?.problem?.status) ? userMessages.slice(-1) : [];
}

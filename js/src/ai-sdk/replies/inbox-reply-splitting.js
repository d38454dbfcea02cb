// While a run works, it can take queued runs from its inbox. Their user messages then become part of that run. This is
// called a take. A chat shows such a run as several replies: each take ends one reply and begins the next one.
import { conversationCacheOf } from "../../cluster/conversation-cache.js";
import { isTaken } from "../../events.js";
import { readRun } from "../../cluster/api-paths.js";
import { replyIdOf, replyOf } from "./reply-identity.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
import { defined } from "../messages/ui-message-parts.js";
/** @import { Branch, Nodes, Thread } from "../../types.js" */
/** @import { Reply } from "./reply-identity.js" */

/**
 * @typedef {Object} Take the point in a run at which it has taken a queued run with a user message
 * @property {string} runId the queued run
 * @property {number} offset
 * @property {any[]} messages UI messages
 * @property {string} [sharesReplyWith] the queued run of the next take, if the agent has said nothing in between
 */

/**
 * If an event is a take that begins a new reply, returns the taken messages as UI messages. Otherwise returns
 * undefined. A take with only assistant messages begins no reply.
 * @param {any} event
 */
export function takenMessagesIn(event) {
  const messages = isTaken(event) ? toUIMessages(event.value.messages ?? []) : [];
  return messages.some(({ role }) => role !== "assistant") ? messages : undefined;
}

/**
 * Returns the reply that begins at a take. Its `from` is the offset of the take in the run.
 * @param {string} runId the run that has taken the message
 * @param {Take} take
 * @returns {Reply}
 */
export const replyAfter = (runId, { offset, messages }) => ({ ...replyOf(runId, messages), from: offset });

/** Finds the takes of a run. It caches those of the last run, so that it reads each event once. */
export class TakeFinder {
  #nodes;
  /**
   * What is known of the last run. `after` is the offset of the last event that was read. `hasOutput` says whether the
   * agent has had output since the last take.
   * @type {{ runId: string, after: number, hasOutput: boolean, takes: Take[] } | undefined}
   */
  #cache;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Returns the takes of the newest run of a thread, oldest first.
   * @param {Thread} thread
   * @param {AbortSignal} [signal]
   */
  async inNewest({ runs: [run], hasNewerRuns }, signal) {
    // A taken run is newer than the run that takes it. So without newer runs, there is no need to read the events.
    return hasNewerRuns && run?.tail > 0 ? this.#takesIn(run.runId, signal) : [];
  }

  /**
   * Returns the run that has taken a queued run, if there is one. There is no `take` if the queued run had no new
   * user message.
   * @param {string} runId
   * @param {AbortSignal} [signal]
   * @returns {Promise<{ takenBy: string, take?: Take } | undefined>}
   */
  async of(runId, signal) {
    const { takenBy } = await readRun(this.#nodes, runId, { signal, patienceMs: Infinity });
    return takenBy && { takenBy, take: (await this.#takesIn(takenBy, signal)).find((take) => take.runId === runId) };
  }

  /**
   * Returns the takes of a run so far. It reads only the events after those in the cache.
   * @param {string} runId
   * @param {AbortSignal} [signal]
   */
  async #takesIn(runId, signal) {
    if (this.#cache?.runId !== runId) this.#cache = { runId, after: -1, hasOutput: false, takes: [] };
    const cache = this.#cache;
    for await (const { offset, event } of conversationCacheOf(this.#nodes).tail(runId, {
      after: cache.after,
      live: false,
      signal,
    })) {
      if (offset <= cache.after) continue; // another call reads at the same time
      cache.after = offset;
      cache.hasOutput ||= isOutput(event);
      const messages = takenMessagesIn(event);
      if (!messages) continue;
      const before = cache.takes.at(-1);
      if (before && !cache.hasOutput) before.sharesReplyWith = event.value.runId;
      cache.hasOutput = false;
      cache.takes.push({ runId: event.value.runId, offset, messages });
    }
    return [...cache.takes];
  }
}

/**
 * Reports whether an event adds a part to the reply.
 * @param {any} event
 */
function isOutput({ type, role }) {
  if (type === "TEXT_MESSAGE_START") return (role ?? "assistant") === "assistant";
  return /^(TOOL_CALL_START|REASONING_|ACTIVITY_)/.test(type);
}

/**
 * Returns a function that detects the events after a take that still belong to the reply before it. A tool call or a
 * text can be in progress when a message is taken, so its end or result comes without its start. The function must get
 * all events after the take, in their order.
 */
export function overlapDetector() {
  /** @type {Set<string>} */
  const begunIds = new Set();
  return (/** @type {any} */ { type, toolCallId, messageId }) => {
    if (type.endsWith("_START")) begunIds.add(toolCallId ?? messageId);
    return /(_END|_RESULT)$/.test(type) && !begunIds.has(toolCallId ?? messageId);
  };
}

/**
 * Returns what a chat shows before and after a reply of a run with takes. The later replies are not in it, because
 * the chat streams them next.
 *
 * For example, a run for the user message u1 has taken u2 and u3, so its messages are u1 a1 u2 a2 u3 a3. For the reply
 * a2, `before` is u1 a1 u2, and `after` is u3. If the run is open, `first` is the take of u2, and the calls of a1 that
 * have no result are shown as open.
 * @param {Reply} reply
 * @param {Branch} branch with all that the run has written
 * @param {Take} [first] the first take, if the run is open. From the reply before it on, calls can still get results
 */
export function splitAt({ messageId }, branch, first) {
  const messages = toUIMessages(branch);
  // The reply may have no message yet. Then it belongs directly after its user message, for which `replyIdOf` gives
  // the reply's id.
  const replyIndex = messages.findIndex(({ id }, i) => id === messageId || replyIdOf(messages[i - 1]) === messageId);
  // From this message on, calls can still get results. It is the reply before the first take.
  const firstOpenIndex = first ? messages.findIndex(({ id }) => id === first.messages[0].id) - 1 : Infinity;
  const idsWithResult = new Set(branch.messages.map(({ toolCallId }) => toolCallId));
  // `toUIMessages` shows a call without a result as failed if a user message follows it. Undo that, because in an open
  // run the result can still come.
  const reopened = (/** @type {any} */ part) =>
    part.state === "output-error" && !idsWithResult.has(part.toolCallId)
      ? defined({ ...part, state: "input-available", errorText: undefined })
      : part;
  return {
    before: (replyIndex < 0 ? messages : messages.slice(0, replyIndex)).map((message, i) =>
      i < firstOpenIndex ? message : { ...message, parts: message.parts.map(reopened) },
    ),
    after: replyIndex < 0 ? [] : messages.slice(replyIndex).filter(({ role }) => role !== "assistant"),
  };
}

// A run can take messages from the queue of its thread. For a chat, each of them ends an answer and begins the next
// one.
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { isTaken } from "../cluster/history.js";
import { readRun } from "../cluster/nodes.js";
import { replyOf } from "./chat-turn.js";
import { answerId, defined, toUIMessages } from "./ui-messages.js";
/** @import { Branch, Nodes, Thread } from "../types.js" */
/** @import { Reply } from "./chat-turn.js" */

/**
 * @typedef {Object} Take the place in a run where it has taken a queued run with a question
 * @property {string} runId the queued run
 * @property {number} offset
 * @property {any[]} messages UI messages
 * @property {string} [answeredWith] the queued run of the next take, if the agent has said nothing in between
 */

/**
 * Returns the UI messages that an event has taken. It returns nothing if the answer in progress goes on.
 * @param {any} event
 */
export function questionsIn(event) {
  const messages = isTaken(event) ? toUIMessages(event.value.messages ?? []) : [];
  return messages.some(({ role }) => role !== "assistant") ? messages : undefined;
}

/**
 * Returns the answer that begins at a take.
 * @param {string} runId the run that answers
 * @param {Take} take
 * @returns {Reply}
 */
export const replyAfter = (runId, { offset, messages }) => ({ ...replyOf(runId, messages), from: offset });

/** Finds the takes of a run. It remembers those of the last run, so that it reads each event once. */
export class Takes {
  #nodes;
  /** What is known of the last run. `hasOutput` says whether the agent has had output since the last take. */
  #known = { runId: "", after: -1, hasOutput: false, takes: /** @type {Take[]} */ ([]) };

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
    return hasNewerRuns && run?.tail > 0 ? this.#in(run.runId, signal) : [];
  }

  /**
   * Returns the run that has taken a queued run, if there is one. There is no `take` if the queued run had no new
   * question.
   * @param {string} runId
   * @param {AbortSignal} [signal]
   * @returns {Promise<{ takenBy: string, take?: Take } | undefined>}
   */
  async of(runId, signal) {
    const { takenBy } = await readRun(this.#nodes, runId, { signal, patienceMs: Infinity });
    return takenBy && { takenBy, take: (await this.#in(takenBy, signal)).find((take) => take.runId === runId) };
  }

  /**
   * @param {string} runId
   * @param {AbortSignal} [signal]
   */
  async #in(runId, signal) {
    if (this.#known.runId !== runId) this.#known = { runId, after: -1, hasOutput: false, takes: [] };
    const known = this.#known;
    for await (const { offset, event } of conversationCacheOf(this.#nodes).tail(runId, {
      after: known.after,
      live: false,
      signal,
    })) {
      if (offset <= known.after) continue; // another call reads at the same time
      known.after = offset;
      known.hasOutput ||= isOutput(event);
      const messages = questionsIn(event);
      if (!messages) continue;
      const before = known.takes.at(-1);
      if (before && !known.hasOutput) before.answeredWith = event.value.runId;
      known.hasOutput = false;
      known.takes.push({ runId: event.value.runId, offset, messages });
    }
    return [...known.takes];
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

/** Notices the events that change an earlier answer: a tool or a text can be in progress when a message is taken. */
export class Overlap {
  /** @type {Set<string>} */
  #begun = new Set();

  /** @param {any} event the next one after a take */
  changesEarlier({ type, toolCallId, messageId }) {
    if (type.endsWith("_START")) this.#begun.add(toolCallId ?? messageId);
    return /(_END|_RESULT)$/.test(type) && !this.#begun.has(toolCallId ?? messageId);
  }
}

/**
 * Returns what a chat shows before and after an answer of a run with takes. The later answers are not in it, because
 * the chat streams them next.
 * @param {Reply} reply
 * @param {Branch} branch with all that the run has written
 * @param {Take} [first] the first take, if the run is open. Its calls in earlier answers can still get their results
 */
export function splitAt({ messageId }, branch, first) {
  const messages = toUIMessages(branch);
  const at = messages.findIndex(({ id }, i) => id === messageId || answerId(messages[i - 1]) === messageId);
  const start = first ? messages.findIndex(({ id }) => id === first.messages[0].id) - 1 : Infinity;
  const answered = new Set(branch.messages.map(({ toolCallId }) => toolCallId));
  const reopened = (/** @type {any} */ part) =>
    part.state === "output-error" && !answered.has(part.toolCallId)
      ? defined({ ...part, state: "input-available", errorText: undefined })
      : part;
  return {
    before: (at < 0 ? messages : messages.slice(0, at)).map((message, i) =>
      i < start ? message : { ...message, parts: message.parts.map(reopened) },
    ),
    after: at < 0 ? [] : messages.slice(at).filter(({ role }) => role !== "assistant"),
  };
}

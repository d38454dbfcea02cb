import { digest } from "../platform/digest.js";

/**
 * An id inside an event has at most 1,024 bytes. Those of results and questions add something to the id of their call.
 */
const mostBytes = 1000;

/**
 * Returns an id as its event has it. A transcript adds `--2` or `--r5` to an id that was used before.
 * @param {string} id
 */
export const asSent = (id) => id.replace(/(--r?\d+)+$/, "");

/**
 * Returns what the log and the framework get for an id that is too long, or else nothing. LiteLLM puts the thought
 * signature of Gemini into an id, so the call must keep the original for later prompts.
 * @param {unknown} id
 */
export const shortIdOf = (id) =>
  typeof id === "string" && new TextEncoder().encode(id).length > mostBytes
    ? digest(id).then((hash) => `call_${hash}`)
    : undefined;

/**
 * Returns the ids of the calls without a result, also as their events have them. A new call with such an id would
 * replace the earlier one in the transcript.
 * @param {import("../types.js").History["messages"]} messages
 * @param {string[]} [settled] the calls that get their results before the model is asked
 * @returns {string[]}
 */
export function openCallIds(messages, settled = []) {
  const answered = new Set([...messages.map(({ toolCallId }) => toolCallId), ...settled]);
  return messages
    .flatMap(({ toolCalls }) => toolCalls ?? [])
    .flatMap(({ id }) => (answered.has(id) ? [] : [id, asSent(id)]));
}

/**
 * Returns two functions that give the calls and the results of one prompt their ids, in the order of the prompt.
 * Some providers use an id again. The transcript then adds something to it, but the framework of the same run does not.
 * So the ids must depend on nothing but the prompt so far, or a later prompt would not begin with the earlier one.
 */
export function numberedCalls() {
  /** @type {Map<string, number>} */
  const uses = new Map();
  /** @type {Map<string, string>} */
  const newest = new Map();
  /**
   * One answer can have an id twice.
   * @type {Set<string>}
   */
  const unanswered = new Set();
  return {
    /**
     * @param {string} id
     * @param {unknown} [original] if `id` begins with a short one
     */
    ofCall(id, original) {
      if (unanswered.has(id)) return newest.get(id);
      unanswered.add(id);
      const sent = asSent(id);
      const use = (uses.get(sent) ?? 0) + 1;
      const numbered = use > 1 ? `${sent}--${use}` : sent;
      uses.set(sent, use);
      newest.set(id, typeof original === "string" ? numbered.replace(/^call_\w{32}/, () => original) : numbered);
      return newest.get(id);
    },
    /** @param {string} id */
    ofResult(id) {
      unanswered.delete(id);
      return newest.get(id) ?? id;
    },
  };
}

/**
 * Returns the one of these ids that names the same call. Events have the ids that the model has sent, but a
 * transcript makes them unique.
 * @param {string[]} ids the oldest first
 * @param {string} id
 */
export const findCall = (ids, id) => (ids.includes(id) ? id : ids.findLast((other) => asSent(other) === asSent(id)));

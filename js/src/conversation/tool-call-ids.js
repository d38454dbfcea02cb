// The ids of tool calls. Models can reuse an id, or send one that is too long for an event. A transcript makes reused
// ids unique with a suffix, so the same call can have two ids.
import { digest } from "../platform/digest.js";

/**
 * An id inside an event has at most 1,024 bytes. The ids of results and interrupts add something to the id of their
 * call.
 */
const maxIdBytes = 1000;

/**
 * Returns an id as the model has sent it. A transcript adds a suffix such as `--2` or `--r5` to an id that was used
 * before.
 * @param {string} id
 */
export const withoutReuseSuffix = (id) => id.replace(/(--r?\d+)+$/, "");

/**
 * Returns a promise of a short id for an id that is too long for the log, or else undefined. The caller must keep the
 * original for later prompts, because it can carry data: LiteLLM puts Gemini's thought signature into it.
 * @param {unknown} id
 */
export const shortIdOf = (id) =>
  typeof id === "string" && new TextEncoder().encode(id).length > maxIdBytes
    ? digest(id).then((hash) => `call_${hash}`)
    : undefined;

/**
 * Returns the ids of the calls without a result, each with and without the suffix of the transcript. A new call with
 * such an id would replace the earlier one in the transcript.
 * @param {import("../types.js").History["messages"]} messages
 * @param {string[]} [settled] the calls that get their results before the model is called
 * @returns {string[]}
 */
export function openCallIds(messages, settled = []) {
  const withResult = new Set([...messages.map(({ toolCallId }) => toolCallId), ...settled]);
  return messages
    .flatMap(({ toolCalls }) => toolCalls ?? [])
    .flatMap(({ id }) => (withResult.has(id) ? [] : [id, withoutReuseSuffix(id)]));
}

/**
 * Returns two functions that give the tool calls and the results of one prompt unique ids. Call them in prompt order.
 *
 * If a provider reuses an id, the call has a suffix in the transcript, but not in the framework's memory during the run
 * that made it. The same call would then have different ids in two prompts, and the later prompt would not begin with
 * the earlier one. So the suffixes are removed, and repeated ids are numbered anew: `a`, `a--2`, `a--3`.
 */
export function numberedCalls() {
  /**
   * How often each id has occurred, without its suffix.
   * @type {Map<string, number>}
   */
  const uses = new Map();
  /**
   * For each id, the id that its newest call has in the prompt.
   * @type {Map<string, string>}
   */
  const newest = new Map();
  /**
   * The calls that have no result yet. One reply can have an id twice, and both then get the same number.
   * @type {Set<string>}
   */
  const withoutResult = new Set();
  return {
    /**
     * @param {string} id
     * @param {unknown} [original] the long id, if `id` begins with the short one that `shortIdOf` has made for it
     */
    ofCall(id, original) {
      if (withoutResult.has(id)) return newest.get(id);
      withoutResult.add(id);
      const sent = withoutReuseSuffix(id);
      const use = (uses.get(sent) ?? 0) + 1;
      const numbered = use > 1 ? `${sent}--${use}` : sent;
      uses.set(sent, use);
      // A short id is `call_` and a hash of 32 characters. Put the long id back, and keep the number after it.
      newest.set(id, typeof original === "string" ? numbered.replace(/^call_\w{32}/, () => original) : numbered);
      return newest.get(id);
    },
    /** @param {string} id */
    ofResult(id) {
      withoutResult.delete(id);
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
export const findCall = (ids, id) =>
  ids.includes(id) ? id : ids.findLast((other) => withoutReuseSuffix(other) === withoutReuseSuffix(id));

// The ids of tool calls between a provider and TanStack AI. The log needs ids that are present, short and unique, and
// some providers send others. This file replaces those in a reply, and maps them back in later prompts.
import { withoutReuseSuffix, numberedCalls, shortIdOf } from "../conversation/tool-call-ids.js";

/** The field of a call's metadata with the provider's id, if that is too long for the log. */
const originalIdField = "runlog.callId";

/**
 * Returns a function that corrects the tool call ids in the chunks of one reply. It replaces ids that are missing, too
 * long or taken. The ids of tools that the provider has run count as taken: such a call never gets a result, so a new
 * call with its id would replace it in the transcript.
 * @param {Set<string>} takenIds the ids of earlier calls that a new call must not get
 * @param {any[]} messages the prompt
 * @param {string} suffix makes the new ids unique
 */
export function callIdCorrector(takenIds, messages, suffix) {
  const providerCalls = messages
    .flatMap(({ toolCalls }) => toolCalls ?? [])
    .filter(({ metadata }) => metadata?.providerExecuted);
  // The transcript adds a suffix such as `--2` to a reused id. Both forms are taken.
  const taken = new Set([...takenIds, ...providerCalls.flatMap(({ id }) => [id, withoutReuseSuffix(id)])]);
  const started = new Set();
  const nameCall = callNamer(suffix);
  return async (/** @type {any} */ chunk) => {
    // A chunk with the signature of a tool call has the call's id in `entityId`.
    const idField = chunk.subtype === "tool-call" ? "entityId" : "toolCallId";
    const sent = chunk[idField];
    const isStart = chunk.type === "TOOL_CALL_START";
    if (!sent) return nameCall(chunk);
    const short = await shortIdOf(sent);
    const id = short ?? sent;
    if (isStart) started.add(id);
    const isReused = taken.has(id) && started.has(id); // otherwise the chunk is about the earlier call itself
    const corrected = { ...chunk, [idField]: isReused ? `${id}-${suffix}` : id };
    if (short && isStart) corrected.metadata = { ...chunk.metadata, [originalIdField]: sent };
    return corrected;
  };
}

/**
 * Returns a function that gives an id to the chunks of tool calls that lack one. Such a chunk continues the call that
 * was started last.
 * @param {string} suffix
 */
function callNamer(suffix) {
  let callCount = 0;
  return (/** @type {any} */ chunk) => {
    if (!/^TOOL_CALL_(START|ARGS|END)$/.test(chunk.type)) return chunk;
    if (chunk.type === "TOOL_CALL_START") callCount++;
    return { ...chunk, toolCallId: `call-${suffix}-${callCount}` };
  };
}

/**
 * Returns a prompt with the tool call ids that the provider gets: long ids are restored, and repeated ids are numbered.
 * @param {any[]} messages
 */
export function withNumberedCalls(messages) {
  const { ofCall, ofResult } = numberedCalls();
  return messages.map((message) => {
    if (!message.toolCalls)
      return message.toolCallId ? { ...message, toolCallId: ofResult(message.toolCallId) } : message;
    const toolCalls = message.toolCalls.map((/** @type {any} */ call) => {
      const { [originalIdField]: originalId, ...others } = call.metadata ?? {};
      return {
        ...call,
        id: ofCall(call.id, originalId),
        ...(originalId && { metadata: Object.keys(others).length > 0 ? others : undefined }),
      };
    });
    // `blockOrder` lists the texts and tool calls of a message in their order, so it needs the new ids, too.
    const ids = new Map(
      message.toolCalls.map((/** @type {any} */ { id }, /** @type {number} */ i) => [id, toolCalls[i].id]),
    );
    const blockOrder = message.blockOrder?.map((/** @type {any} */ block) =>
      ids.has(block?.id) ? { ...block, id: ids.get(block.id) } : block,
    );
    return { ...message, toolCalls, ...(blockOrder && { blockOrder }) };
  });
}

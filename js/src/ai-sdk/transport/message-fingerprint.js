// To find out whether a frontend has edited a UI message, the chat transport compares fingerprints. A fingerprint has
// only what a model reads of a message: its role, texts, files and tool calls. Changes of anything else are no edits.
import { withoutReuseSuffix } from "../../conversation/tool-call-ids.js";
import { startOfLastStep } from "../messages/ui-message-parts.js";

/** @typedef {{ id: string, role: string, parts: any[] }} Message */

/**
 * @typedef {Object} Fingerprint
 * @property {string} content the role, the texts and the files, as JSON
 * @property {Array<{ id: string, input?: string, output?: string }>} calls inputs and outputs are JSON
 */

/**
 * Returns the fingerprint of a message. Empty texts and other kinds of parts are ignored.
 * @param {Message} message
 * @returns {Fingerprint}
 */
export const fingerprintOf = ({ role, parts }) => ({
  content: JSON.stringify([
    role,
    ...parts.flatMap(({ type, text, url }) => {
      if (type === "text") return text || [];
      return (type === "file" && url) || [];
    }),
  ]),
  calls: parts
    .filter(({ toolCallId }) => toolCallId !== undefined)
    .map(({ toolCallId, input, output }) => ({
      // Without the suffix, such as `--2`, that a transcript adds to a reused id.
      id: withoutReuseSuffix(toolCallId),
      input: JSON.stringify(input),
      output: JSON.stringify(output),
    })),
});

/**
 * Reports whether the frontend has edited a message since it got it. An approval or the first output of
 * a tool call does not count as an edit.
 * @param {Fingerprint} original
 * @param {Fingerprint} current
 * @param {string[]} [resolvedCallIds] the ids of calls whose output cannot be edited
 */
export function differs(original, current, resolvedCallIds = []) {
  // An input or output that the original lacks matches any value.
  const isKept = (/** @type {Fingerprint["calls"][number]} */ { id, input, output }) =>
    current.calls.some(
      (call) =>
        call.id === id &&
        (input ?? call.input) === call.input &&
        ((output ?? call.output) === call.output || resolvedCallIds.map(withoutReuseSuffix).includes(id)),
    );
  return original.content !== current.content || !original.calls.every(isKept);
}

/**
 * Applies a chunk to the parts of a reply, as the SDK does, but only to the fields that a fingerprint needs. A step is
 * one model call here. `reset-step` discards the parts of the last one.
 * @param {any[]} parts
 * @param {any} chunk
 */
export function addChunk(parts, chunk) {
  const { type, id, toolCallId } = chunk;
  const isSameCall = (/** @type {any} */ part) => part.toolCallId === toolCallId;
  if (type === "start-step") parts.push({ type: "step-start" });
  if (type === "reset-step") parts.length = startOfLastStep(parts);
  if (type === "text-start") parts.push({ type: "text", id, text: "" });
  if (type === "text-delta") parts.findLast((part) => part.type === "text" && part.id === id).text += chunk.delta;
  if (type === "file") parts.push(chunk);
  if (type === "tool-input-available") {
    // If the last model call has this call already, the chunk repairs its input.
    const repaired = parts.slice(startOfLastStep(parts)).find(isSameCall);
    if (repaired) repaired.input = chunk.input;
    else parts.push({ toolCallId, input: chunk.input });
  }
  if (type === "tool-input-delta") {
    // runlog sends this chunk with a whole input, for example when an approver has edited the call.
    const edited = parts.findLast(isSameCall);
    if (edited) edited.input = JSON.parse(chunk.inputTextDelta);
  }
  if (type === "tool-output-available") Object.assign(parts.findLast(isSameCall) ?? {}, { output: chunk.output });
}

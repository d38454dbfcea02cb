// An agent that says the same each time it runs.

/**
 * Yields a run with texts, a tool call and reasoning. `cut` is the length of the deltas: a second execution may
 * divide a text differently.
 * @param {{ runId: string, cut?: number, words?: number }} options
 */
export function* turns({ runId, cut = 7, words = 12 }) {
  yield { type: "RUN_STARTED" };
  yield* message("REASONING", `${runId}-thought`, "First I look it up. ".repeat(3), cut);
  yield* message("TEXT", `${runId}-opening`, "Let me see … 🚀 ", cut);
  const toolCallId = `${runId}-call`;
  yield { type: "TOOL_CALL_START", toolCallId, toolCallName: "lookup", parentMessageId: `${runId}-opening` };
  for (const delta of pieces('{"thing":"Zürich"}', cut)) yield { type: "TOOL_CALL_ARGS", toolCallId, delta };
  yield { type: "TOOL_CALL_END", toolCallId };
  yield { type: "RUN_FINISHED" };
  yield { type: "CUSTOM", name: "progress", value: { percent: 50 } };
  yield { type: "TOOL_CALL_RESULT", messageId: `${toolCallId}-result`, toolCallId, content: "42", role: "tool" };
  yield { type: "RUN_STARTED" };
  yield* message("TEXT", `${runId}-answer`, Array.from({ length: words }, (_, i) => `word ${i} `).join(""), cut);
  yield { type: "RUN_FINISHED", result: { ok: true } };
}

/**
 * @param {string} kind
 * @param {string} messageId
 * @param {string} text
 * @param {number} cut
 */
function* message(kind, messageId, text, cut) {
  yield { type: `${kind}_MESSAGE_START`, messageId, role: kind === "TEXT" ? "assistant" : "reasoning" };
  for (const delta of pieces(text, cut)) yield { type: `${kind}_MESSAGE_CONTENT`, messageId, delta };
  yield { type: `${kind}_MESSAGE_END`, messageId };
}

/**
 * @param {string} text
 * @param {number} cut
 */
const pieces = (text, cut) =>
  Array.from({ length: Math.ceil(text.length / cut) }, (_, i) => text.slice(i * cut, (i + 1) * cut));

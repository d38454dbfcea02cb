// Some adapters of TanStack AI report a reply that has reached the limit of tokens as a RUN_ERROR, and likewise a
// refusal. A failed reply is withdrawn, so the user would lose the text. This file gives such a reply the RUN_FINISHED
// that other adapters send.

/** The finish reason for the code of each such RUN_ERROR. */
const finishReasons = new Map([
  ["max_tokens", "length"],
  ["refusal", "content_filter"],
]);

/**
 * @param {AsyncIterable<any>} chunks of an adapter
 * @param {{ runId?: string, threadId?: string }} options of its call
 */
export async function* withEarlyEndings(chunks, { runId, threadId }) {
  /** @type {any} */
  let end;
  for await (const chunk of chunks) {
    const code = chunk.type === "RUN_ERROR" ? (chunk.code ?? chunk.error?.code) : undefined;
    const finishReason = finishReasons.get(code);
    if (finishReason) {
      const { model, usage, metadata } = chunk;
      end = { type: "RUN_FINISHED", runId, threadId, model, usage, metadata, finishReason };
      if (code === "refusal") yield* textChunks(chunk.message ?? chunk.error.message);
    } else if (end && chunk.type === "RUN_FINISHED") {
      end = { ...chunk, finishReason: end.finishReason }; // Gemini's adapter goes on, and has the tokens here
    } else {
      yield chunk;
    }
  }
  if (end) yield end;
}

/** @param {string} delta */
function textChunks(delta) {
  const messageId = "refusal"; // the recorder makes it unique
  return [
    { type: "TEXT_MESSAGE_START", messageId, role: "assistant" },
    { type: "TEXT_MESSAGE_CONTENT", messageId, delta },
    { type: "TEXT_MESSAGE_END", messageId },
  ];
}

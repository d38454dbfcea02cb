// What steps store, in the form that TanStack AI reads.
import { isTaken } from "../history.js";
import { forModel } from "../instructions.js";
import { runPath } from "../nodes.js";
import { isWithdrawal } from "../steps/events.js";

/**
 * tailChunks yields the events of a run. tanstack.d.ts describes it.
 * @param {import("../client.js").Client} log
 * @param {string} runId
 * @param {{ signal?: AbortSignal }} [options]
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* tailChunks(log, runId, { signal } = {}) {
  for await (const { offset, event } of /** @type {AsyncIterable<any>} */ (log.tail(runId, { signal }))) {
    yield event.type === "TOOL_CALL_RESULT" ? resultOf(event) : event;
    if (!isWithdrawal(event) && !isTaken(event)) continue;
    const path = runPath(log._tenant.inCluster(runId), `/transcript?scope=branch&at=${offset + 1}&minOffset=${offset + 1}`);
    yield { type: "MESSAGES_SNAPSHOT", messages: toChatMessages((await log._nodes.json(path, { signal })).messages, { allowUntrustedInstructions: true }) };
  }
}

/**
 * @param {Array<Record<string, any>>} messages
 * @param {{ allowUntrustedInstructions?: boolean }} [options]
 */
export function toChatMessages(messages, { allowUntrustedInstructions } = {}) {
  return forModel(messages, allowUntrustedInstructions).map((message) => {
    if (message.role !== "tool") return message;
    const result = resultOf(message);
    return result.metadata?.tanstack?.state === "output-error" ? { ...result, error: errorOf(result.content) } : result;
  });
}

/**
 * resultOf returns a tool's result, as an event or a message. A step stores the text of an error, and TanStack an object.
 * @param {Record<string, any>} result
 */
function resultOf(result) {
  const { content, metadata } = result;
  if (!metadata?.failed || metadata.tanstack?.state) return result;
  return { ...result, content: JSON.stringify({ error: content }), metadata: { ...metadata, tanstack: { state: "output-error" } } };
}

/** @param {string} content */
function errorOf(content) {
  try {
    const { error } = JSON.parse(content);
    return typeof error === "string" ? error : content;
  } catch {
    return content;
  }
}

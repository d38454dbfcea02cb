// A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too.
import { hasCode } from "./error.js";
import { runPath } from "./nodes.js";

/** @typedef {Record<string, any>} Json */

/** What the model gets in the place of an attachment. */
export const leftOut = { type: "text", text: "[left out: an attachment that could not be read]" };

/** The statuses that blame the content of a request. After another failure or a cancel, the model must still get the attachment. */
const rejections = [400, 404, 413, 415, 422];

/** So many last events of a failed run include the failures of its model call and of its agent. */
const lastEvents = 8;

/** attachmentsOf returns those of a user's message. @param {Json} message @returns {Json[]} */
export const attachmentsOf = ({ role, content }) => (role === "user" && Array.isArray(content) ? content.filter((part) => part?.type !== "text") : []);

/**
 * readRejected returns the earlier messages with attachments that a provider has rejected, and that no model has answered.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("./hold.js").Hold} hold
 * @param {Json[]} messages up to the question of the run
 * @returns {Promise<Set<Json>>}
 */
export async function readRejected(nodes, { threadId, signal }, messages) {
  /** For each message of the user that another one follows: the attachments that were new to the model if a run ended its prompt there. @type {Map<string, Json[]>} */
  const unanswered = new Map();
  const turns = messages.filter(({ role }) => role === "user" || role === "assistant");
  for (const [at, message] of turns.entries()) {
    if (message.role !== "user" || turns[at + 1]?.role !== "user") continue;
    const all = [...(unanswered.get(turns[at - 1]?.id) ?? []), ...(attachmentsOf(message).length > 0 ? [message] : [])];
    if (all.length > 0) unanswered.set(message.id, all);
  }
  const rejected = new Set(), read = (/** @type {string} */ path) => nodes.json(`${path}&consistency=linearizable`, { signal, patienceMs: Infinity })
    .catch((error) => (hasCode(error, "forbidden", "run_not_found", "run_deleted") ? {} : Promise.reject(error)));
  if (unanswered.size === 0) return rejected;

  for (const { runId, tail } of (await read(`/v1/runs?threadId=${encodeURIComponent(threadId)}&status=failed`)).runs ?? []) {
    const { records = [] } = await read(runPath(runId, `/records?from=${Math.max(tail - lastEvents, 0)}`));
    if (!records.some((/** @type {Json} */ { event }) => [event.event?.cause, event.event?.failure].some(isRejection))) continue;
    const { messages: [question] = [] } = await read(runPath(runId, "/transcript?scope=branch&at=1&messages=1"));
    for (const message of unanswered.get(question?.id) ?? []) rejected.add(message);
  }
  return rejected;
}

/** The errors of the AI SDK have a `statusCode`. @param {Json | undefined} cause */
const isRejection = (cause) => rejections.includes(cause?.status ?? cause?.members?.statusCode);

/**
 * withNotes returns a conversation in which some messages have notes in the place of their attachments.
 * @template {Json} M
 * @param {M[]} messages
 * @param {Set<Json>} rejected
 */
export const withNotes = (messages, rejected) => messages.map((message) =>
  (rejected.has(message) ? { ...message, content: message.content.map((/** @type {Json} */ part) => (part?.type === "text" ? part : leftOut)) } : message));

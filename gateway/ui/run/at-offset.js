// Loads a "moment": the state of a run after its first N events. The node computes it, so the web UI shows what the API
// returns. Only text deltas are applied in the browser.
import { get, runPath } from "../api/request.js";

/** @import { Call, Message, Record, Run } from "../types.d.ts" */

/**
 * @typedef {object} Moment
 * @property {number} offset the number of events in it
 * @property {Run} run
 * @property {Message[]} messages the newest ones
 * @property {number} omitted how many older messages there are
 * @property {Call[]} tools
 */

/**
 * @param {string} id
 * @param {number} offset
 * @param {number} maxMessages the number of messages
 * @returns {Promise<Moment>}
 */
export async function momentAt(id, offset, maxMessages) {
  const path = runPath(id);
  const at = `at=${offset}`;
  const [run, transcript, history] = await Promise.all([
    get(`${path}?${at}`),
    get(`${path}/transcript?${at}&messages=${maxMessages}`),
    get(`${path}/tools?${at}&brief=true`),
  ]);
  return { offset, run, messages: transcript.messages, omitted: transcript.messagesOmitted, tools: history.toolCalls };
}

/**
 * Events that change neither messages nor tool calls. The CUSTOM event "runlog.taken" is an exception: it adds the
 * queued messages that the agent has taken.
 */
const typesOutsideTranscript = new Set([
  "STATE_SNAPSHOT",
  "STATE_DELTA",
  "STEP_STARTED",
  "STEP_FINISHED",
  "CUSTOM",
  "RAW",
]);

/**
 * Adds the next event to a moment, if the event only continues a text or does not touch the transcript. For all other
 * events it returns false, and the web UI loads the new moment from the node. So the rules of AG-UI have one
 * implementation, in the node.
 * @param {Moment} moment
 * @param {Record} record
 */
export function addText(moment, { offset, time, event }) {
  if (!typesOutsideTranscript.has(event.type) || event.name === "runlog.taken") {
    const isTextDelta = event.type === "TEXT_MESSAGE_CONTENT" || event.type === "REASONING_MESSAGE_CONTENT";
    if (!isTextDelta || typeof event.delta !== "string") return false;
    const message = uniqueOpenMessage(moment, String(event.messageId));
    if (!message) return false;
    message.content = (message.content ?? "") + event.delta;
  }
  moment.offset = offset + 1;
  moment.run.tail = moment.offset;
  moment.run.updatedAt = time;
  return true;
}

/**
 * Returns the open message that a producer's id means. If a run uses an id again, the transcript adds a number to it,
 * as in "id--2". Then only the node can tell the messages apart.
 * @param {Moment} moment
 * @param {string} id
 */
function uniqueOpenMessage(moment, id) {
  if (!moment.run.open?.messages.includes(id)) return undefined;
  const found = moment.messages.filter((m) => m.id === id || m.id?.startsWith(id + "--"));
  if (found.length !== 1 || found[0].id !== id) return undefined;
  const [message] = found;
  const isPlainText = typeof (message.content ?? "") === "string" && !/tool|activity/.test(message.role);
  return isPlainText ? message : undefined;
}

// A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too.
import { digest } from "./digest.js";
import { EarlierRecords, writerOf } from "./earlier-records.js";
import { Verdicts, callOf, mostNames } from "./attachments-verdicts.js";

/** @typedef {Record<string, any>} Json */

/** What the model gets in the place of an attachment. */
export const leftOut = { type: "text", text: "[left out: an attachment that could not be read]" };

const contentMembers = "source image_url image file input_audio inlineData inline_data fileData file_data value data base64 url file_url fileUri file_uri file_id reference".split(" ");

/** attachmentsOf returns those of a user's message. @param {Json} message @returns {Json[]} */
export const attachmentsOf = ({ role = "user", parts, content = parts }) =>
  (role === "user" && Array.isArray(content) ? content.filter((part) => (part?.type ? !/text$|^tool_/.test(part.type) : contentOf(part))) : []);

/** @param {any} part @returns {string | undefined} */
function contentOf(part) {
  if (typeof part === "string" || part instanceof URL) return String(part);
  if (part?.byteLength >= 0) return /** @type {any} */ (globalThis).Buffer?.from(part).toString("base64") ?? String(part.byteLength);
  const member = contentMembers.find((name) => part?.[name]);
  return member && contentOf(part[member]);
}

/** sampleOf is the same for all spellings of base64. @param {Json} part */
function sampleOf(part) {
  let text = String(contentOf(part)).replace(/^data:[^,]*,/, "");
  if (/^(\w{2,5}:|file)/.test(text)) return URL.canParse(text) ? new URL(text).href : text;
  if (text.includes("\n") || text.includes(" ")) text = text.replace(/\s/g, "");
  text = text.split("=", 1)[0];
  if (text.length % 4) text = text.slice(0, -1); // the export clears its unused bits
  let sample = text.length + text.slice(0, 1024) + text.slice(-1024);
  for (let at = 0; at < text.length; at += (text.length >> 10) + 1) sample += text[at];
  return sample.replace(/[-_+/]/g, "/");
}

/** @param {Json} part */
const nameOf = async (part) => (await digest(sampleOf(part))).slice(0, 8);

/** markOf names the attachments of a prompt for its record. @param {unknown} prompt */
export async function markOf(prompt) {
  const parts = [prompt].flat().flatMap((message) => attachmentsOf(message ?? {})).slice(-mostNames);
  return parts.length > 0 ? { attachments: await Promise.all(parts.map(nameOf)) } : { textOnly: true };
}

/**
 * readRejected returns the earlier messages with attachments that a provider has rejected. `parts` has these attachments.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("./hold.js").Hold} hold
 * @param {Json[]} messages up to the question of the run
 */
export async function readRejected(nodes, hold, messages) {
  const newest = messages.findLastIndex(({ role }) => role === "user"), verdicts = new Verdicts(messages);
  for (let at = 0; at < newest; at++) for (const part of attachmentsOf(messages[at])) verdicts.add(at, part, await nameOf(part));
  if (verdicts.files.length > 0) await follow(nodes, hold, messages, newest, verdicts);
  const rejected = verdicts.files.filter(({ rejection }) => rejection);
  return Object.assign(new Set(rejected.map(({ at }) => messages[at])), { parts: new Set(rejected.map(({ part }) => part)) });
}

/**
 * follow reads the earlier runs that can change a verdict.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {import("./hold.js").Hold} hold
 * @param {Json[]} messages
 * @param {number} newest
 * @param {Verdicts} verdicts
 */
async function follow(nodes, hold, messages, newest, verdicts) {
  const earlier = new EarlierRecords(nodes, hold), runIds = await earlier.runIds(), all = new Set(runIds);
  const spoken = new Map(messages.map(({ id, role }, at) => [role === "assistant" && writerOf(String(id), all), at]));
  const first = runIds.findLastIndex((/** @type {string} */ runId) => (spoken.get(runId) ?? newest) < verdicts.files[0].at);
  const unanswered = messages.findLastIndex(({ role }, at) => role === "user" && messages[at + 1]?.role === "user");
  let end = -1;
  for (const runId of runIds.slice(Math.max(first, 0))) {
    if (end > unanswered && !verdicts.isOpen(newest)) break;
    const said = spoken.get(runId);
    if (said !== undefined && !verdicts.isOpen(said)) continue;
    const outcome = await earlier.once(`outcome ${runId}`, () => outcomeOf(earlier, runId));
    end = Math.max(said ?? -1, messages.findLastIndex(({ id }) => id === outcome.lastId));
    if (end >= newest) break;
    if (end >= 0) verdicts.judge(outcome.calls, end);
  }
}

/** @param {EarlierRecords} earlier @param {string} runId */
async function outcomeOf(earlier, runId) {
  const calls = [], others = [];
  for await (const record of earlier.of(runId)) {
    if (/(^|\/)model[#:][^/]*$/.test(record.step)) calls.push(callOf(record));
    else if (record.failure ?? record.cause) others.push({ ...callOf({ error: "", cause: record.failure ?? record.cause }), isOther: true });
  }
  if (calls.every(({ isAnswered }) => isAnswered)) calls.push(...others.filter(({ blames }) => blames === "attachment"));
  return { calls, lastId: (await earlier.read(runId, "/transcript?scope=branch&messages=1")).messages?.at(-1)?.id };
}

/**
 * withNotes returns a prompt with notes in the place of rejected attachments.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {{ parts: Set<Json> }} rejected
 */
export function withNotes(prompt, messages, { parts }) {
  if (parts.size === 0) return prompt;
  const known = messages.flatMap(attachmentsOf), samples = known.map(sampleOf);
  const unwanted = prompt.flatMap(attachmentsOf).reverse().filter((part) => {
    const at = samples.lastIndexOf(sampleOf(part));
    samples[at] = "";
    return parts.has(known[at]);
  });
  const noted = (/** @type {Json} */ part) => (unwanted.includes(part) ? { ...leftOut } : part);
  return prompt.map((message) => (Array.isArray(message.content) ? { ...message, content: message.content.map(noted) } : message));
}

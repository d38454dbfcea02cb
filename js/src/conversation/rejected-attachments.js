// Notes for rejected attachments. See _rejected_attachments.py.
//
// After an unclear error, such as "Bad request", the model gets the file once more when it has replied to two turns
// without it. The error of an agent's own step counts for all models. It must name an attachment, and have the status
// 400, 413, 415 or 422.
import { hasSummary } from "../events.js";
import { digest } from "../platform/digest.js";
import { writerOf } from "./earlier-records.js";
import { Verdicts, callOf, mostNames, refusals } from "./attachment-verdicts.js";
/** @import { Json, Steps } from "../types.js" */
/** @import { EarlierRecords } from "./earlier-records.js" */

export const leftOut = { type: "text", text: "[left out: an attachment that could not be read]" };

const contentMembers =
  "source image_url image file input_audio inlineData inline_data fileData file_data value data base64 url file_url fileUri file_uri file_id reference".split(
    " ",
  );

/** The export has a text file as this line and its text. */
const textFileHead = /^\[\w+ (text\/|application\/json).{0,999}\]\n(?!\[left out)/gm;

/**
 * @param {Json} message
 * @returns {any[]}
 */
const partsOf = ({ role = "user", parts, content = parts }) => (role === "user" ? [content ?? []].flat() : []);

/** @param {any} part */
const isAttachment = (part) =>
  part?.type ? !/text$|^tool_/.test(part.type) : typeof part === "object" && contentOf(part);

/**
 * @param {any} part
 * @returns {string}
 */
const textOf = (part) =>
  [part, part?.text, part?.type === "text" && part.content].find((text) => typeof text === "string") ?? "";

/** @param {Json} message */
export const filesOf = (message) =>
  partsOf(message).flatMap((part) => (isAttachment(part) ? [part] : (textOf(part).match(textFileHead) ?? [])));

/**
 * @param {Json} message
 * @returns {Json[]}
 */
export const attachmentsOf = (message) => partsOf(message).filter(isAttachment);

/**
 * @param {any} part
 * @returns {string | undefined}
 */
function contentOf(part) {
  if (typeof part === "string" || part instanceof URL) return String(part);
  if (part?.byteLength >= 0)
    return /** @type {any} */ (globalThis).Buffer?.from(part).toString("base64") ?? String(part.byteLength);
  const member = contentMembers.find((name) => part?.[name]);
  return member && contentOf(part[member]);
}

/**
 * The same for all spellings of base64.
 * @param {Json} part
 */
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

/**
 * Names the attachments of a prompt for its record.
 * @param {unknown} prompt
 * @param {string | undefined} model that gets it
 * @param {Set<string>} [expected] the models that the run has made histories for. If it asks another one, that gets
 *   their notes
 */
export async function markOf(prompt, model, expected = new Set()) {
  const parts = [prompt]
    .flat()
    .flatMap((message) => filesOf(message ?? {}))
    .slice(-mostNames);
  const promptFor = model ? [model, ...(expected.has(model) ? [] : expected)] : [];
  return parts.length > 0 ? { attachments: await Promise.all(parts.map(nameOf)), promptFor } : { textOnly: true };
}

/**
 * Returns the attachments of earlier messages that a model has rejected.
 * @param {Steps} steps
 * @param {Json[]} messages up to the question of the run
 * @param {string} [model] without it, the calls of all models count
 */
export async function readRejected({ earlierRecords, runId }, messages, model) {
  const newest = messages.findLastIndex(({ role }) => role === "user");
  const verdicts = new Verdicts(messages);
  for (let at = 0; at < newest; at++)
    for (const part of attachmentsOf(messages[at]))
      verdicts.files.push({ at, part, name: await nameOf(part), failures: 0 });
  if (verdicts.files.length > 0) await follow(earlierRecords, messages, newest, verdicts, model);
  const rejected = verdicts.files.filter(({ rejection }) => rejection);
  if (rejected.some(({ rejection }) => rejection?.answers === 0))
    console.warn(`runlog: run ${runId} leaves out attachments, because a provider has rejected a prompt with them`);
  return new Set(rejected.map(({ part }) => part));
}

/**
 * Reads the last run before this one. Usually `readRejected` then needs no request.
 * @param {Steps} steps
 * @param {Json[]} messages up to the question of the run
 */
export async function readAhead({ earlierRecords }, messages) {
  if (!messages.slice(0, -1).some((message) => attachmentsOf(message).length > 0)) return;
  for (const runId of (await earlierRecords.runIds()).slice(-1)) await callsOf(earlierRecords, runId);
}

/**
 * Reads the earlier runs, back to one that got answers with all attachments.
 * @param {EarlierRecords} earlier
 * @param {Json[]} messages
 * @param {number} newest
 * @param {Verdicts} verdicts
 * @param {string} [model]
 */
async function follow(earlier, messages, newest, verdicts, model) {
  const runIds = await earlier.runIds();
  const all = new Set(runIds);
  const runs = [];
  const spoken = new Map(messages.map(({ id, role }, at) => [role === "assistant" && writerOf(String(id), all), at]));
  for (const runId of runIds.reverse()) {
    const made = await callsOf(earlier, runId);
    const calls = made.filter(({ models }) => !model || models.length === 0 || models.includes(model));
    const works = calls.every(({ isAnswered }) => isAnswered);
    let end = spoken.get(runId) ?? -1;
    if (end < 0 || !works) {
      const lastId = await earlier.once(
        `last ${runId}`,
        async () => (await earlier.read(runId, "/transcript?scope=branch&messages=1")).messages?.at(-1)?.id,
      );
      end = Math.max(
        end,
        messages.findLastIndex(({ id }) => id === lastId),
      );
    }
    if (end < 0 && hasSummary(messages)) break; // it covers this run and the older ones
    if (end < 0 || end >= newest) continue;
    runs.unshift({ made, calls, end });
    const names = verdicts.files
      .filter(({ at }) => at <= end)
      .map(({ name }) => name)
      .join();
    if (!names || (works && calls.some((call) => call.names?.join() === names))) break;
  }
  for (const { made, calls, end } of runs) verdicts.judge(made, calls, end);
}

/**
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
const callsOf = (earlier, runId) => earlier.once(`calls ${runId}`, () => readCalls(earlier, runId));

/**
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
async function readCalls(earlier, runId) {
  const calls = [];
  const others = [];
  let hasFailed = false;
  for await (const record of earlier.of(runId)) {
    hasFailed ||= "failure" in record;
    if (/(^|\/)model[#:][^/]*$/.test(record.step)) calls.push(callOf(record));
    else if (record.failure ?? record.cause)
      others.push({ ...callOf({ error: "", cause: record.failure ?? record.cause }), isOther: true });
  }
  // A model that has answered keeps its attachments, unless another one has failed the run with them.
  const served = calls.filter(({ isAnswered }) => isAnswered && !hasFailed).map(({ models }) => models[0]);
  for (const call of calls) call.models = call.models.filter((model, at) => at === 0 || !served.includes(model));
  if (calls.every(({ isAnswered }) => isAnswered))
    calls.push(...others.filter(({ status, blames }) => refusals.includes(status) && blames === "attachment"));
  return calls.filter(({ isAnswered, blames }) => isAnswered || blames);
}

/**
 * Returns a prompt with notes in the place of rejected attachments.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {Set<Json>} rejected
 */
export function withNotes(prompt, messages, rejected) {
  if (rejected.size === 0) return prompt;
  const known = messages.flatMap(attachmentsOf);
  const samples = known.map(sampleOf);
  /** @type {Map<Json, Json | undefined>} */
  const originals = new Map();
  for (const part of prompt.flatMap(attachmentsOf).reverse()) {
    const at = samples.lastIndexOf(sampleOf(part));
    samples[at] = "";
    originals.set(part, known[at]);
  }
  for (const message of messages) {
    const missing = attachmentsOf(message).filter((part) => samples[known.indexOf(part)]);
    const bad = missing.find((part) => rejected.has(part));
    const converted = bad
      ? attachmentsOf(copyOf(message, messages, prompt)).filter((part) => !originals.get(part))
      : [];
    converted.forEach((part, at) => originals.set(part, converted.length === missing.length ? missing[at] : bad));
  }
  const noted = (/** @type {Json} */ part) => (rejected.has(originals.get(part) ?? {}) ? { ...leftOut } : part);
  return prompt.map((message) =>
    message.role === "user" && Array.isArray(message.content)
      ? { ...message, content: message.content.map(noted) }
      : message,
  );
}

/**
 * Finds a message in a host's prompt by its text, or else by its place.
 * @param {Json} message
 * @param {...Json[]} lists
 */
function copyOf(message, ...lists) {
  const [known, asked] = lists.map((list) => list.filter(({ role }) => role === "user"));
  const [alike, copies] = [known, asked].map((list) =>
    list.filter((one) => partsOf(one).map(textOf).join("") === partsOf(message).map(textOf).join("")),
  );
  const copy =
    copies.at(alike.indexOf(message) - alike.length) ??
    (asked.length === known.length && asked[known.indexOf(message)]);
  return copy && copy !== asked.at(-1) ? copy : {};
}

// A provider can reject an attachment, such as a damaged image. The conversation keeps it, so all later runs would
// fail, too. This module finds such attachments in the step records of earlier runs, and replaces them in prompts with
// a short text, the note. rejected-attachment-detection.js has the rules. The Python package does the same.
//
// It has three parts. `markOf` lists a prompt's attachments for the step record, by "names" that are short hashes of
// their content. `readRejected` reads those records in a later run. `withNotes` replaces the rejected attachments.
//
// After an unclear error, such as "Bad request", the model gets the file once more when it has replied to two turns
// without it. The error of an agent's own step counts for all models. It must name an attachment, and have the status
// 400, 413, 415 or 422.
import { hasSummary } from "../events.js";
import { digest } from "../platform/digest.js";
import { writerOf } from "./earlier-run-records.js";
import { AttachmentVerdicts, callOf, maxNames, rejectionStatuses } from "./rejected-attachment-detection.js";
/** @import { Json, Steps } from "../types.js" */
/** @import { EarlierRecords } from "./earlier-run-records.js" */

/** The note that a model gets instead of a rejected attachment. */
export const leftOutNote = { type: "text", text: "[left out: an attachment that could not be read]" };

/** The fields that lead to the data, the URL or the id of an attachment, in the formats of all libraries. */
const contentFields =
  "source image_url image file input_audio inlineData inline_data fileData file_data value data base64 url file_url fileUri file_uri file_id reference".split(
    " ",
  );

/** Matches the names of the steps that call a model. */
const modelStep = /(^|\/)model[#:][^/]*$/;

/**
 * A node exports a text file to a prompt as a line such as `[document text/plain …]`, followed by the file's text. This
 * matches that line, unless the note for a rejected attachment follows it.
 */
const textFileHead = /^\[\w+ (text\/|application\/json).{0,999}\]\n(?!\[left out)/gm;

/**
 * Returns the parts of a user message, and none for other roles. Gemini calls the content `parts`.
 * @param {Json} message
 * @returns {any[]}
 */
const partsOf = ({ role = "user", parts, content = parts }) => (role === "user" ? [content ?? []].flat() : []);

/** @param {any} part */
function isAttachment(part) {
  // Each typed part is an attachment, except texts such as `input_text`, and tool parts such as `tool_result`.
  if (part?.type) return !/text$|^tool_/.test(part.type);
  return typeof part === "object" && contentOf(part); // the parts of Gemini have no type
}

/**
 * Returns the text of a part in the format of any library, or "".
 * @param {any} part
 * @returns {string}
 */
const textOf = (part) =>
  [part, part?.text, part?.type === "text" && part.content].find((text) => typeof text === "string") ?? "";

/**
 * Returns the attachments of a user message, and the first line of each exported text file.
 * @param {Json} message
 */
export const filesOf = (message) =>
  partsOf(message).flatMap((part) => (isAttachment(part) ? [part] : (textOf(part).match(textFileHead) ?? [])));

/**
 * @param {Json} message
 * @returns {Json[]}
 */
export const attachmentsOf = (message) => partsOf(message).filter(isAttachment);

/**
 * Returns the data, the URL or the id of an attachment.
 * @param {any} part
 * @returns {string | undefined}
 */
function contentOf(part) {
  if (typeof part === "string" || part instanceof URL) return String(part);
  // The part is binary data. Without Node's Buffer, only its length identifies it.
  if (part?.byteLength >= 0)
    return /** @type {any} */ (globalThis).Buffer?.from(part).toString("base64") ?? String(part.byteLength);
  const field = contentFields.find((name) => part?.[name]);
  return field && contentOf(part[field]);
}

/**
 * Returns a fingerprint of an attachment: its URL, or samples of its data. It is the same for all spellings of base64.
 * Stored names depend on it, so it must not change.
 * @param {Json} part
 */
function sampleOf(part) {
  let text = String(contentOf(part)).replace(/^data:[^,]*,/, "");
  // A link begins with a scheme such as `https:` or `gs:`, or is a provider's id such as `file-abc` or `files/abc`.
  const isLink = /^(\w{2,5}:|file)/.test(text);
  if (isLink) return URL.canParse(text) ? new URL(text).href : text;
  if (text.includes("\n") || text.includes(" ")) text = text.replace(/\s/g, "");
  text = text.split("=", 1)[0]; // without the padding
  if (text.length % 4) text = text.slice(0, -1); // the export clears the unused bits of the last character
  // The length, both ends, and about 1,024 characters at equal distances.
  let sample = text.length + text.slice(0, 1024) + text.slice(-1024);
  const stride = (text.length >> 10) + 1;
  for (let index = 0; index < text.length; index += stride) sample += text[index];
  return sample.replace(/[-_+/]/g, "/"); // base64url becomes the same as base64
}

/**
 * Returns the short name under which step records list an attachment.
 * @param {Json} part
 */
const attachmentNameOf = async (part) => (await digest(sampleOf(part))).slice(0, 8);

/**
 * Returns the fields of a model step's record that name the attachments of its prompt.
 * @param {unknown} prompt
 * @param {string | undefined} model that gets the prompt
 * @param {Set<string>} [expected] the models for which the run has read its history. If the run calls another model,
 *   that model gets a history that was prepared for these, so the outcome counts for them, too
 */
export async function markOf(prompt, model, expected = new Set()) {
  const parts = [prompt]
    .flat()
    .flatMap((message) => filesOf(message ?? {}))
    .slice(-maxNames);
  if (parts.length === 0) return { textOnly: true };
  const otherModels = model && !expected.has(model) ? [...expected] : [];
  const promptFor = model ? [model, ...otherModels] : [];
  return { attachments: await Promise.all(parts.map(attachmentNameOf)), promptFor };
}

/**
 * Returns the attachments of earlier messages that a model has rejected.
 * @param {Steps} steps
 * @param {Json[]} messages up to the user message of the run
 * @param {string} [model] without it, the calls of all models count
 */
export async function readRejected({ earlierRecords, runId }, messages, model) {
  const newest = messages.findLastIndex(({ role }) => role === "user");
  const verdicts = new AttachmentVerdicts(messages);
  for (let at = 0; at < newest; at++) {
    for (const part of attachmentsOf(messages[at])) {
      verdicts.files.push({ at, part, name: await attachmentNameOf(part), failures: 0 });
    }
  }
  if (verdicts.files.length > 0) await judgeEarlierRuns(earlierRecords, messages, newest, verdicts, model);
  const rejected = verdicts.files.filter(({ rejection }) => rejection);
  // Warn only about a new rejection: no run has got a reply since the attachment was left out.
  if (rejected.some(({ rejection }) => rejection?.replies === 0))
    console.warn(`runlog: run ${runId} leaves out attachments, because a provider has rejected a prompt with them`);
  return new Set(rejected.map(({ part }) => part));
}

/**
 * Prefetches the model calls of the previous run. Usually `readRejected` then needs no request.
 * @param {Steps} steps
 * @param {Json[]} messages up to the user message of the run
 */
export async function readAhead({ earlierRecords }, messages) {
  if (!messages.slice(0, -1).some((message) => attachmentsOf(message).length > 0)) return;
  for (const runId of (await earlierRecords.runIds()).slice(-1)) await callsOf(earlierRecords, runId);
}

/**
 * Reads the earlier runs, back to one in which the model replied with all attachments. Then it gives them to
 * `verdicts`, the oldest first. The status of a run is not enough, because an agent can catch the error of a model
 * call.
 * @param {EarlierRecords} earlier
 * @param {Json[]} messages
 * @param {number} newest the index of the last user message
 * @param {AttachmentVerdicts} verdicts
 * @param {string} [model]
 */
async function judgeEarlierRuns(earlier, messages, newest, verdicts, model) {
  const runIds = await earlier.runIds();
  const all = new Set(runIds);
  const runs = [];
  // For each run, the index of its last assistant message.
  const lastReplyIndexes = new Map(
    messages.map(({ id, role }, at) => [role === "assistant" && writerOf(String(id), all), at]),
  );
  for (const runId of runIds.reverse()) {
    const allCalls = await callsOf(earlier, runId);
    const calls = allCalls.filter(({ models }) => !model || models.length === 0 || models.includes(model));
    const allReplied = calls.every(({ isAnswered }) => isAnswered);
    // -1 means that the conversation has no message of this run.
    let end = lastReplyIndexes.get(runId) ?? -1;
    // `end` is the index of the run's last message. Its last reply is not enough if the run has failed: an attachment
    // can have come from the inbox after that reply. `earlier.once` caches the read.
    if (end < 0 || !allReplied) {
      const lastId = await earlier.once(
        `last ${runId}`,
        async () => (await earlier.read(runId, "/transcript?scope=branch&messages=1")).messages?.at(-1)?.id,
      );
      const lastIndex = messages.findLastIndex(({ id }) => id === lastId);
      end = Math.max(end, lastIndex);
    }
    if (end < 0 && hasSummary(messages)) break; // the summary covers this run and the older ones
    if (end < 0 || end >= newest) continue; // a retry gets the prompt of the run that has failed
    runs.unshift({ allCalls, calls, end });
    const names = verdicts.files
      .filter(({ at }) => at <= end)
      .map(({ name }) => name)
      .join();
    // Older runs cannot matter if there were no attachments yet, or if this run has worked with all of them.
    if (!names || (allReplied && calls.some((call) => call.names?.join() === names))) break;
  }
  for (const { allCalls, calls, end } of runs) verdicts.applyRun(allCalls, calls, end);
}

/**
 * Returns the model calls of an ended run, from the cache if possible.
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
const callsOf = (earlier, runId) => earlier.once(`calls ${runId}`, () => readCalls(earlier, runId));

/**
 * Returns the model calls of a run that have got a reply, or an error that an attachment may have caused.
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
async function readCalls(earlier, runId) {
  const calls = [];
  /** The failures of other steps and of the agent, whose code may have called a model. */
  const others = [];
  let hasFailed = false;
  for await (const record of earlier.of(runId)) {
    hasFailed ||= "failure" in record;
    const cause = record.failure ?? record.cause;
    if (modelStep.test(record.step)) calls.push(callOf(record));
    else if (cause) others.push({ ...callOf({ error: "", cause }), isOther: true });
  }

  // A call counts for the called model (`models[0]`), and for the models whose history it got. Remove those of the
  // latter that have replied in this run, so that they keep their attachments. If the run has failed, none is removed.
  const repliedModels = calls.filter(({ isAnswered }) => isAnswered && !hasFailed).map(({ models }) => models[0]);
  for (const call of calls) call.models = call.models.filter((model, at) => at === 0 || !repliedModels.includes(model));

  // If no model step has failed, the agent's own code may have called a model. Its errors count only if they clearly
  // blame an attachment.
  if (calls.every(({ isAnswered }) => isAnswered))
    calls.push(...others.filter(({ status, blames }) => rejectionStatuses.includes(status) && blames === "attachment"));
  return calls.filter(({ isAnswered, blames }) => isAnswered || blames);
}

/**
 * Returns a prompt with notes instead of the rejected attachments.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {Set<Json>} rejected
 */
export function withNotes(prompt, messages, rejected) {
  if (rejected.size === 0) return prompt;
  const originals = findOriginals(prompt, messages, rejected);
  const withNote = (/** @type {Json} */ part) => (rejected.has(originals.get(part) ?? {}) ? { ...leftOutNote } : part);
  return prompt.map((message) =>
    message.role === "user" && Array.isArray(message.content)
      ? { ...message, content: message.content.map(withNote) }
      : message,
  );
}

/**
 * Maps the attachments of a host's prompt to those of the conversation.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {Set<Json>} rejected
 */
function findOriginals(prompt, messages, rejected) {
  const attachments = messages.flatMap(attachmentsOf);
  // First match by content, and equal files by their order. The sample of a matched attachment is cleared.
  const unmatchedSamples = attachments.map(sampleOf);
  /** @type {Map<Json, Json | undefined>} */
  const originals = new Map();
  for (const part of prompt.flatMap(attachmentsOf).reverse()) {
    // Without a match, the index is -1, and the part gets undefined as its original.
    const index = unmatchedSamples.lastIndexOf(sampleOf(part));
    unmatchedSamples[index] = "";
    originals.set(part, attachments[index]);
  }
  // A host can have resized or uploaded a file. Then it is among the unmatched parts of the same message.
  for (const message of messages) {
    const missing = attachmentsOf(message).filter((part) => unmatchedSamples[attachments.indexOf(part)]);
    const firstRejected = missing.find((part) => rejected.has(part));
    if (!firstRejected) continue;
    const converted = attachmentsOf(findInPrompt(message, messages, prompt)).filter((part) => !originals.get(part));
    // If the numbers differ, the parts cannot be paired, and all of them count as rejected.
    const canPair = converted.length === missing.length;
    converted.forEach((part, index) => originals.set(part, canPair ? missing[index] : firstRejected));
  }
  return originals;
}

/**
 * Finds a user message of the conversation in a host's prompt by its text, or else by its position. It never returns
 * the prompt's last user message, and it returns `{}` if it finds none.
 * @param {Json} message
 * @param {Json[]} conversation
 * @param {Json[]} prompt
 */
function findInPrompt(message, conversation, prompt) {
  const isUser = (/** @type {Json} */ { role }) => role === "user";
  const wholeTextOf = (/** @type {Json} */ other) => partsOf(other).map(textOf).join("");
  const hasSameText = (/** @type {Json} */ other) => wholeTextOf(other) === wholeTextOf(message);
  const inConversation = conversation.filter(isUser);
  const inPrompt = prompt.filter(isUser);

  // Messages with equal texts are paired from the end, because a host can have dropped older ones.
  const namesakes = inConversation.filter(hasSameText);
  // The index is negative: -1 for the last message with this text, -2 for the one before it.
  let copy = inPrompt.filter(hasSameText).at(namesakes.indexOf(message) - namesakes.length);
  if (!copy && inPrompt.length === inConversation.length) copy = inPrompt[inConversation.indexOf(message)];
  return copy && copy !== inPrompt.at(-1) ? copy : {};
}

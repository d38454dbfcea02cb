// An export fits each provider, so it lacks what only one model understands: signatures, reasoning, phases, compaction and unusual ids.
// Some models reject a conversation without these. The step records have each answer as it came, and this module puts it back.
// A speech is all that the assistant says until a user or a tool answers.
import { bodyOf } from "./answer.js";
import { objectsIn, textIn } from "./format.js";
/** @import { EarlierRecords } from "../conversation/earlier-records.js" */
/** @import { Json } from "../types.js" */
/** @import { Answer } from "./answer.js" */
/** @import { PromptForm } from "./prompt-forms.js" */

/**
 * @typedef {Object} Speech
 * @property {Json[]} said the assistant's items in the export
 * @property {Json[]} after the items up to the next speech
 * @property {Json[]} messages the same speech in the conversation, if that is known
 */

const parallelReads = 8;

/**
 * withOriginals returns the items of an export with the stored answers of one model. It changes the results of their calls.
 * @param {Json[]} exported
 * @param {{ form: PromptForm, model: string, conversation: Json[], earlier: EarlierRecords }} sources
 */
export async function withOriginals(exported, { form, model, conversation, earlier }) {
  const speeches = speechesIn(form, exported, conversation), names = [model, form.nameInPath?.(model)], usedIds = new Set();
  const stored = await readAnswers(earlier, speeches.flatMap(({ messages }) => messages));
  const answers = new Map(stored.filter((answer) => answer.format === form.format.name && names.includes(answer.model)).map((answer) => [answer.messageId, answer]));
  const items = speeches.flatMap(({ said, after, messages }) => {
    const original = originalOf(form, messages, answers), calls = said.flatMap(form.callsIn), results = after.flatMap(form.resultsIn);
    const isWhole = original && keyOf(form, original) === keyOf(form, said);
    for (const [at, call] of (isWhole ? original.flatMap(form.callsIn) : calls).entries()) {
      if (isWhole) form.connect(call, calls[at], results[at], usedIds);
      usedIds.add(call.call_id ?? call.id);
    }
    return [...(isWhole ? original : said), ...after];
  });
  return form.completed?.(items) ?? items;
}

/**
 * speechesIn divides an export. That has no ids, and can lack the oldest messages, so they are found by their content, from the end.
 * @param {PromptForm} form
 * @param {Json[]} exported
 * @param {Json[]} conversation
 */
function speechesIn(form, exported, conversation) {
  /** @type {Speech[]} */
  const speeches = [{ said: [], after: [], messages: [] }];
  for (const item of exported) {
    const isSaid = ["assistant", "model"].includes(item.role) || item.type === "function_call";
    if (isSaid && speeches[speeches.length - 1].after.length > 0) speeches.push({ said: [], after: [], messages: [] });
    speeches[speeches.length - 1][isSaid ? "said" : "after"].push(item);
  }
  /** @type {Json[][]} */
  const groups = [[]];
  for (const message of conversation.filter(({ metadata }) => !metadata?.["runlog.untrusted"])) {
    if (message.role === "assistant") groups[groups.length - 1].push(message);
    if (["user", "system", "developer"].includes(message.role) || message.toolCalls?.length > 0) groups.push([]);
  }
  const keys = groups.map((group) => keyOf({ callsIn: ({ toolCalls }) => objectsIn(toolCalls) }, group));
  for (const speech of speeches.filter(({ said }) => said.length > 0).reverse()) {
    const at = keys.lastIndexOf(keyOf(form, speech.said));
    if (at < 0) continue;
    speech.messages = groups[at];
    keys.length = at;
  }
  return speeches;
}

/**
 * keyOf is equal for all forms of a speech. The export drops blank texts, and replaces half a surrogate pair.
 * @param {Pick<PromptForm, "callsIn">} form
 * @param {Json[]} items
 */
function keyOf({ callsIn }, items) {
  const texts = items.filter(({ role }) => role).flatMap(({ content, parts }) =>
    (typeof content === "string" ? content : objectsIn(content ?? parts).map(({ text, refusal, thought }) => (thought ? "" : (text ?? refusal)))));
  return `${items.flatMap(callsIn).length} ${texts.join("").replace(/[\s\x85\p{Cs}\ufffd]/gu, "")}`;
}

/**
 * originalOf returns the items of a speech, unless no stored answer is part of it. An agent can say texts of its own between answers.
 * @param {PromptForm} form
 * @param {Json[]} messages
 * @param {Map<unknown, Answer>} answers by the id with which those of their messages begin
 */
function originalOf(form, messages, answers) {
  const sources = messages.map(({ id }) => answers.get(id) ?? answers.get(String(id).replace(/-\d+$/, "")));
  if (!sources.some(Boolean)) return undefined;
  return form.joined(sources.flatMap((answer, at) => {
    if (answer) return answer === sources[at - 1] ? [] : form.piecesOf(bodyOf(form, answer));
    const text = textIn(messages[at].content);
    return text.trim() ? [form.pieceFor(text)] : [];
  }));
}

/** The id of a model's message begins with `RUN-EPOCH-NUMBER`. The id of a run can end with numbers, too. @param {string} id */
const writersOf = (id) => [...id.matchAll(/(?=-\d+-\d+)/g)].map(({ index }) => id.slice(0, index));

/**
 * readAnswers returns the stored answers of the runs that have written some messages.
 * @param {EarlierRecords} earlier
 * @param {Json[]} messages
 * @returns {Promise<Answer[]>}
 */
async function readAnswers(earlier, messages) {
  if (messages.length === 0) return [];
  const writers = new Set(messages.flatMap(({ id }) => writersOf(String(id)))), runIds = (await earlier.runIds()).filter((runId) => writers.has(runId)), all = [];
  const answersOf = (/** @type {string} */ runId) => earlier.once(`answers ${runId}`, async () => {
    const answers = [];
    for await (const { step, value } of earlier.of(runId)) if (/(^|\/)model:[^/]*$/.test(step) && value?.messageId) answers.push(value);
    return answers;
  });
  while (runIds.length > 0) all.push(...(await Promise.all(runIds.splice(0, parallelReads).map(answersOf))));
  return all.flat();
}

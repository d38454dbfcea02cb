// Each framework has its own form of messages, but all take a question as a text. The history takes its place in the request.
import { checkOptions } from "../option-names.js";
import { scopeOf, stepsMember } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { objectsIn, textIn } from "./format.js";
import { conversationOf, historyReader } from "./history.js";
import { promptForms } from "./prompt-forms.js";
import { isInTool } from "./tools.js";

/**
 * @typedef {import("./format.js").Json} Json
 * @typedef {Object} Question
 * @property {string} text
 * @property {(api: string, model?: string) => Promise<Json>} read returns the history
 * @property {Map<string, Promise<Json>>} histories by API and model
 */

/** Frameworks reject an empty question. */
const withoutText = "[the conversation so far]";

/** @type {WeakMap<object, Question>} */
const questions = new WeakMap();

/** @type {typeof import("../../models.js").questionFor} */
export async function questionFor(run, options) {
  const scope = scopeOf(run);
  if (scope.outer) throw new TypeError("runlog: call questionFor outside steps, because a new host skips finished ones");
  const read = await historyReader(scope, run, checkOptions("questionFor", options));
  const text = textIn((await conversationOf(run)).findLast(({ role }) => role === "user")?.content).trim() || withoutText;
  questions.set(/** @type {any} */ (run)[stepsMember], { text, read, histories: new Map() });
  return text;
}

/**
 * withHistory returns the body of a request. If that has the text of `questionFor` as a message, it returns a copy with the history.
 * @param {{ steps: object, scope: import("../steps/scope.js").Scope }} caller
 * @param {import("./request.js").ModelRequest} request
 * @returns {Promise<Json>}
 */
export async function withHistory({ steps, scope }, { format, body, model }) {
  const question = questions.get(steps);
  if (!question || isInTool(scope)) return body;
  const api = format.name === "chat" ? "openai" : format.name, { list } = promptForms[api], { text, read, histories } = question;
  const items = typeof body[list] === "string" ? [{ role: "user", content: body[list] }] : objectsIn([body[list]].flat());
  const contents = items.map(({ role, type, content, parts }) => ((role ?? type ?? "user") === "user" ? (content ?? parts) : undefined));
  const at = contents.findIndex((content) => textIn(content) === text && objectsIn(content).length <= 1);
  if (at < 0 && histories.size === 0) warnOnce("a request gets no history, because it lacks the text of questionFor. Pass that text unchanged, as a message of its own");
  const key = `${api} ${model}`;
  // A conversation that Anthropic keeps has the history already. Repeated instructions must stay the same.
  if (at < 0) return body.thread?.previous_message_id && body.system ? withInstructions(body, await histories.get(key)) : body;
  const reading = histories.get(key) ?? read(api, model);
  histories.set(key, reading);
  const { [list]: history, ...instructions } = await reading, { cache_control } = objectsIn(contents[at])[0] ?? {};
  if (history.length === 0) return body;
  return withInstructions({ ...body, [list]: [...items.slice(0, at), ...history.slice(0, -1), cached(history.at(-1), cache_control), ...items.slice(at + 1)] }, instructions);
}

/**
 * withInstructions adds the instructions of a history after those of a request.
 * @param {Json} body
 * @param {Json} [history]
 */
function withInstructions(body, { system, systemInstruction: text } = {}) {
  if (text) return { ...body, systemInstruction: { parts: [...objectsIn(body.systemInstruction?.parts), { text }] } };
  return system ? { ...body, system: [...blocksOf(body.system), ...blocksOf(system)] } : body;
}

/** @param {unknown} content */
const blocksOf = (content) => (typeof content === "string" && content !== "" ? [{ type: "text", text: content }] : objectsIn(content));

/**
 * cached moves the mark for Claude's cache from the question to the end of the history.
 * @param {Json} message
 * @param {unknown} cache_control
 */
function cached(message, cache_control) {
  const blocks = blocksOf(message.content);
  return cache_control && blocks.length > 0 ? { ...message, content: [...blocks.slice(0, -1), { ...blocks.at(-1), cache_control }] } : message;
}

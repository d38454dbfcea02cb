// The conversation for the next request. The cluster exports it for Chat Completions and for Anthropic. The other forms follow from the first.
import { filesOf, withNotes } from "../conversation/attachments.js";
import { flagOf, wrong } from "../options/checks.js";
import { checkOptions } from "../options/names.js";
import { scopeOf, stepsMember } from "../steps/scope.js";
import { settleCalls, takeResults } from "./earlier-calls.js";
import { textIn } from "./format.js";
import { frameworks } from "./frameworks.js";
import { withOriginals } from "./originals.js";
import { promptForms } from "./prompt-forms.js";
import { expectThinking, hasThinking, isAsSigned, withoutThinking } from "./thinking.js";
/** @import { Json } from "../types.js" */

/** The limits of the cluster's export. */
const minChars = 1000, mostChars = 10_000_000;

/** @type {Record<string, (exported: { messages: Json[], system?: string }) => Json>} */
const forms = {
  openai: ({ messages }) => ({ messages }),
  responses: ({ messages }) => ({ input: messages.flatMap(itemsOf) }),
  anthropic: ({ messages, system }) => ({ messages, ...(system && { system }) }),
  gemini: ({ messages }) => forGemini(messages),
};

/** @type {typeof import("../../models.js").historyFor} */
export async function historyFor(run, api, options) {
  if (Object.hasOwn(frameworks, api)) return frameworks[api].convert(await historyFor(run, /** @type {any} */ (frameworks[api].api), options));
  const scope = scopeOf(run), { maxChars = mostChars, thinking, model } = checkOptions("historyFor", options);
  if (!Object.hasOwn(forms, api)) throw wrong("the second argument of historyFor", '"openai", "responses", "anthropic", "gemini", "openai-agents" or "mastra"', api);
  if (!Number.isInteger(maxChars) || maxChars < minChars || maxChars > mostChars) throw wrong("maxChars", `a whole number from ${minChars} to ${mostChars}`, maxChars);
  if (model !== undefined && (typeof model !== "string" || model === "")) throw wrong("model", "the name of a model", model);
  const withThinking = flagOf("thinking", thinking ?? true) ?? false;
  await scope.ready();
  const steps = /** @type {any} */ (run)[stepsMember], end = await settleCalls(steps, scope);
  const format = api === "anthropic" ? api : "openai", exported = await steps.exported(format, maxChars);
  if (exported.omitted > 0 && exported.messages.every((/** @type {Json} */ { role }) => role === "system" || role === "developer")) {
    throw wrong("maxChars", "large enough for the newest message", maxChars);
  }
  if (end) takeResults(exported.messages, (await steps.exported(format, mostChars, end)).messages);
  /** @type {() => Promise<Json[]>} */
  const conversationOf = async () => /** @type {any} */ (run).messages ?? (await run.history()).messages;
  if (exported.messages.some((/** @type {Json} */ message) => filesOf(message).length > 0)) {
    const messages = await conversationOf();
    exported.messages = withNotes(exported.messages, messages, await steps.rejected(messages, model), true);
  }
  const history = forms[api](exported), form = promptForms[api];
  if (model) {
    const conversation = await conversationOf();
    history[form.list] = await steps.keep(() => withOriginals(history[form.list], { form, model, conversation, earlier: steps.earlierRecords }));
  }
  if (api === "anthropic" && hasThinking(history.messages)) {
    const conversation = withThinking ? (await run.history()).messages : undefined;
    if (conversation && (await isAsSigned(history.messages, conversation))) expectThinking(steps, history.messages, conversation);
    else history.messages = withoutThinking(history.messages);
  }
  return /** @type {any} */ (history);
}

/** itemsOf returns a message as input of the Responses API. @param {Json} message @returns {Json[]} */
function itemsOf({ role, content, tool_calls = [], tool_call_id }) {
  if (role === "tool") return [{ type: "function_call_output", call_id: tool_call_id, output: content }];
  const calls = tool_calls.map((/** @type {Json} */ call) => ({ type: "function_call", call_id: call.id, ...call.function }));
  return content === null ? calls : [{ role, content: Array.isArray(content) ? content.map(inputPartOf) : content }, ...calls];
}

/** @param {Json} part */
function inputPartOf({ text, image_url, file }) {
  if (image_url) return { type: "input_image", image_url: image_url.url, detail: "auto" };
  return file ? { type: "input_file", ...file } : { type: "input_text", text: text ?? "[audio, which this API does not take]" };
}

/** forGemini joins neighbours with the same role, because all results of an answer must be in one content. @param {Json[]} messages */
function forGemini(messages) {
  /** @type {Array<{ role: string, parts: Json[] }>} */
  const contents = [];
  const instructions = [], names = new Map();
  for (const { role, content, tool_calls = [], tool_call_id } of messages) {
    if (role === "system" || role === "developer") {
      instructions.push(textIn(content));
      continue;
    }
    /** @type {Json[]} */
    const parts = role === "tool" ? [{ functionResponse: { name: names.get(tool_call_id), response: { output: content } } }] : [content ?? []].flat().map(geminiPartOf);
    for (const { id, function: { name, arguments: args } } of tool_calls) {
      names.set(id, name);
      parts.push({ functionCall: { name, args: JSON.parse(args) } });
    }
    const speaker = role === "assistant" ? "model" : "user", last = contents.at(-1);
    if (last?.role === speaker && !last.parts[0].functionResponse === (role !== "tool")) last.parts.push(...parts);
    else contents.push({ role: speaker, parts });
  }
  return { contents, ...(instructions.length > 0 && { systemInstruction: instructions.join("\n\n") }) };
}

/** @param {Json | string} part */
function geminiPartOf(part) {
  if (typeof part === "string") return { text: part };
  const { text, image_url, file, input_audio } = part, url = image_url?.url ?? file?.file_data;
  if (input_audio) return { inlineData: { mimeType: `audio/${input_audio.format}`, data: input_audio.data } };
  if (!url) return { text: text ?? "[a file that only OpenAI can read]" };
  const [head, mimeType] = /^data:([^;,]+);base64,/.exec(url) ?? [];
  return head ? { inlineData: { mimeType, data: url.slice(head.length) } } : { fileData: { fileUri: url } };
}

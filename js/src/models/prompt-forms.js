// How each API takes its own answers back in a prompt. A form leaves out what would make the provider reject all later prompts.
import { parsed } from "../json.js";
import { anthropic } from "./anthropic.js";
import { chat } from "./chat.js";
import { objectsIn } from "./format.js";
import { gemini } from "./gemini.js";
import { responses } from "./responses.js";
/** @import { Format, Json } from "../types.js" */

/**
 * @typedef {Object} PromptForm A prompt is a list of items. A piece is an item, or a block or part of one.
 * @property {Format} format
 * @property {string} list the member of a request that has the items
 * @property {(body: Json) => Json[]} piecesOf an answer
 * @property {(text: string) => Json} pieceFor
 * @property {(pieces: Json[]) => Json[]} joined returns items
 * @property {(item: Json) => Json[]} callsIn
 * @property {(item: Json) => Json[]} resultsIn
 * @property {(call: Json, exported: Json, result: Json, usedIds: Set<string>) => void} connect makes a call valid, and its result fit to it
 * @property {(items: Json[]) => Json[]} [completed] checks the whole prompt
 * @property {(model: string) => string} [nameInPath] returns what a step knows of a model that only the address names
 */

/** @param {string} model */
const nameInPath = (model) => model.replace(/^.*\/|:.*$/g, "");

/** For OpenAI, each piece is an item. @type {Pick<PromptForm, "pieceFor" | "joined">} */
const flat = { pieceFor: (content) => ({ role: "assistant", content }), joined: (pieces) => pieces };

/** @param {Json} item */
const isCall = ({ type }) => type === "function_call" || type === "custom_tool_call";

/** @type {Record<string, PromptForm>} */
export const promptForms = {
  openai: {
    ...flat,
    format: chat,
    list: "messages",
    piecesOf({ choices }) {
      const message = { content: null, ...choices[0].message, role: "assistant" }, calls = objectsIn(message.tool_calls);
      for (const call of calls) delete call.index;
      if (calls.length === 0) delete message.tool_calls;
      delete message.function_call; // the conversation has no result for it
      return [message];
    },
    callsIn: ({ tool_calls }) => objectsIn(tool_calls),
    resultsIn: (item) => (item.role === "tool" ? [item] : []),
    connect(call, exported, result, usedIds) {
      result.tool_call_id = call.id = unusedId(call.id, usedIds) ?? exported.id;
      if (!call.custom) Object.assign(call, { type: call.type || "function", function: validFunction({ ...call.function }, exported.function) });
    },
  },

  responses: {
    ...flat,
    format: responses,
    list: "input",
    piecesOf({ output }) {
      const items = objectsIn(output), isAlone = (/** @type {Json} */ item) => !items.some((other) => other !== item && other.call_id === item.call_id);
      const lacksResult = items.some((item) => item.type === "mcp_approval_request" || (item.call_id && !isCall(item) && isAlone(item)));
      const canExpire = items.some((item) => item.type === "reasoning" && !item.encrypted_content && !item.content?.length);
      if (!lacksResult && !canExpire && items.at(-1)?.type !== "reasoning") return items;
      // OpenAI rejects an item with an id if the reasoning before it is missing.
      const kept = items.filter((item) => isCall(item) || item.type === "message" || item.type === "compaction");
      for (const item of kept) delete item.id;
      return kept;
    },
    callsIn: (item) => (isCall(item) ? [item] : []),
    resultsIn: (item) => (item.type === "function_call_output" ? [item] : []),
    connect(call, exported, result, usedIds) {
      result.call_id = call.call_id = unusedId(call.call_id, usedIds) ?? exported.call_id;
      result.type = `${call.type}_output`;
      if (call.type === "function_call") validFunction(call, exported);
    },
  },

  anthropic: {
    format: anthropic,
    list: "messages",
    nameInPath,
    piecesOf: ({ content }) => objectsIn(content).filter(({ type, text }) => type !== "text" || text?.trim()),
    pieceFor: (text) => ({ type: "text", text }),
    joined: (blocks) => [{ role: "assistant", content: blocks.slice(0, blocks.findLastIndex(({ type }) => !/thinking$/.test(type)) + 1) }],
    callsIn: ({ content }) => objectsIn(content).filter(({ type }) => type === "tool_use"),
    resultsIn: ({ content }) => objectsIn(content).filter(({ type }) => type === "tool_result"),
    connect(call, { id, name, input }, result, usedIds) {
      result.tool_use_id = Object.assign(call, { id: unusedId(call.id, usedIds) ?? id, name, input }).id;
    },
    /** A run can end before the answer with the result of a provider's tool. A history can also lack the source of a citation. */
    completed(messages) {
      const blocks = messages.flatMap(({ content }) => content), calls = new Set(blocks.map(({ id }) => id)), answered = new Set(blocks.map(({ tool_use_id }) => tool_use_id));
      const isPaired = (/** @type {Json} */ { type, id, tool_use_id }) => (/tool_use$/.test(type) ? answered.has(id) : !tool_use_id || calls.has(tool_use_id));
      const found = new Set(blocks.filter(isPaired).flatMap(({ content }) => objectsIn(content)).flatMap(({ url }) => url ?? []));
      for (const block of blocks) {
        delete block.json;
        if (block.caller?.tool_id && !(calls.has(block.caller.tool_id) && answered.has(block.caller.tool_id))) delete block.caller;
        if (objectsIn(block.citations).some(({ url }) => !found.has(url))) delete block.citations;
      }
      return messages.map((message) => ({ ...message, content: message.content.filter(isPaired) }));
    },
  },

  gemini: {
    format: gemini,
    list: "contents",
    nameInPath,
    piecesOf: ({ candidates }) => objectsIn(candidates[0].content.parts).filter(({ text, thoughtSignature, functionCall }) =>
      (functionCall ? functionCall.name : text !== "" || thoughtSignature)),
    pieceFor: (text) => ({ text }),
    joined: (parts) => [{ role: "model", parts }],
    callsIn: ({ parts }) => objectsIn(parts).flatMap(({ functionCall }) => functionCall ?? []),
    resultsIn: ({ parts }) => objectsIn(parts).flatMap(({ functionResponse }) => functionResponse ?? []),
    connect(call, { args }, result) {
      delete call.willContinue;
      delete call.partialArgs;
      if (Object.keys(args).length > 0) call.args = args;
      const text = result.response.output, value = parsed(text); // the log has the value of a tool as a text
      Object.assign(result, { name: call.name, response: { output: typeof value === "object" && JSON.stringify(value) === text ? value : text } }, call.id && { id: call.id });
    },
  },
};

/**
 * @param {unknown} id
 * @param {Set<string>} usedIds
 */
const unusedId = (id, usedIds) => (typeof id === "string" && id !== "" && !usedIds.has(id) ? id : undefined);

/**
 * validFunction takes the repairs of the export. A model can write a name or arguments that its provider does not accept in a prompt.
 * @param {Json} own
 * @param {Json} exported
 */
function validFunction(own, exported) {
  const isValid = typeof own.arguments === "string" && (own.arguments.trim() || "{}") === exported.arguments;
  return Object.assign(own, { name: exported.name, arguments: isValid ? own.arguments : exported.arguments });
}

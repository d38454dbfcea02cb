// A node exports a conversation only in the formats of the providers' APIs. `historyFor` also offers the formats of two
// frameworks, OpenAI Agents and Mastra. This file converts the closest export into each of these.
import { objectsIn } from "./providers/provider-json.js";
/** @import { Json } from "../types.js" */

/**
 * For each framework: the export to request from the node, and the function that converts it.
 * @type {Record<string, { api: string, convert: (history: Json) => any }>}
 */
export const frameworks = {
  "openai-agents": { api: "responses", convert: ({ input }) => ({ input: forOpenAIAgents(input) }) },
  mastra: { api: "openai", convert: ({ messages }) => ({ messages: forMastra(messages) }) },
};

/**
 * Converts items of the Responses API into those of OpenAI Agents. Fields that the framework does not know go into
 * `providerData`, which it passes on to the provider unchanged.
 * @param {Json[]} items
 */
function forOpenAIAgents(items) {
  const toolNames = new Map(items.filter(({ name }) => name).map(({ call_id, name }) => [call_id, name]));
  return items.map((item) => {
    const { type, id, role, content, call_id: callId, summary, ...rest } = item;
    const status = "completed";
    if (role === "assistant")
      return { type: "message", id, role, status, ...rest, content: [content].flat().map(assistantPartOf) };
    if (role === "user") return { role, content: typeof content === "string" ? content : content.map(userPartOf) };
    if (role) return { role: "system", content };
    if (type === "function_call") return { type, id, callId, ...rest };
    if (type === "function_call_output")
      return { type: "function_call_result", callId, name: toolNames.get(callId), status, ...rest };
    if (type === "reasoning")
      return {
        type,
        id,
        content: objectsIn(summary).map(({ text }) => ({ type: "input_text", text })),
        providerData: { ...rest, content },
      };
    return type === "compaction" ? item : { type: "unknown", id, providerData: item };
  });
}

/** @param {Json | string} part */
function assistantPartOf(part) {
  if (typeof part === "string") return { type: "output_text", text: part };
  const { type, text, refusal, ...providerData } = part;
  return { type, ...(type === "refusal" ? { refusal } : { text }), providerData };
}

/** @param {Json} part */
function userPartOf({ image_url, file_data, file_url, file_id, ...part }) {
  if (part.type === "input_image") return { ...part, image: image_url ?? { id: file_id } };
  if (part.type !== "input_file") return part;
  const reference = file_url ? { url: file_url } : { id: file_id };
  return { ...part, file: file_data ?? reference };
}

/**
 * Converts messages of Chat Completions into those of the AI SDK, which Mastra takes.
 * @param {Json[]} messages
 */
function forMastra(messages) {
  const toolNames = new Map(
    messages.flatMap(({ tool_calls }) => objectsIn(tool_calls)).map((call) => [call.id, call.function.name]),
  );
  return messages.map(({ role, content, tool_calls, tool_call_id: toolCallId }) => {
    if (role === "system" || role === "developer") return { role: "system", content };
    if (role === "tool")
      return {
        role,
        content: [
          {
            type: "tool-result",
            toolCallId,
            toolName: toolNames.get(toolCallId),
            output: { type: "text", value: content },
          },
        ],
      };
    const calls = objectsIn(tool_calls).map(({ id, function: called }) => ({
      type: "tool-call",
      toolCallId: id,
      toolName: called.name,
      input: JSON.parse(called.arguments || "{}"),
    }));
    const parts = [content || []].flat().map(mastraPartOf); // the content is a string, a list, or missing
    return { role, content: [...parts, ...calls] };
  });
}

/** @param {Json | string} part */
function mastraPartOf(part) {
  if (typeof part === "string") return { type: "text", text: part };
  const { text = "", image_url, file, input_audio } = part;
  if (image_url) return { type: "image", image: image_url.url, mediaType: /^data:([^;,]+)/.exec(image_url.url)?.[1] };
  if (input_audio) return { type: "file", data: input_audio.data, mediaType: `audio/${input_audio.format}` };
  return file
    ? { type: "file", data: file.file_data ?? file.file_id, filename: file.filename, mediaType: "application/pdf" }
    : { type: "text", text };
}

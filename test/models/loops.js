// The loop for tools that a program has with each API.
import { boundTool } from "./bound-tool.js";
import { clients } from "./libraries.js";

export const model = "m";
const charge = boundTool("charge", ({ euros }) => ({ paid: euros }));
const asText = async (args) => JSON.stringify(await charge(args));

/** `ask` returns the items that a program adds to its prompt for a reply, and `answer` those for the results. */
export const apis = {
  openai: {
    list: "messages",
    question: (content) => ({ role: "user", content }),
    async ask(where, stream, messages) {
      const { completions } = (await clients.openai(where)).chat;
      const { message } = (
        await (stream
          ? completions.stream({ model, messages }).finalChatCompletion()
          : completions.create({ model, messages }))
      ).choices[0];
      return [message];
    },
    answer: ([{ tool_calls = [] }]) =>
      Promise.all(
        tool_calls.map(async (call) => ({
          role: "tool",
          tool_call_id: call.id,
          content: await asText(JSON.parse(call.function.arguments)),
        })),
      ),
  },
  responses: {
    list: "input",
    question: (content) => ({ role: "user", content }),
    async ask(where, stream, input) {
      const { responses } = await clients.openai(where);
      return (await (stream ? responses.stream({ model, input }).finalResponse() : responses.create({ model, input })))
        .output;
    },
    answer: (output) =>
      Promise.all(
        output
          .filter(({ call_id }) => call_id)
          .map(async (call) => ({
            type: "function_call_output",
            call_id: call.call_id,
            output: await asText(JSON.parse(call.arguments)),
          })),
      ),
  },
  anthropic: {
    list: "messages",
    question: (text) => ({ role: "user", content: [{ type: "text", text }] }),
    async ask(where, stream, messages) {
      const { beta } = await clients.anthropic(where);
      const request = { model, max_tokens: 1000, messages };
      return [
        {
          role: "assistant",
          content: (await (stream ? beta.messages.stream(request).finalMessage() : beta.messages.create(request)))
            .content,
        },
      ];
    },
    async answer([said]) {
      const content = await Promise.all(
        said.content
          .filter(({ type }) => type === "tool_use")
          .map(async ({ id, input }) => ({ type: "tool_result", tool_use_id: id, content: await asText(input) })),
      );
      return content.length > 0 ? [{ role: "user", content }] : [];
    },
  },
  gemini: {
    list: "contents",
    question: (text) => ({ role: "user", parts: [{ text }] }),
    async ask(where, stream, contents) {
      const { models } = await clients.google(where);
      const request = { model, contents };
      const chunks = stream
        ? await Array.fromAsync(await models.generateContentStream(request))
        : [await models.generateContent(request)];
      return [{ role: "model", parts: chunks.flatMap(({ candidates }) => candidates[0].content.parts) }];
    },
    async answer([said]) {
      const parts = await Promise.all(
        said.parts
          .flatMap(({ functionCall }) => functionCall ?? [])
          .map(async ({ id, name, args }) => ({
            functionResponse: { id, name, response: { output: await charge(args) } },
          })),
      );
      return parts.length > 0 ? [{ role: "user", parts }] : [];
    },
  },
};

export async function loop({ ask, answer }, where, stream, prompt) {
  for (let results; results?.length !== 0; prompt.push(...results)) {
    const said = await ask(where, stream, prompt);
    prompt.push(...said);
    results = await answer(said);
  }
}

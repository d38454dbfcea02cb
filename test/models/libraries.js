// One agent in each library. Apart from `fetch` and the tool's function, this is each library's ordinary code.
// Each gets { url, fetch, charge, stream }, and returns the function that replies to a user message, or the items of a
// history.
import process from "node:process";
import { z } from "zod";

// Nothing may call out.
Object.assign(process.env, {
  OPENAI_AGENTS_DISABLE_TRACING: "1",
  MASTRA_TELEMETRY_DISABLED: "1",
  LANGSMITH_TRACING: "false",
  LANGCHAIN_TRACING_V2: "false",
});

export const apiKey = "sk-the-secret-key";
const model = "m";
const description = "Charges a card";
const schema = {
  type: "object",
  properties: { euros: { type: "number" } },
  required: ["euros"],
  additionalProperties: false,
};
const parameters = z.object({ euros: z.number() });

export const clients = {
  openai: async ({ url, fetch, timeout }) =>
    new (await import("openai")).OpenAI({ apiKey, baseURL: `${url}/v1`, fetch, timeout }),
  anthropic: async ({ url, fetch }) =>
    new (await import("@anthropic-ai/sdk")).Anthropic({ apiKey, baseURL: url, fetch }),
  google: async ({ url, fetch }) =>
    new (await import("@google/genai")).GoogleGenAI({ apiKey, httpOptions: { baseUrl: url, fetch } }),
};

const messagesOf = (content) => (content[0].role ? content : [{ role: "user", content }]);

/** The form in which each library takes a history. */
export const historyForms = {
  openai: "openai",
  "@anthropic-ai/sdk": "anthropic",
  "@google/genai": "gemini",
  "OpenAI Agents": "openai-agents",
  "LangChain.js": "openai",
  Mastra: "mastra",
};

export const libraries = {
  async openai({ charge, stream, ...where }) {
    const client = await clients.openai(where);
    const tools = [
      {
        type: "function",
        function: { name: "charge", description, parameters: schema, parse: JSON.parse, function: charge },
      },
    ];
    return (system, content) =>
      client.chat.completions
        .runTools({ model, stream, tools, messages: [{ role: "system", content: system }, ...messagesOf(content)] })
        .finalContent();
  },

  async "@anthropic-ai/sdk"({ charge, stream, ...where }) {
    const client = await clients.anthropic(where);
    const { betaTool } = await import("@anthropic-ai/sdk/helpers/beta/json-schema");
    const tools = [betaTool({ name: "charge", description, inputSchema: schema, run: charge })];
    return async (system, content) =>
      (
        await client.beta.messages.toolRunner({
          model,
          max_tokens: 1000,
          stream,
          system,
          tools,
          messages: messagesOf(content),
        })
      ).content.at(-1).text;
  },

  async "@google/genai"({ charge, stream, ...where }) {
    const { models } = await clients.google(where);
    const tools = [
      {
        tool: async () => ({ functionDeclarations: [{ name: "charge", description, parametersJsonSchema: schema }] }),
        callTool: (calls) =>
          Promise.all(
            calls.map(async ({ name, args }) => ({
              functionResponse: { name, response: { output: await charge(args) } },
            })),
          ),
      },
    ];
    return async (systemInstruction, contents) => {
      const request = { model, contents, config: { systemInstruction, tools } };
      let text = "";
      for await (const { candidates } of stream
        ? await models.generateContentStream(request)
        : [await models.generateContent(request)]) {
        for (const part of candidates[0].content.parts)
          text = part.functionResponse ? "" : text + ((!part.thought && part.text) || "");
      }
      return text;
    };
  },

  async "OpenAI Agents"({ charge, stream, ...where }) {
    const { Agent, OpenAIResponsesModel, Runner, tool } = await import("@openai/agents");
    const settings = {
      name: "shop",
      model: new OpenAIResponsesModel(await clients.openai(where), model),
      tools: [tool({ name: "charge", description, parameters, execute: charge })],
    };
    return async (instructions, content) => {
      const result = await new Runner({ tracingDisabled: true }).run(
        new Agent({ ...settings, instructions }),
        content,
        { stream },
      );
      if (stream) for await (const _ of result);
      return result.finalOutput;
    };
  },

  async "LangChain.js"({ charge, stream, url, fetch }) {
    const [{ createAgent, tool }, { ChatOpenAI }] = await Promise.all([
      import("langchain"),
      import("@langchain/openai"),
    ]);
    // It would download a tokenizer.
    ChatOpenAI.prototype.getNumTokens = Object.getPrototypeOf(ChatOpenAI.prototype).getNumTokens = async () => 0;
    const chat = new ChatOpenAI({
      model,
      apiKey,
      streaming: stream,
      maxRetries: 0,
      configuration: { baseURL: `${url}/v1`, fetch },
    });
    const tools = [tool(charge, { name: "charge", description, schema: parameters })];
    return async (systemPrompt, content) =>
      (await createAgent({ model: chat, systemPrompt, tools }).invoke({ messages: messagesOf(content) })).messages.at(
        -1,
      ).text;
  },

  async Mastra({ charge, stream, url, fetch }) {
    const [{ Agent }, { createTool }, { createOpenAI }] = await Promise.all([
      import("@mastra/core/agent"),
      import("@mastra/core/tools"),
      import("@ai-sdk/openai"),
    ]);
    const { noopLogger } = await import("@mastra/core/logger");
    const tools = { charge: createTool({ id: "charge", description, inputSchema: parameters, execute: charge }) };
    const settings = {
      id: "shop",
      name: "shop",
      model: createOpenAI({ apiKey, baseURL: `${url}/v1`, fetch }).responses(model),
      tools,
    };
    return async (instructions, content) => {
      const agent = new Agent({ ...settings, instructions });
      agent.__setLogger(noopLogger); // it would print each crash
      const result = await agent[stream ? "stream" : "generate"](content);
      return (await result.steps).at(-1).text;
    };
  },
};

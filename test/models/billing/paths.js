// One agent for each way in which a model call reaches a run. Each has the tool `charge`, which can ask a model, too.
//
// An agent gets its run and a chat: `{ api, url, tier, lifetime, stream, inTool }`. `inTool` is the tool's work.
import { agentEvents } from "@runlog/client/ai-sdk";
import { fetchFor } from "@runlog/client/models";
import { counted } from "@runlog/client/tanstack";
import { generateText, streamText } from "ai";
import { z } from "zod";
import { adapters, aiSdkModels, aiSdkOptions, tanStackAdapters, tanStackCores } from "../adapters.js";
import { clients } from "../libraries.js";

/** The prompt of the call inside the tool. */
export const innerPrompt = "Summarize.";
const retry = { attempts: 3, delayMs: 1 };
const user = (content) => [{ role: "user", content }];

/** Sends one request with the provider's own library. */
async function request({ api, url, tier: service_tier, stream }, fetch, content) {
  const client = await clients[{ responses: "openai", gemini: "google" }[api] ?? api]({ url, fetch });
  const send = {
    openai: () =>
      client.chat.completions.create({
        model: "m",
        messages: user(content),
        service_tier,
        stream,
        ...(stream && { stream_options: { include_usage: true } }),
      }),
    responses: () => client.responses.create({ model: "m", input: content, service_tier, stream }),
    anthropic: () => client.messages.create({ model: "m", max_tokens: 1000, messages: user(content), stream }),
    gemini: () =>
      client.models[stream ? "generateContentStream" : "generateContent"]({ model: "m", contents: content }),
  };
  const reply = await send[api]();
  if (stream) await Array.fromAsync(reply);
}

const aiSdkSettings = (setup, charge) => ({
  ...aiSdkOptions({ ...setup, charge }),
  // The package for OpenAI sends a tier only to the models that it knows.
  ...(["openai", "responses"].includes(setup.api) && { model: aiSdkModels[setup.api](setup.url, "gpt-5") }),
  maxRetries: 1,
  providerOptions: { openai: { store: false, serviceTier: setup.tier } },
});

function askAiSdk(setup) {
  const { model, maxRetries, providerOptions } = aiSdkSettings(setup);
  const options = { model, maxRetries, providerOptions, prompt: innerPrompt };
  return setup.stream ? streamText({ ...options, onError() {} }).text : generateText(options);
}

const tanStackSettings = ({ api, tier, lifetime }) => ({
  debug: false,
  ...(api === "anthropic"
    ? { systemPrompts: [{ content: "Be brief.", metadata: { cache_control: { type: "ephemeral", ttl: lifetime } } }] }
    : { modelOptions: api === "gemini" ? {} : { service_tier: tier } }),
});

/**
 * `hides` names what a library does not pass on, for some APIs. The provider then does not use it. `omitsProvider` has
 * the APIs whose chunks do not name their provider.
 */
export const paths = {
  fetchFor: {
    async agent(run, setup) {
      await request(setup, fetchFor(run, { retry }), "One.");
      await run.step("tool", (step) => setup.inTool(() => request(setup, fetchFor(step, { retry }), innerPrompt)));
      await request(setup, fetchFor(run, { retry }), "Two.");
    },
    hasOwnLoop: true,
  },
  "AI SDK": {
    agent: (run, setup) =>
      adapters["AI SDK"](run, setup, {
        ...aiSdkSettings(setup, () => setup.inTool(() => askAiSdk(setup))),
        prompt: "Go.",
      }),
    hidesInTool: { openai: ["downgrade"], gemini: ["model"] },
  },
  agentEvents: {
    agent: (run, setup) =>
      agentEvents(
        streamText({
          ...aiSdkSettings(setup, () => setup.inTool(() => askAiSdk(setup))),
          prompt: "Go.",
          abortSignal: run.signal,
          onError() {},
        }),
        run.runId,
      ),
    hides: { openai: ["downgrade"], gemini: ["model"] },
  },
  "TanStack AI": {
    agent(run, setup) {
      const ask = (step) =>
        Array.fromAsync(
          tanStackCores[setup.api].chat({
            ...tanStackSettings(setup),
            adapter: counted(step, tanStackAdapters[setup.api](setup.url)),
            threadId: step.key,
            messages: user(innerPrompt),
          }),
        );
      const charge = (_, { step }) => setup.inTool(() => ask(step));
      return adapters["TanStack AI"](run, { ...setup, charge }, { ...tanStackSettings(setup), messages: user("Go.") });
    },
    hides: { openai: ["downgrade"], responses: ["downgrade"], anthropic: ["model"], gemini: ["model"] },
  },
  "the chunks of TanStack AI": {
    agent: ({ runId, threadId }, setup) =>
      tanStackCores[setup.api].chat({
        ...tanStackSettings(setup),
        adapter: tanStackAdapters[setup.api](setup.url),
        tools: [
          tanStackCores[setup.api]
            .toolDefinition({ name: "charge", description: "Charges", inputSchema: z.object({}) })
            .server(() => setup.inTool()),
        ],
        messages: user("Go."),
        runId,
        threadId,
      }),
    hides: { openai: ["tier"], responses: ["tier"], anthropic: ["model", "writes"], gemini: ["model"] },
    omitsProvider: ["anthropic", "gemini"], // their adapters need TanStack AI 0.58
  },
};

// Agents for the `invoke` of the AI SDK and of TanStack AI, with the real library of each provider.
import { createAnthropic } from "@ai-sdk/anthropic";
import { createGoogleGenerativeAI } from "@ai-sdk/google";
import { createOpenAI } from "@ai-sdk/openai";
import { invoke as invokeAiSdk } from "@runlog/client/ai-sdk";
import { invoke as invokeTanStack } from "@runlog/client/tanstack";
import * as newestCore from "@tanstack/ai";
import { createOpenaiChat, createOpenaiChatCompletions } from "@tanstack/ai-openai";
import { stepCountIs, streamText } from "ai";
import { core, createAnthropicChat, createGeminiChat } from "tanstack-providers";
import { z } from "zod";
import { apiKey } from "./libraries.js";

globalThis.AI_SDK_LOG_WARNINGS = false;

const inputSchema = z.object({ euros: z.number() });

/** The models of the AI SDK, by the names that `historyFor` has for their APIs. */
export const aiSdkModels = {
  openai: (url, model = "m") => createOpenAI({ apiKey, baseURL: `${url}/v1` }).chat(model),
  responses: (url, model = "m") => createOpenAI({ apiKey, baseURL: `${url}/v1` }).responses(model),
  anthropic: (url) => createAnthropic({ apiKey, baseURL: `${url}/v1` })("m"),
  gemini: (url) => createGoogleGenerativeAI({ apiKey, baseURL: `${url}/v1beta` })("m"),
};

export const tanStackAdapters = {
  openai: (url) => createOpenaiChatCompletions("m", apiKey, { baseURL: `${url}/v1`, maxRetries: 0 }),
  responses: (url) => createOpenaiChat("m", apiKey, { baseURL: `${url}/v1`, maxRetries: 0 }),
  anthropic: (url) => createAnthropicChat("m", apiKey, { baseURL: url, maxRetries: 0 }),
  gemini: (url) => createGeminiChat("m", apiKey, { httpOptions: { baseUrl: url } }),
};

/** The version of `@tanstack/ai` that npm installs with each adapter. */
export const tanStackCores = { openai: newestCore, responses: newestCore, anthropic: core, gemini: core };

/** Returns the options of `streamText` with the tool `charge`. */
export const aiSdkOptions = ({ api, url, charge }) => ({
  model: aiSdkModels[api](url),
  tools: { charge: { inputSchema, execute: charge } },
  stopWhen: stepCountIs(5),
  maxRetries: 0,
  providerOptions: { openai: { store: false } }, // otherwise a prompt has only the ids of earlier replies
});

/** Returns the options of `chat` with the tool `charge`. */
export function tanStackOptions({ api, url, charge, needsApproval }) {
  const definition = { name: "charge", description: "Charges a card", inputSchema, needsApproval };
  const tool = tanStackCores[api].toolDefinition(definition).server(charge);
  return { adapter: tanStackAdapters[api](url), tools: [tool], debug: false };
}

/** Each gets a run, `{ api, url, charge }`, and further options of its framework. */
export const adapters = {
  "AI SDK": (run, setup, options) => invokeAiSdk(run, streamText, { ...aiSdkOptions(setup), ...options }),
  "TanStack AI": (run, setup, options) =>
    invokeTanStack(run, tanStackCores[setup.api].chat, { ...tanStackOptions(setup), ...options }),
};

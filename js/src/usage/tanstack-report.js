// Reads the usage of a model call from the chunks of TanStack AI. Its adapters keep the provider's JSON to themselves,
// so the tier and the lifetime of cache writes come from the request.
//
// Anthropic and Gemini have only the requested model, and their adapters drop compactions. A reply of Claude that
// reaches `max_tokens` has no counts. No chunk shows the use of OpenAI's file search, code interpreter or image
// generation, or of Gemini's search or maps. So a request with one of them makes the cost incomplete. Without `invoke`,
// the request is unknown, and they leave no gap.
import { isObject } from "../json.js";
import { objectsIn } from "../models/providers/provider-json.js";
import { entryOf, withParts, withoutFilledZeros } from "./entries.js";
import { itemCounts } from "./provider-report.js";
/** @import { Json } from "../types.js" */

const outputTypes = /^((TEXT|REASONING)_MESSAGE_(CONTENT|CHUNK)|TOOL_CALL_(START|CHUNK))$/;
/**
 * The kinds of the providers' tools that have a price of their own, and whose calls the adapters drop. A request with
 * one of them gets a count that the node cannot price, because no chunk says whether the model has used it.
 */
const hiddenToolKinds = new Set([
  "openai.file_search",
  "openai.code_interpreter",
  "openai.image_generation",
  "gemini.google_search",
  "gemini.google_search_retrieval",
  "gemini.google_maps",
]);

/** Collects the usage of one call. The chunks come from an adapter, or from `chat`. */
export class TanstackReport {
  /** @type {{ provider?: string, api?: string, model?: string }} */
  #source;
  #body;
  #toolsWithHiddenCalls;
  /** @type {Json | undefined} */
  #usage;
  /** @type {unknown} */
  #model;
  /**
   * OpenAI's items for its searches.
   * @type {Json[]}
   */
  #searches = [];
  /** Whether the reply has begun. */
  hasOutput = false;

  /**
   * @param {Json} [adapter] without it, the chunks name the model
   * @param {Json} [options] of the adapter's call
   */
  constructor({ provider, name, api, model } = {}, { modelOptions, systemPrompts, messages, tools } = {}) {
    this.#source = { provider: provider ?? name, api, model };
    this.#body = { ...modelOptions, prompt: [systemPrompts, messages, tools] };
    this.#toolsWithHiddenCalls = objectsIn(tools).filter((tool) => hiddenToolKinds.has(tool.metadata?.__kind)).length;
  }

  /** @param {Json} chunk */
  add({ type, model, usage, metadata }) {
    if (outputTypes.test(type)) this.hasOutput = true;
    if (type === "TOOL_CALL_START") this.#searches.push(...objectsIn([metadata?.openai?.webSearchCall]));
    if (!this.#source.provider && isObject(metadata?.tanstack?.source)) this.#source = metadata.tanstack.source;
    this.#model = model || metadata?.tanstack?.model || this.#model;
    if (Array.isArray(usage) ? usage.length > 0 : isObject(usage))
      this.#usage = Array.isArray(usage) ? fromAgUi(usage[0], metadata?.tanstack?.usage) : usage;
  }

  get hasCounts() {
    return this.#usage !== undefined;
  }

  get hasProvider() {
    return this.#source.provider !== undefined;
  }

  entries() {
    const { provider, model } = this.#source;
    const requested = { provider, model, body: this.#body, hidesCacheLifetimes: provider === "anthropic" };
    const ofTools = { ...itemCounts(this.#searches), toolsWithHiddenCalls: this.#toolsWithHiddenCalls };
    const report = { model: this.#model, ...ofTools, ...this.#counts() };
    return [entryOf(requested, withoutFilledZeros(report, this.hasOutput))];
  }

  #counts() {
    if (!this.#usage) return {};
    const { promptTokens, completionTokens, totalTokens } = this.#usage;
    const { promptTokensDetails: ofInput, completionTokensDetails: ofOutput } = this.#usage;
    const { trafficType, toolUsePromptTokenCount, serverToolUse } = this.#usage.providerUsageDetails ?? {};
    const ofCache = withParts(0, ofInput?.cachedTokens, ofInput?.cacheWriteTokens) ?? 0;
    const isCacheApart = ofCache > promptTokens || countsCacheApart(this.#source);
    const apart = isCacheApart ? ofCache : 0;
    return {
      tier: trafficType,
      inputTokens: withParts(promptTokens, apart, toolUsePromptTokenCount),
      outputTokens: completionTokens,
      totalTokens: totalTokens && withParts(totalTokens, apart),
      reasoningTokens: ofOutput?.reasoningTokens,
      cachedInputTokens: ofInput?.cachedTokens,
      cacheWriteInputTokens: ofInput?.cacheWriteTokens,
      // Without the provider's name, nothing says whether `promptTokens` has them.
      cachedTokensOfUnknownProvider: this.#source.provider || isCacheApart ? 0 : ofCache,
      audioInputTokens: ofInput?.audioTokens,
      audioOutputTokens: ofOutput?.audioTokens,
      imageOutputTokens: ofOutput?.imageTokens,
      ...(serverToolUse && {
        webSearches: serverToolUse.webSearchRequests,
        webFetches: serverToolUse.webFetchRequests,
      }),
    };
  }
}

/**
 * `promptTokens` should include the cache. The adapter for Anthropic from before TanStack AI 1.0 leaves it out. That
 * adapter has no `api`, for which `chat` writes "text".
 * @param {{ provider?: string, api?: string }} source
 */
const countsCacheApart = ({ provider, api = "text" }) => provider === "anthropic" && api === "text";

/**
 * `chat` converts the counts of an adapter into an entry of AG-UI, and keeps the rest in its metadata. This undoes it.
 * @param {Json} entry
 * @param {Json} [rest]
 */
const fromAgUi = (entry, rest) => ({
  ...rest,
  promptTokens: entry?.inputTokens,
  completionTokens: entry?.outputTokens,
  totalTokens: entry?.totalTokens,
  promptTokensDetails: {
    cachedTokens: entry?.cachedInputTokens,
    cacheWriteTokens: entry?.cacheWriteInputTokens,
    ...rest?.promptTokensDetails,
  },
  completionTokensDetails: { reasoningTokens: entry?.reasoningTokens, ...rest?.completionTokensDetails },
});

/**
 * Reports whether a RUN_FINISHED or RUN_ERROR comes from TanStack AI, and so ends exactly one model call.
 * @param {Json} end
 */
export const isOfTanstack = ({ usage, metadata }) =>
  typeof usage?.promptTokens === "number" || (isObject(metadata?.tanstack) && !(usage?.length > 1));

// Reads the usage of a model call from the AI SDK. The SDK's own counts lack tiers, lifetimes of the cache, searches
// and advisors. So the provider's JSON counts wherever the SDK passes it on: in `raw` parts, and in `usage.raw`.
//
// What the SDK drops: a stream of Chat Completions has only the tier of the request, and a stream of Gemini only the
// requested model. OpenAI's search tool is recognized by the name `web_search`. With another name, the cost is
// incomplete.
import { isObject, tryParseJson } from "../json.js";
import { objectsIn } from "../models/providers/provider-json.js";
import { withoutFilledZeros } from "./entries.js";
import { ProviderReport, isAnthropic } from "./provider-report.js";
/** @import { Json } from "../types.js" */

/** The usual names of OpenAI's search tool. */
const searchTools = ["web_search", "web_search_preview"];

/** Collects the usage of one call from the parts of its stream. They come from a model, or from `streamText`. */
export class AiSdkReport {
  #provider;
  /** @type {Json} */
  #ofSdk = {};
  /**
   * The counts of the tools that the provider has run.
   * @type {Record<string, number>}
   */
  #toolCounts = {};
  #hasProviderJson = false;
  #hasOutput = false;

  /** @param {{ provider?: unknown, modelId?: unknown }} [model] */
  constructor(model) {
    this.#provider = new ProviderReport({});
    this.setModel(model);
  }

  /** @param {{ provider?: unknown, modelId?: unknown }} [model] the requested one */
  setModel({ provider, modelId } = {}) {
    Object.assign(this.#provider.requested, { provider, model: modelId });
  }

  /** @param {any} part of a stream. It can also be the whole result of `doGenerate` or `doStream` */
  add(part) {
    const { type, request, response, usage } = part;
    if (type === "text-delta" || type === "tool-call") this.#hasOutput = true;
    if (type === "raw") this.#addJson(part.rawValue);
    if (type === "tool-result" && part.providerExecuted !== false) this.#addToolResult(part);
    if (type === "custom" && part.kind === "anthropic.message_start")
      this.#provider.add(part.providerMetadata?.anthropic);
    if (request?.body) this.#provider.requested.body = objectIn(request.body);
    if (response?.body) this.#addJson(response.body);
    const model = type === "response-metadata" ? part.modelId : response?.modelId;
    if (model) this.#provider.add({ model });
    if (usage) this.#addUsage(usage, part.providerMetadata);
  }

  get hasCounts() {
    return this.#provider.hasCounts || this.#ofSdk.inputTokens > 0;
  }

  entries() {
    const { usage, hasCounts } = this.#provider;
    // Anthropic has the billed calls of its tools in its counts, and Gemini bills only its search queries.
    const knowsTools = this.#hasProviderJson || isAnthropic(usage) || "promptTokenCount" in usage;
    return this.#provider.entries({
      ...(!knowsTools && this.#toolCounts),
      ...(hasCounts ? { tier: this.#ofSdk.tier } : withoutFilledZeros(this.#ofSdk, this.#hasOutput)),
    });
  }

  /** @param {unknown} json */
  #addJson(json) {
    this.#hasProviderJson = true;
    this.#provider.add(json);
  }

  /** @param {Json} part the result of a tool that the provider has run */
  #addToolResult({ toolName, result, output = result }) {
    const ofWeb = (output?.action?.type ?? "search") === "search" ? "webSearches" : "webFetches";
    const name = searchTools.includes(toolName) ? ofWeb : "providerToolCalls";
    this.#toolCounts[name] = (this.#toolCounts[name] ?? 0) + 1;
  }

  /**
   * @param {Json} usage
   * @param {Json} [providerMetadata]
   */
  #addUsage(usage, providerMetadata) {
    const metadata = Object.assign({}, ...objectsIn(Object.values(providerMetadata ?? {})));
    // Older packages have the provider's counts only in their metadata.
    const raw = usage.raw ?? metadata.usageMetadata ?? metadata.usage;
    this.#provider.add({ usage: raw, candidates: [metadata] });
    const forAnHour = objectsIn(raw?.cacheDetails).find(({ ttl }) => ttl === "1h"); // Bedrock
    this.#ofSdk = {
      ...countsOf(usage),
      tier: metadata.serviceTier?.type ?? metadata.serviceTier,
      cacheWrite1hInputTokens: forAnHour?.inputTokens,
    };
  }
}

/**
 * Reads the SDK's own counts, which have three forms. A model reports objects such as `{ total, cacheRead }`, or plain
 * numbers if its `specificationVersion` is "v2". `streamText` reports numbers with details beside them.
 * @param {Json} usage
 */
export function countsOf(usage) {
  const { inputTokens: input, outputTokens: output, inputTokenDetails, outputTokenDetails } = usage;
  return {
    inputTokens: isObject(input) ? input.total : input,
    outputTokens: isObject(output) ? output.total : output,
    totalTokens: usage.totalTokens,
    reasoningTokens: output?.reasoning ?? outputTokenDetails?.reasoningTokens ?? usage.reasoningTokens,
    cachedInputTokens: input?.cacheRead ?? inputTokenDetails?.cacheReadTokens ?? usage.cachedInputTokens,
    cacheWriteInputTokens: input?.cacheWrite ?? inputTokenDetails?.cacheWriteTokens,
  };
}

/**
 * Returns the HTTP status of an error of the SDK, or 0. After retries, it returns the lowest of all attempts.
 * @param {any} error
 */
export function statusOf(error) {
  const statuses = [error?.errors ?? error].flat().map((attempt) => attempt?.statusCode ?? 0);
  return statuses.length > 0 ? Math.min(...statuses) : 0;
}

/** @param {unknown} body an object, or its JSON */
const objectIn = (body) => [typeof body === "string" ? tryParseJson(body) : body].find(isObject);

// Reads what a provider reports about the usage of a call, from the JSON of its reply. It knows Chat Completions,
// OpenAI's Responses, Anthropic's Messages and Gemini. The names of the counts tell them apart, because a framework
// passes that JSON on without naming the API.
//
// Any field can be missing or have another type. Nothing here throws for that, and `entryOf` checks the values.
import { isObject } from "../json.js";
import { emptyObject, objectsIn, overlay } from "../models/providers/provider-json.js";
import { entryOf, isCount, withParts } from "./entries.js";
/** @import { Json } from "../types.js" */
/** @import { Requested } from "./entries.js" */

/** For each API, a count that only it has. Responses has the same as Anthropic. */
const knownCounts = ["prompt_tokens", "completion_tokens", "input_tokens", "promptTokenCount", "totalTokenCount"];
/** By the type of an output item of Responses: the count of a tool that OpenAI runs and bills. */
const countByItemType = new Map([
  ["file_search_call", "fileSearches"],
  ["code_interpreter_call", "codeExecutions"],
  ["image_generation_call", "imageGenerations"],
]);
const countByServerTool = new Map([
  ["web_search_requests", "webSearches"],
  ["web_fetch_requests", "webFetches"],
]);

/** Collects the usage of one call from its reply, or from the frames of its stream. */
export class ProviderReport {
  /** The provider's counts. For each field, the newest value counts. */
  usage = emptyObject();
  /** @type {{ model?: unknown, tier?: unknown, billedSearches?: unknown }} */
  #reply = {};
  /**
   * The finished output items of Responses.
   * @type {Json[]}
   */
  #items = [];
  /** Gemini's search queries. A stream can repeat them. */
  #queries = new Set();
  /** Whether Gemini's reply has a source from Google Maps, which has a price of its own. */
  #usesMaps = false;

  /** @param {Requested} requested */
  constructor(requested) {
    this.requested = requested;
  }

  /** @param {any} frame a whole reply, or one JSON event of its stream */
  add(frame) {
    if (!isObject(frame)) return;
    const reply = [frame.message, frame.response].find(isObject) ?? frame;
    const known = this.#reply;
    known.model = reply.model || reply.modelVersion || known.model;
    known.tier = reply.service_tier || known.tier;
    known.billedSearches = reply.tool_usage?.web_search?.num_requests ?? known.billedSearches;
    const usage = reply.usage ?? reply.x_groq?.usage ?? reply.usageMetadata;
    if (isObject(usage)) overlay(this.usage, usage);
    if (frame.type === "response.output_item.done" && isObject(frame.item)) this.#items.push(frame.item);
    if (reply.output?.length > 0) this.#items = objectsIn(reply.output);
    for (const { groundingMetadata } of objectsIn(reply.candidates)) {
      for (const query of [groundingMetadata?.webSearchQueries].flat()) if (query) this.#queries.add(query);
      this.#usesMaps ||= objectsIn(groundingMetadata?.groundingChunks).some(({ maps }) => isObject(maps));
    }
  }

  get hasCounts() {
    return knownCounts.some((name) => name in this.usage);
  }

  /**
   * Returns one entry for each billed pass of a model.
   * @param {Json} [known] what a framework reports. The provider's own values win
   */
  entries(known) {
    const { model, tier, billedSearches } = this.#reply;
    const reports = this.hasCounts ? reportsOf(this.usage) : [{}];
    const last = reports.length - 1;
    reports[last] = {
      ...itemCounts(this.#items),
      ...(this.#queries.size > 0 && { webSearches: this.#queries.size }),
      ...(this.#usesMaps && { mapsGroundings: 1 }),
      ...defined(reports[last]),
      ...defined({ webSearches: billedSearches }),
    };
    return reports.map((report, index) =>
      entryOf(this.requested, { ...(index === last && known), ...defined({ model, tier }), ...defined(report) }),
    );
  }
}

/** @param {Json} report */
const defined = (report) => Object.fromEntries(Object.entries(report).filter(([, value]) => (value ?? "") !== ""));

/**
 * @param {Json} usage
 * @returns {Json[]}
 */
function reportsOf(usage) {
  if ("promptTokenCount" in usage || "totalTokenCount" in usage) return [geminiReport(usage)];
  if ("prompt_tokens" in usage || "completion_tokens" in usage) return [chatReport(usage)];
  return isAnthropic(usage) ? anthropicReports(usage) : [openaiReport(usage, "input", "output")];
}

/**
 * Without these fields, the counts of Anthropic and of Responses mean the same.
 * @param {Json} usage
 */
export const isAnthropic = (usage) =>
  !usage.input_tokens_details &&
  [
    "cache_read_input_tokens",
    "cache_creation_input_tokens",
    "iterations",
    "service_tier",
    "speed",
    "inference_geo",
  ].some((name) => name in usage);

/** @param {Json} usage */
function chatReport(usage) {
  const report = openaiReport(usage, "prompt", "completion");
  const { inputTokens: input, outputTokens: output, totalTokens: total } = report;
  if (!isCount(output) || !isCount(total)) return report;
  // Mistral counts audio only in the total. Other servers do that with reasoning, and bill it as output.
  if (usage.prompt_audio_seconds) return { ...report, inputTokens: total - output };
  return isCount(input) && total > input + output ? { ...report, outputTokens: total - input } : report;
}

/**
 * OpenAI's two APIs differ in two words: Chat Completions has `prompt_tokens` where Responses has `input_tokens`.
 * @param {Json} usage
 * @param {string} input
 * @param {string} output
 * @returns {Json}
 */
function openaiReport(usage, input, output) {
  const ofInput = usage[`${input}_tokens_details`] ?? {};
  const ofOutput = usage[`${output}_tokens_details`] ?? {};
  return {
    inputTokens: usage[`${input}_tokens`],
    outputTokens: usage[`${output}_tokens`],
    totalTokens: usage.total_tokens,
    reasoningTokens: ofOutput.reasoning_tokens,
    // Each provider and each gateway has its own fields for the cache.
    cachedInputTokens:
      ofInput.cached_tokens ?? usage.prompt_cache_hit_tokens ?? usage.cached_tokens ?? usage.num_cached_tokens,
    cacheWriteInputTokens: ofInput.cache_write_tokens ?? usage.cache_creation_input_tokens,
    cacheWrite1hInputTokens: ofInput.cache_creation_token_details?.ephemeral_1h_input_tokens,
    cacheWrite12hInputTokens: ofInput.cache_write_tokens_details?.ttl_12h_tokens,
    audioInputTokens: ofInput.audio_tokens,
    audioOutputTokens: ofOutput.audio_tokens,
    imageOutputTokens: ofOutput.image_tokens,
    webSearches: ofInput.web_search_requests ?? usage.num_search_queries,
    searchSources: usage.num_sources_used,
    citationTokens: usage.citation_tokens,
    ...serverToolCounts(usage),
  };
}

/**
 * A reply can take several billed passes, such as a compaction or an advisor. Only `iterations` has them all.
 * @param {Json} usage
 */
function anthropicReports(usage) {
  const iterations = objectsIn(usage.iterations);
  const reports = (iterations.length > 0 ? iterations : [usage]).map((pass) => ({
    model: pass.model,
    tier: usage.service_tier,
    speed: usage.speed,
    region: usage.inference_geo,
    inputTokens: withParts(pass.input_tokens, pass.cache_read_input_tokens, pass.cache_creation_input_tokens),
    outputTokens: pass.output_tokens,
    cachedInputTokens: pass.cache_read_input_tokens,
    cacheWriteInputTokens: pass.cache_creation_input_tokens,
    cacheWrite1hInputTokens: pass.cache_creation?.ephemeral_1h_input_tokens,
    // The model and the speed of the request are not the advisor's.
    ...(pass.type === "advisor_message" && { requestedModel: pass.model, speed: "standard" }),
  }));
  // Only the whole reply has these counts. They go to the last pass, so that they count once.
  const ofReply = { reasoningTokens: usage.output_tokens_details?.thinking_tokens, ...serverToolCounts(usage) };
  return reports.map((report, index) => (index === reports.length - 1 ? { ...report, ...ofReply } : report));
}

/**
 * Reads Anthropic's counts of its own tools, which gateways copy.
 * @param {Json} usage
 */
const serverToolCounts = ({ server_tool_use: counts }) =>
  Object.fromEntries(
    Object.entries(isObject(counts) ? counts : {}).map(([name, count]) => [
      countByServerTool.get(name) ?? name.replace(/_(.)/g, (_, letter) => letter.toUpperCase()),
      count,
    ]),
  );

/** @param {Json} usage */
function geminiReport(usage) {
  const { thoughtsTokenCount: thoughts, totalTokenCount: total } = usage;
  const input = withParts(usage.promptTokenCount, usage.toolUsePromptTokenCount);
  // Gemini leaves out a count of 0. Only the total shows that this is the reason.
  const candidates = usage.candidatesTokenCount ?? (isCount(total) && total === withParts(input, thoughts) ? 0 : null);
  const includesThoughts = isCount(total) && total === withParts(input, candidates) && candidates >= thoughts;
  const tokensOf = (/** @type {unknown} */ details, /** @type {string} */ wanted) =>
    objectsIn(details).find(({ modality }) => modality === wanted)?.tokenCount;
  return {
    tier: usage.trafficType ?? usage.serviceTier,
    inputTokens: input,
    outputTokens: includesThoughts ? candidates : withParts(candidates, thoughts),
    totalTokens: total,
    reasoningTokens: thoughts,
    cachedInputTokens: usage.cachedContentTokenCount,
    audioInputTokens: tokensOf(usage.promptTokensDetails, "AUDIO"),
    cachedAudioInputTokens: tokensOf(usage.cacheTokensDetails, "AUDIO"),
    audioOutputTokens: tokensOf(usage.candidatesTokensDetails, "AUDIO"),
    imageOutputTokens: tokensOf(usage.candidatesTokensDetails, "IMAGE"),
  };
}

/**
 * Counts the calls of OpenAI's own tools among the output items of Responses.
 * @param {Json[]} items
 */
export function itemCounts(items) {
  /** @type {Record<string, number>} */
  const counts = {};
  for (const { type, status, action } of items) {
    const ofWeb = (action?.type ?? "search") === "search" ? "webSearches" : "webFetches"; // others open or read a page
    const name = type === "web_search_call" && status !== "failed" ? ofWeb : countByItemType.get(type);
    if (name) counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}

// Converts what is known about a model call into the entries of its usage record. All adapters use this converter.
//
// A *report* has the field names of an entry, and the unchecked values of a provider or a framework. An *entry* has
// only valid values, and takes from the request what the reply does not say.
//
// A missing count stays missing, so that the node marks the sum as incomplete. A count that the node cannot price, such
// as `fileSearches`, does that to the cost.
/** @import { Json } from "../types.js" */

/**
 * @typedef {{ provider?: string, model?: string } & Record<string, string | number | undefined>} Usage an entry
 * @typedef {Object} Requested what a model call has asked for
 * @property {unknown} [provider]
 * @property {unknown} [model]
 * @property {Json} [body] the request, or a framework's settings and prompt. The settings have the provider's names
 * @property {boolean} [hidesCacheLifetimes] a framework drops the lifetimes of cache writes that the provider reports
 */

export const textFields = ["provider", "model", "requestedModel", "tier", "region"];
/** The counts of AG-UI. */
const tokenFields = [
  "inputTokens",
  "outputTokens",
  "totalTokens",
  "reasoningTokens",
  "cachedInputTokens",
  "cacheWriteInputTokens",
];
/** A record shares its append with others, so a provider's text must not make it too large. */
const maxTextChars = 256;

/**
 * Returns the entry for one billed pass of a model. For an empty report, it has only names.
 * @param {Requested} requested
 * @param {Json} report
 * @returns {Usage}
 */
export function entryOf(requested, report) {
  const { body = {} } = requested;
  const model = firstText(report.model, requested.model);
  const requestedModel = firstText(report.requestedModel, requested.model);
  const speed = report.speed ?? body.speed;
  const names = {
    provider: firstText(requested.provider),
    model,
    requestedModel: requestedModel === model ? undefined : requestedModel,
    tier:
      speed === "fast" ? speed : firstText(report.tier, body.service_tier, body.serviceTier?.type, body.serviceTier),
    region: firstText(report.region, body.inference_geo),
  };
  const counts = validCounts(report);
  if (counts.cacheWriteInputTokens > 0 && !isCount(report.cacheWrite1hInputTokens))
    Object.assign(counts, writesByLifetime(requested, counts.cacheWriteInputTokens));
  return { ...Object.fromEntries(Object.entries(names).filter(([, text]) => text)), ...counts };
}

/**
 * Returns the counts of a report that belong into an entry.
 * @param {Json} report
 * @returns {Record<string, number>}
 */
function validCounts(report) {
  const counts = Object.fromEntries(
    Object.entries(report).filter(
      ([name, count]) => isCount(count) && !textFields.includes(name) && (count > 0 || tokenFields.includes(name)),
    ),
  );
  const parts = counts.inputTokens + counts.outputTokens;
  if (!isCount(parts)) return counts;
  counts.totalTokens ||= parts;
  // Some providers count reasoning apart from the output. The total shows that.
  if (counts.totalTokens === parts + counts.reasoningTokens) counts.outputTokens += counts.reasoningTokens;
  return counts;
}

/**
 * @param {unknown} value
 * @returns {value is number}
 */
export const isCount = (value) => Number.isSafeInteger(value) && Number(value) >= 0;

/**
 * Adds the parts that a provider reports apart from a count. A missing part is 0. A missing count stays missing.
 * @param {unknown} count
 * @param {...unknown} parts
 */
export function withParts(count, ...parts) {
  const given = [count, ...parts.map((part) => part ?? 0)];
  return given.every(isCount) ? given.reduce((total, part) => total + part) : undefined;
}

/**
 * Removes the zeros with which a framework replaces missing counts. Each prompt has tokens, and so has each output.
 * The framework's total goes with them. It would tell the node that the missing count is 0.
 * @param {Json} report
 * @param {boolean} hasOutput
 * @returns {Json}
 */
export function withoutFilledZeros(report, hasOutput) {
  const inputTokens = report.inputTokens || undefined;
  const outputTokens = report.outputTokens || (inputTokens && !hasOutput ? report.outputTokens : undefined);
  const hasBoth = inputTokens !== undefined && outputTokens !== undefined;
  return { ...report, inputTokens, outputTokens, totalTokens: (hasBoth && report.totalTokens) || undefined };
}

/**
 * Adds entries up for a terminal event: by provider and model, and with only the fields of AG-UI. It leaves out the
 * models without any count.
 * @param {Usage[]} entries
 * @returns {Usage[]}
 */
export function sumsByModel(entries) {
  /** @type {Map<string, Json>} */
  const sums = new Map();
  for (const entry of entries) {
    const { provider, model } = entry;
    const key = JSON.stringify([provider, model]);
    for (const name of tokenFields.filter((field) => Number.isFinite(entry[field]))) {
      const sum = sums.get(key) ?? { provider, model };
      sums.set(key, sum);
      sum[name] = (sum[name] ?? 0) + entry[name];
    }
  }
  return [...sums.values()];
}

/**
 * Reports whether `sumsByModel` keeps all that an entry says, including that it lacks a count.
 * @param {Usage} entry
 */
export const isSummable = (entry) =>
  isCount(entry.inputTokens) &&
  isCount(entry.outputTokens) &&
  Object.keys(entry).every((name) => name === "provider" || name === "model" || tokenFields.includes(name));

/**
 * Returns the names of the model that has replied and of the requested one, as far as an entry has them.
 * @param {Usage} entry
 */
export const modelsIn = ({ model, requestedModel }) => [model, requestedModel].filter(Boolean);

/** @param {...any} values */
const firstText = (...values) =>
  values.find((value) => typeof value === "string" && value !== "")?.slice(0, maxTextChars);

/**
 * Takes the lifetime of cache writes from the request, for a reply that does not say it.
 * @param {Requested} requested
 * @param {number} writes
 */
function writesByLifetime({ body, hidesCacheLifetimes }, writes) {
  const lifetimes = cacheLifetimesIn(body);
  if (lifetimes.has("1h") && lifetimes.size === 1) return { cacheWrite1hInputTokens: writes };
  // Without any mark in the request, a gateway or the framework has asked for the cache.
  const isUnknown = lifetimes.has("1h") || (lifetimes.size === 0 && hidesCacheLifetimes);
  return isUnknown ? { cacheWritesOfUnknownLifetime: writes } : {};
}

/**
 * Returns the lifetimes of the marks with which a request asks Anthropic or Bedrock for a cache.
 * @param {Json | undefined} body
 */
function cacheLifetimesIn(body) {
  const lifetimes = new Set();
  const objects = new Set([body ?? {}]); // the loop also visits those that it adds
  for (const object of objects) {
    const mark = object.cache_control ?? object.cachePoint;
    if (mark) lifetimes.add(mark.ttl ?? "5m");
    for (const value of Object.values(object))
      if (Array.isArray(value) || value?.constructor === Object) objects.add(value);
  }
  return lifetimes;
}

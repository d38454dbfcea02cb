// The conversion of what providers and frameworks report into the entries of usage records.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AiSdkReport } from "../src/usage/ai-sdk-report.js";
import { ProviderReport } from "../src/usage/provider-report.js";
import { TanstackReport } from "../src/usage/tanstack-report.js";

/**
 * @param {import("../src/usage/call-meter.js").Report} report
 * @param {...unknown} items
 */
function entriesOf(report, ...items) {
  for (const item of items) report.add(item);
  return report.entries();
}

/** @type {(inputTokens: number, outputTokens: number) => object} */
const tokens = (inputTokens, outputTokens) => ({ inputTokens, outputTokens, totalTokens: inputTokens + outputTokens });

describe("the reply of a provider", () => {
  const read = (/** @type {unknown} */ reply, body = {}) => entriesOf(new ProviderReport({ body }), reply);

  it("gets no 0 for a count that is missing, null or text", () => {
    for (const bad of [undefined, null, "7", -1, 1.5]) {
      assert.deepEqual(read({ usage: { prompt_tokens: bad, completion_tokens: 2 } }), [{ outputTokens: 2 }]);
      assert.deepEqual(read({ usage: { input_tokens: bad, cache_read_input_tokens: 5, output_tokens: 2 } }), [
        { outputTokens: 2, cachedInputTokens: 5 },
      ]);
      assert.deepEqual(read({ usageMetadata: { promptTokenCount: 3, candidatesTokenCount: bad } }), [
        { inputTokens: 3 },
      ]);
    }
  });

  it("counts a surplus in the total as output only in Chat Completions, or if it is the reasoning", () => {
    assert.deepEqual(read({ usage: { prompt_tokens: 1, completion_tokens: 2, total_tokens: 9 } }), [tokens(1, 8)]);
    const usage = { input_tokens: 1, output_tokens: 2, total_tokens: 9 };
    assert.deepEqual(read({ usage }), [{ ...tokens(1, 2), totalTokens: 9 }]);
    assert.deepEqual(read({ usage: { ...usage, output_tokens_details: { reasoning_tokens: 6 } } }), [
      { ...tokens(1, 8), reasoningTokens: 6 },
    ]);
  });

  it("has the tier of the reply, or else that of the request", () => {
    assert.deepEqual(read({ service_tier: "default" }, { service_tier: "priority" }), [{ tier: "default" }]);
    assert.deepEqual(read({}, { service_tier: "priority" }), [{ tier: "priority" }]);
  });

  it("has one entry for each billed pass of Anthropic", () => {
    const own = { type: "message", input_tokens: 10, output_tokens: 1 };
    const iterations = [own, { type: "advisor_message", model: "large", input_tokens: 20, output_tokens: 2 }, own];
    const server_tool_use = { web_search_requests: 2, code_execution_requests: 1 };
    const usage = { input_tokens: 20, iterations, speed: "fast", inference_geo: "us", server_tool_use };
    const ofOwn = { model: "small-1", requestedModel: "small", tier: "fast", region: "us", ...tokens(10, 1) };
    assert.deepEqual(entriesOf(new ProviderReport({ model: "small" }), { model: "small-1", usage }), [
      ofOwn,
      { model: "large", region: "us", ...tokens(20, 2) },
      { ...ofOwn, webSearches: 2, codeExecutionRequests: 1 },
    ]);
  });

  it("counts the tools that OpenAI bills, and each query of Gemini once", () => {
    const search = (/** @type {string} */ type) => ({ type: "web_search_call", action: { type } });
    assert.deepEqual(read({ output: [search("search"), search("open_page"), { type: "file_search_call" }] }), [
      { webSearches: 1, webFetches: 1, fileSearches: 1 },
    ]);
    const chunk = { candidates: [{ groundingMetadata: { webSearchQueries: ["a", "b"] } }] };
    assert.deepEqual(entriesOf(new ProviderReport({}), chunk, chunk), [{ webSearches: 2 }]);
  });

  it("marks a reply of Gemini that has sources from Google Maps", () => {
    const from = (/** @type {object[]} */ ...groundingChunks) => ({
      candidates: [{ groundingMetadata: { groundingChunks } }],
    });
    const place = { maps: { placeId: "places/1" } };
    assert.deepEqual(entriesOf(new ProviderReport({}), from(place, place), from()), [{ mapsGroundings: 1 }]);
    assert.deepEqual(read(from({ web: { title: "A page" } })), [{}]);
  });
});

describe("the AI SDK", () => {
  it("gives its own counts for a provider with another format", () => {
    const raw = { cacheDetails: [{ ttl: "1h", inputTokens: 3 }] };
    const usage = { inputTokens: { total: 10, cacheWrite: 4 }, outputTokens: { total: 2 }, raw };
    const providerMetadata = { bedrock: { serviceTier: { type: "flex" } } };
    assert.deepEqual(entriesOf(new AiSdkReport(), { type: "finish", usage, providerMetadata }), [
      { tier: "flex", ...tokens(10, 2), cacheWriteInputTokens: 4, cacheWrite1hInputTokens: 3 },
    ]);
  });

  it("does not hide a missing count behind its 0", () => {
    const usage = { inputTokens: { total: 0 }, outputTokens: { total: 2 } };
    for (const raw of [undefined, { prompt_tokens: null, completion_tokens: 2 }])
      assert.deepEqual(entriesOf(new AiSdkReport(), { type: "finish", usage: { ...usage, raw } }), [
        { outputTokens: 2 },
      ]);
  });
});

describe("TanStack AI", () => {
  /** @type {(promptTokens: number, promptTokensDetails: object) => object} */
  const end = (promptTokens, promptTokensDetails) => ({
    type: "RUN_FINISHED",
    usage: { promptTokens, completionTokens: 50, totalTokens: promptTokens + 50, promptTokensDetails },
  });

  it("has the tokens of the cache once in its input", () => {
    for (const [adapter, promptTokens, inputTokens, unknown] of /** @type {any[]} */ ([
      [{ name: "openai" }, 1000, 1000],
      [{ name: "anthropic" }, 1000, 1600],
      [{ name: "anthropic", api: "anthropic-messages" }, 1000, 1000],
      [undefined, 400, 1000],
      [undefined, 1000, 1000, 600],
    ])) {
      const [entry] = entriesOf(new TanstackReport(adapter), end(promptTokens, { cachedTokens: 600 }));
      assert.deepEqual(
        [entry.inputTokens, entry.totalTokens, entry.cachedTokensOfUnknownProvider],
        [inputTokens, inputTokens + 50, unknown],
      );
    }
  });

  it("does not hide a missing count behind its 0 and its total", () => {
    assert.deepEqual(entriesOf(new TanstackReport(), end(0, {})), [{ outputTokens: 50 }]);
  });

  it("takes the lifetime of cache writes from the request, if that has only one", () => {
    for (const [lifetimes, expected] of /** @type {Array<[string[], unknown[]]>} */ ([
      [["5m"], [undefined, undefined]],
      [["1h"], [100, undefined]],
      [
        ["1h", "5m"],
        [undefined, 100],
      ],
      [[], [undefined, 100]],
    ])) {
      const systemPrompts = lifetimes.map((ttl) => ({ metadata: { cache_control: { ttl } } }));
      const report = new TanstackReport({ name: "anthropic" }, { systemPrompts });
      const [entry] = entriesOf(report, end(10, { cacheWriteTokens: 100 }));
      assert.deepEqual([entry.cacheWrite1hInputTokens, entry.cacheWritesOfUnknownLifetime], expected);
    }
  });
});

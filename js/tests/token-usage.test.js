import assert from "node:assert/strict";
import { it } from "node:test";
import { countsOf } from "../src/event-sources/token-usage.js";

it("TanStack's input tokens include those of the cache once", () => {
  const promptTokensDetails = { cachedTokens: 600, cacheWriteTokens: 100 };
  for (const promptTokens of [1000, 300]) {
    const usage = { promptTokens, completionTokens: 50, totalTokens: promptTokens + 50, promptTokensDetails };
    assert.deepEqual(JSON.parse(JSON.stringify(countsOf(usage))), [
      { inputTokens: 1000, outputTokens: 50, totalTokens: 1050, cachedInputTokens: 600, cacheWriteInputTokens: 100 },
    ]);
  }
});

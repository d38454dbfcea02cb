// Invented prices, and a provider's own bill for random calls. It shares no code with the package or the node.

const perMillion = (prices) => Object.fromEntries(Object.entries(prices).map(([name, usd]) => [name, usd / 1e6]));

/** The prices of one model, in LiteLLM's format. A tier or a long prompt multiplies all prices of tokens. */
function pricesOf(factor) {
  const base = {
    input_cost_per_token: 4,
    output_cost_per_token: 20,
    cache_read_input_token_cost: 0.4,
    cache_creation_input_token_cost: 5,
    cache_creation_input_token_cost_above_1hr: 8,
  };
  const variants = { "": 1, _priority: 2.5, _flex: 0.5, _above_200k_tokens: 2 };
  const prices = Object.entries(variants).flatMap(([suffix, times]) =>
    Object.entries(base).map(([name, usd]) => [name + suffix, usd * times * factor]),
  );
  const search = Object.fromEntries(["low", "medium", "high"].map((size) => [`search_context_size_${size}`, 0.01]));
  return { ...perMillion(Object.fromEntries(prices)), search_context_cost_per_query: search };
}

const factors = { m: 1, fallback: 7 };
export const priceFile = Object.fromEntries(
  Object.entries(factors).map(([model, factor]) => [model, pricesOf(factor)]),
);

/** Returns what the provider charges for a call, in dollars. */
export function chargeFor({ model, tier, fresh, reads, writes, lifetime, text, reasoning, searches }) {
  const isLong = fresh + reads + writes > 200_000;
  const times = factors[model] * (isLong ? 2 : 1) * ({ priority: 2.5, flex: 0.5 }[tier] ?? 1);
  const tokens = 4 * fresh + 0.4 * reads + (lifetime === "1h" ? 8 : 5) * writes + 20 * (text + reasoning);
  return (times * tokens) / 1e6 + 0.01 * searches;
}

/** For each API, the fields of a turn of mock.js with which its reply reports a call. */
export const reports = {
  openai: ({ model, tier, fresh, reads, text, reasoning }) => ({
    billed: {
      model,
      tier: tier ?? "default",
      usage: {
        prompt_tokens: fresh + reads,
        completion_tokens: text + reasoning,
        total_tokens: fresh + reads + text + reasoning,
        prompt_tokens_details: { cached_tokens: reads },
        completion_tokens_details: { reasoning_tokens: reasoning },
      },
    },
  }),
  responses: ({ model, tier, fresh, reads, text, reasoning, searches }, n) => ({
    before: Array.from({ length: searches }, (_, i) => ({
      id: `ws_${n}_${i}`,
      type: "web_search_call",
      status: "completed",
      action: { type: "search", query: "ferries" },
    })),
    billed: {
      model,
      tier: tier ?? "default",
      usage: {
        input_tokens: fresh + reads,
        output_tokens: text + reasoning,
        total_tokens: fresh + reads + text + reasoning,
        input_tokens_details: { cached_tokens: reads },
        output_tokens_details: { reasoning_tokens: reasoning },
      },
    },
  }),
  anthropic: ({ model, fresh, reads, writes, lifetime, text, reasoning, searches }) => ({
    billed: {
      model,
      usage: {
        input_tokens: fresh,
        cache_read_input_tokens: reads,
        cache_creation_input_tokens: writes,
        cache_creation: {
          ephemeral_5m_input_tokens: 0,
          ephemeral_1h_input_tokens: 0,
          [`ephemeral_${lifetime}_input_tokens`]: writes,
        },
        output_tokens: text + reasoning,
        server_tool_use: { web_search_requests: searches, web_fetch_requests: 1 },
        service_tier: "standard",
      },
    },
  }),
  gemini: ({ model, tier, fresh, reads, text, reasoning }) => ({
    billed: {
      model,
      usage: {
        promptTokenCount: fresh + reads,
        cachedContentTokenCount: reads,
        candidatesTokenCount: text,
        thoughtsTokenCount: reasoning,
        totalTokenCount: fresh + reads + text + reasoning,
        trafficType: tier ? `ON_DEMAND_${tier.toUpperCase()}` : "ON_DEMAND",
      },
    },
  }),
};

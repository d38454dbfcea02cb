// @ts-check
// Statistics of many days, for the tests and for the manual's picture. A run has the time of the node's clock, so no
// test can write old runs. The browser gets the node's real intervals instead, filled with these figures.

/** The share of each customer in all figures. */
const customers = { acme: 0.41, globex: 0.23, initech: 0.14, umbrella: 0.09, hooli: 0.07, stark: 0.06 };

/** The causes, with their shares of the failed runs. */
const causes = [
  { share: 0.6, value: "agent_failed", exception: "RateLimitError", message: "429 Too many tokens", step: "model#2" },
  { share: 0.3, value: "agent_failed", exception: "TimeoutError", message: "The CRM did not respond", step: "crm#1" },
  { share: 0.1, value: "timeout", message: "The run has reached its timeout." },
];

/**
 * @param {number} runs
 * @param {number} failed
 * @param {number} p50Ms
 */
export function subtotal(runs, failed, p50Ms) {
  const cancelled = Math.floor((runs - failed) / 40);
  return {
    runs: { completed: runs - failed - cancelled, failed, cancelled },
    toolCalls: 3 * runs,
    failedToolCalls: 2 * failed,
    inputTokens: 8000 * runs,
    cachedInputTokens: 3000 * runs,
    outputTokens: 900 * runs,
    cost: { usd: 0.025 * runs, complete: true },
    p50Ms,
    p99Ms: Math.round(p50Ms * (4 + (60 * failed) / runs)),
  };
}

/**
 * The load grows, and is lower at weekends. The last two intervals are bad ones.
 * @param {{start: number, end: number}} interval
 * @param {number} index
 * @param {unknown[]} all
 */
function load({ start, end }, index, all) {
  const isWeekend = [0, 6].includes(new Date((start + end) / 2).getUTCDay());
  const runs = Math.round((isWeekend ? 0.55 : 1) * (900 + 14 * index + ((index * 53) % 110)));
  const isBad = index >= all.length - 2;
  const failed = Math.round(runs * (isBad ? 0.16 : 0.01 + (index % 3) / 200));
  return { runs, failed, p50Ms: (isBad ? 7400 : 3900) + ((index * 271) % 700) };
}

/**
 * Fills the page's statistics. It must ask for days.
 * @param {import("playwright-core").Page} page
 */
export const withSampleMonth = (page) =>
  page.route("**/v1/stats?*", async (route) => {
    const url = new URL(route.request().url());
    url.searchParams.set("interval", "day");
    const real = await (await route.fetch({ url: url.href })).json();
    await route.fulfill({ json: filled(real, url.searchParams.get("by")) });
  });

/**
 * @param {{intervals: {start: number, end: number}[]}} real
 * @param {string | null} by
 */
function filled(real, by) {
  const loads = real.intervals.map(load);
  const runs = loads.reduce((sum, day) => sum + day.runs, 0);
  const failed = loads.reduce((sum, day) => sum + day.failed, 0);
  const total = subtotal(runs, failed, 4300);
  const { inputTokens, cachedInputTokens, outputTokens, cost, toolCalls, failedToolCalls } = total;
  const model = { provider: "example", model: "large-1", priceKey: "large-1" };
  return {
    ...real,
    runs: total.runs,
    cost,
    tools: [
      { name: "crm", calls: toolCalls, failed: failedToolCalls, interrupted: 0, denied: 0, p50Ms: 80, p99Ms: 900 },
    ],
    usage: [{ ...model, inputTokens, cachedInputTokens, outputTokens, cost }],
    intervals: real.intervals.map(({ start, end }, i) => ({
      start,
      end,
      ...subtotal(loads[i].runs, loads[i].failed, loads[i].p50Ms),
    })),
    groups: by === "cause" ? causeGroups(failed) : customerGroups(runs, failed),
  };
}

/** @param {number} failed */
const causeGroups = (failed) =>
  causes.map(({ share, value, exception, message, step }, i) => ({
    value,
    exception,
    cause: `${value}:${exception ?? ""}`,
    messages: { top: [{ text: message, runs: Math.round(share * failed) }] },
    steps: step && { top: [{ text: step.split("#")[0], runs: Math.round(share * failed) }] },
    ...subtotal(Math.round(share * failed), Math.round(share * failed), 9000),
    latestAt: Date.now() - 240_000 * 5 ** i,
    example: { runId: `run-${i}`, message, step },
  }));

/** @type {(runs: number, failed: number) => object[]} */
const customerGroups = (runs, failed) =>
  Object.entries(customers).map(([value, share], i, all) => ({
    value,
    ...subtotal(Math.round(share * runs), Math.round(all[i ^ 1][1] * failed), 3600 + ((i * 770) % 1900)),
  }));

// Uses the node in RUNLOG_SERVER through the types that openapi-typescript has generated.
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { components, paths } from "./generated/api.js";

const api = createClient<paths>({ baseUrl: process.env.RUNLOG_SERVER });
const path = { runId: "typescript" };
const question = { id: "u", role: "user", content: "Hi" };

const { data: run } = await api.POST("/v1/runs", {
  body: {
    ...path,
    agent: "typed",
    input: { messages: [question] },
    metadata: { score: 1 },
    limit: { key: "k", max: 1 },
  },
});
assert.equal(run?.metadata?.score, 1);

const { data: claim } = await api.POST("/v1/claims", {
  body: { holder: "h", agent: "typed", leaseMs: 600_000, waitMs: 60_000 },
});
const params = { path, header: { "Run-Epoch": claim?.runs[0].epoch } };
const text: components["schemas"]["Batch"] = { type: "TEXT_MESSAGE_CHUNK", messageId: "m", delta: "Hello" };
await api.POST("/v1/runs/{runId}/events", { params, body: text });
await api.POST("/v1/runs/{runId}/events", {
  params,
  body: [{ type: "TOOL_CALL_CHUNK", toolCallId: "c", toolCallName: "pay", parentMessageId: "m", delta: "{}" }],
});
const { error } = await api.POST("/v1/runs/{runId}/events", { params: { path }, body: text });
assert.equal(error?.currentEpoch, 1);

const { data: page } = await api.GET("/v1/runs/{runId}/events", { params: { path } });
assert(typeof page === "object"); // the route also has two forms that are text
assert.equal(page.events[1].event.delta, "Hello");

const { data: transcript } = await api.GET("/v1/runs/{runId}/transcript", { params: { path } });
assert.deepEqual(
  transcript?.messages.map(({ role, content }) => [role, content]),
  [
    ["user", "Hi"],
    ["assistant", "Hello"],
  ],
);
assert.equal(transcript?.messages[1].toolCalls?.[0].function.name, "pay");

await api.PATCH("/v1/runs/{runId}", { params, body: { metadata: { score: 2 } } });
const { data: thread } = await api.GET("/v1/threads/{threadId}", { params: { path: { threadId: path.runId } } });
assert.equal(thread?.activeRun?.metadata?.score, 2);

const user = "Zoë & Al, a=b+c";
const { data: paid } = await api.POST("/v1/runs", { body: { metadata: { user, paid: true } } });
await api.POST("/v1/runs", { body: { metadata: { user, paid: false } } });
const { data: found } = await api.GET("/v1/runs", { params: { query: { metadata: [`user=${user}`, "paid=true"] } } });
assert.deepEqual(
  found?.runs.map(({ runId }) => runId),
  [paid?.runId],
);

const { data: schedule } = await api.PUT("/v1/schedules/{scheduleId}", {
  params: { path: { scheduleId: "s" }, header: { "If-None-Match": "*" } },
  body: { cron: "@monthly", input: { messages: [question] } },
});
assert.equal(schedule?.zone, "UTC");

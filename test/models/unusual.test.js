// Whole responses in an unusual form. The tests of Python use the same table.
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { play } from "./stage.js";
import { fetchFor } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";

const cases = JSON.parse(readFileSync(new URL("unusual.json", import.meta.url), "utf8"));

/** Returns the status that the library gets, and the number of requests. */
async function ask(run, { path, body, frames }) {
  let requests = 0;
  const text = frames?.map((frame) => `data: ${JSON.stringify(frame)}\n\n`).join("") ?? JSON.stringify(body);
  const send = fetchFor(run, { fetch: async () => (requests++, new Response(text)) });
  const answer = await send(`http://127.0.0.1/v1${path}`, {
    method: "POST",
    body: JSON.stringify({ model: "m", max_tokens: 9, messages: [], stream: Boolean(frames) }),
  });
  await answer.text();
  return [answer.status, requests];
}

for (const unusual of cases) {
  it(`is requested once: ${unusual.name}`, async () => {
    const { result, messages } = await play((run) => ask(run, unusual));
    const calls = messages.flatMap(({ toolCalls = [] }) => toolCalls).map((call) => call.function.name);
    assert.deepEqual([result, calls], [[unusual.status, 1], unusual.calls]);
  });
}

it("a tool keeps its step if an older host has misread the name of its call", async () => {
  const unusual = cases.find(({ calls }) => calls.includes("pay"));
  const { runId } = await play(async (run, stop) => {
    await ask(run, unusual);
    await run.step(`call:pay:${hash("sha256", "{}").slice(0, 8)}`, () => "paid");
    await stop();
  });
  const { result } = await play(async (run) => (await ask(run, unusual), boundTool("pay", () => "paid again")({})), {
    runId,
  });
  assert.equal(result, "paid");
});

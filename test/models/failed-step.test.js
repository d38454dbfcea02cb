// A provider's library makes an error of its own from the response for a failed model call.
import assert from "node:assert/strict";
import { it } from "node:test";
import { fetchFor } from "@runlog/client/models";
import OpenAI from "openai";
import { originalFetch } from "./loopback-only.js";
import { cluster, play } from "./stage.js";

/** Returns the failure of an agent whose model call fails. `handle` gets the error and the run. */
async function failureWith(handle) {
  const fetch = async () => Response.json({ error: { message: "The prompt is too long." } }, { status: 400 });
  const { runId } = await play(async (run) => {
    const client = new OpenAI({ apiKey: "key", baseURL: cluster.url, fetch: fetchFor(run, { fetch }) });
    await client.chat.completions.create({ model: "m", messages: [] }).catch((error) => handle(error, run));
  });
  const response = await originalFetch(`${cluster.url}/v1/runs/${runId}/steps?consistency=linearizable`);
  return (await response.json()).failure;
}

it("the error of the library names the model call, also after another step", async () => {
  const failure = await failureWith(async (error, run) => {
    await run.step("undo", () => {});
    throw error;
  });
  assert.match(failure.step, /^model:/);
  assert.equal(failure.stepGuessed, undefined);
});

it("an error without a trace of the call leaves the guess to the node", async () => {
  const failure = await failureWith(() => Promise.reject(new Error("400")));
  assert.match(failure.step, /^model:/);
  assert.equal(failure.stepGuessed, true);
});

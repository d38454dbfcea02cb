// What the durable fetch stores of a request, and how the node reads the responses.
import assert from "node:assert/strict";
import { it } from "node:test";
import { cluster, mock, play } from "./stage.js";
import { fetchFor } from "@runlog/client/models";

const storing = (run) => fetchFor(run, { storeInstructions: true });
const send = async (fetch, url, body) => (await fetch(url, { method: "POST", body: JSON.stringify(body) })).text();
const treeOf = async ({ runId }) => (await fetch(`${cluster.url}/v1/runs/${runId}/steps`)).json();
const user = { role: "user", content: "Go." };

const requests = {
  "chat/completions": {
    model: "m",
    messages: [{ role: "developer", content: [{ type: "text", text: "Be brief." }] }, user],
    tools: [{ type: "function", function: { name: "pay" } }],
  },
  responses: { model: "m", instructions: "Be brief.", input: [user], tools: [{ type: "function", name: "pay" }] },
  messages: {
    model: "m",
    system: [{ type: "text", text: "Be brief." }],
    messages: [user],
    tools: [{ name: "pay" }],
    mcp_servers: [{ authorization_token: "a secret" }],
  },
  "models/m:": {
    systemInstruction: { parts: [{ text: "Be brief." }] },
    contents: [{ role: "user", parts: [{ text: "Go." }] }],
    tools: [{ functionDeclarations: [{ name: "pay" }] }],
  },
};

for (const [path, request] of Object.entries(requests)) {
  it(`a step shows both sides of ${path}, with and without a stream`, async () => {
    const { url } = mock.script({
      turns: [{ reasoning: "Hm.", text: "I pay.", calls: [{ name: "pay", args: { euros: 1 } }] }],
    });
    const isGemini = path.endsWith(":");
    const run = await play(async (run) => {
      await send(storing(run), `${url}/${path}${isGemini ? "generateContent" : ""}`, request);
      await send(storing(run), `${url}/${path}${isGemini ? "streamGenerateContent?alt=sse" : ""}`, {
        ...request,
        stream: true,
      });
    });
    const { steps, told } = await treeOf(run);
    const expected = [
      { instructions: "Be brief.", tools: ["pay"], settings: { model: "m" } },
      { text: "I pay.", calls: [{ name: "pay", arguments: '{"euros":1}' }] },
    ];
    assert.deepEqual(
      steps.map((step) => [told[step.told], step.answer]),
      [expected, expected],
    );
    assert.doesNotMatch(JSON.stringify(run.events), /Be brief/);
  });
}

it("instructions are stored only on request, and once for all hosts of a run", async () => {
  const { url } = mock.script({ turns: [{ text: "Answer {n}" }] });
  const agent =
    (...systems) =>
    async (run) => {
      for (const system of systems)
        await send(system === "private" ? fetchFor(run) : storing(run), `${url}/chat/completions`, {
          model: "m",
          messages: [{ role: "system", content: system }, user],
        });
    };
  const { runId } = await play(async (run, stop) => (await agent("one", "one", "two")(run), stop()));
  const run = await play(agent("one", "one", "two", "one", "three", "private"), { runId });
  assert.deepEqual(
    run.records.flatMap(({ instructions }) => instructions ?? []),
    ["one", "two", "three"],
  );
  const { steps, told } = await treeOf(run);
  assert.deepEqual(
    steps.map((step) => told[step.told]?.instructions),
    ["one", "one", "two", "one", "three", undefined],
  );
});

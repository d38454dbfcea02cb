// With the option `model`, the prompts of a thread are those of the SDK alone.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { mock, play } from "./stage.js";
import { fetchFor, historyFor } from "@runlog/client/models";
import { apis, loop, model } from "./loops.js";

const { kept, rejected, addresses, signed } = JSON.parse(
  readFileSync(new URL("originals.json", import.meta.url), "utf8"),
);
const calls = [
  { id: "functions.charge:{n}", name: "charge", args: { euros: 5 } },
  { id: `${"long".repeat(300)}{n}`, name: "charge", args: { euros: 7 } },
];

/** Plays a run whose first host stops after all its work, and returns the result. */
async function turn(threadId, content, work) {
  const results = [];
  const agent = async (run, stop) => results.push(await work(run)) === 1 && stop();
  const { runId, error } = await play(agent, {
    threadId,
    input: { messages: [{ id: crypto.randomUUID(), role: "user", content }] },
  });
  assert.equal(results.length, 1, error);
  assert.deepEqual([(await play(agent, { runId })).error, results[1]], [undefined, results[0]]);
  return results[0];
}

/** The SDKs add fields with null to the result of a stream. */
const promptsOf = ({ requests }, list) =>
  JSON.parse(
    JSON.stringify(
      requests.map(({ body }) => body[list]),
      (_, value) => value ?? undefined,
    ),
  );

for (const [name, api] of Object.entries(apis)) {
  describe(`the history for a model of ${name}`, () => {
    const turns = [
      { before: kept[name], reasoning: "Two items, {n}.", text: "I pay 🍕🍕🍕.", calls },
      { reasoning: "More, {n}.", calls },
      { reasoning: "Over, {n}.", text: "Done." },
    ];
    const agentOf =
      ({ url }, stream) =>
      async (run) => {
        const prompt = (await historyFor(run, name, { model }))[api.list];
        await loop(api, { url, fetch: fetchFor(run) }, stream, prompt);
        return prompt;
      };

    for (const stream of [true, false]) {
      it(`gives the prompts of the SDK alone, ${stream ? "with" : "without"} a stream`, async () => {
        const alone = mock.script({ turns });
        const durable = mock.script({ turns });
        const prompt = [];
        for (const question of ["Two, please.", "Again.", "Again."]) {
          prompt.push(api.question(question));
          await loop(api, alone, false, prompt);
          await turn(`${name}-${stream}`, question, agentOf(durable, stream));
        }
        assert.equal(alone.requests.length, 9);
        assert.deepEqual(promptsOf(durable, api.list), promptsOf(alone, api.list));
      });
    }

    it("keeps the agent's own texts and the limit, and gives other models the export", async () => {
      const agent = agentOf(mock.script({ turns }), true);
      await turn(name, "old ".repeat(2000), agent);
      await turn(
        name,
        "new ".repeat(2000),
        async (run) => (await run.step("greet", (step) => step.text("One moment.")), agent(run)),
      );
      await turn(name, "Thanks.", async (run) => {
        assert.deepEqual(await historyFor(run, name, { model: "other" }), await historyFor(run, name));
        const other = name === "openai" ? "gemini" : "openai";
        assert.deepEqual(await historyFor(run, other, { model }), await historyFor(run, other));
        const short = JSON.stringify(await historyFor(run, name, { model, maxChars: 6000 }));
        assert.deepEqual(short.match(/old old|One moment|functions.charge:\d/g), [
          "One moment",
          ...[4, 4, 5, 5].map((n) => `functions.charge:${n}`),
        ]);
        await assert.rejects(historyFor(run, name, { model: { modelId: "m" } }), /the name of a model/);
      });
    });
  });
}

for (const { what, api, turn: answer, lacks, has } of rejected) {
  it(`a history leaves out ${what}`, async () => {
    const { url } = mock.script({ turns: [{ text: "Done.", ...answer }] });
    const threadId = crypto.randomUUID();
    await turn(threadId, "Go.", (run) =>
      apis[api].ask({ url, fetch: fetchFor(run) }, false, [apis[api].question("Go.")]),
    );
    const history = JSON.stringify(await turn(threadId, "Go on.", (run) => historyFor(run, api, { model })));
    assert.match(history, new RegExp(has));
    assert.doesNotMatch(history, new RegExp(lacks));
  });
}

const post = async (run, url, body) =>
  (await fetchFor(run)(url, { method: "POST", body: JSON.stringify(body) })).text();

for (const { api, model: name, path } of addresses) {
  it(`a history finds the replies of ${name}`, async () => {
    const { url } = mock.script({ turns: [{ before: kept[api], text: "Done." }] });
    const threadId = crypto.randomUUID();
    await turn(threadId, "Go.", async (run) =>
      post(run, url + path, { anthropic_version: "1", ...(await historyFor(run, api)) }),
    );
    assert.match(
      JSON.stringify(await turn(threadId, "Go on.", (run) => historyFor(run, api, { model: name }))),
      /Summary 1|print\(1/,
    );
  });
}

it("a history finds the replies of runs whose ids begin alike", async () => {
  const { url } = mock.script({ turns: [{ reasoning: "Thought {n}", text: "Done {n}" }] });
  for (const runId of ["chat", "chat-1"]) {
    await play((run) => apis.openai.ask({ url, fetch: fetchFor(run) }, true, []), {
      runId,
      threadId: "alike",
      input: { messages: [{ id: `${runId}?`, role: "user", content: "Go." }] },
    });
  }
  const history = await turn("alike", "Go on.", (run) => historyFor(run, "openai", { model }));
  assert.deepEqual(JSON.stringify(history).match(/Thought \d/g), ["Thought 1", "Thought 2"]);
});

it("thinking has the same digests as in the Python package", async () => {
  const { messages } = await play((run) =>
    post(run, `${mock.script({ turns: [signed.turn] }).url}/messages`, signed.request),
  );
  assert.deepEqual(
    messages.flatMap(({ metadata }) => metadata ?? []),
    [signed.metadata, signed.metadata],
  );
});

// An unfinished step whose prompt a deploy has changed.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cluster, mock, play, recordsOf, said } from "./stage.js";
import { fetchFor } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";
import { OpenAI } from "openai";
import { until } from "../../js/tests/stage.js";
import { apiKey } from "./libraries.js";

const echo = { turns: [{ text: "{question} ({n})" }] };

/** Returns a function that asks a script with the SDK of OpenAI. */
const asker =
  (model) =>
  async (owner, content, system = "Be brief") => {
    const openai = new OpenAI({ apiKey, baseURL: `${model.url}/v1`, fetch: fetchFor(owner) });
    return (
      await openai.chat.completions
        .stream({
          model: "m",
          messages: [
            { role: "system", content: system },
            { role: "user", content },
          ],
        })
        .finalMessage()
    ).content;
  };

/** Runs one step with each function in turn. All but the last host stop just before the step ends. */
async function hosts(...versions) {
  let run;
  for (const [at, work] of versions.entries()) {
    run = await play(
      (run, stop) => run.step("job", (step) => work(step).then(at < versions.length - 1 ? stop : undefined)),
      { runId: run?.runId },
    );
    if (at < versions.length - 1) assert.equal(run.status, "released");
  }
  return run;
}

describe("a changed prompt", { concurrency: true }, () => {
  it("is sent if the old reply was cut off", async () => {
    const model = mock.script({ ...echo, faults: [{ hang: 2 }] });
    const ask = asker(model);
    const run = await hosts(
      (step) => Promise.race([ask(step, "old"), until("the request", () => model.requests.length)]),
      (step) => ask(step, "new"),
    );
    assert.deepEqual([run.result, said(run)], ["new (2)", ["assistant: new (2)"]]);
  });

  it("is sent after a step, and unchanged requests keep their replies", async () => {
    const ask = asker(mock.script(echo));
    const job = (word) => async (step) => [
      await ask(step, "plan"),
      await step.step("load", () => word),
      await ask(step, word),
      await ask(step, "title"),
    ];
    const sends = (step) => job("new")(step).finally(() => step.step("send", () => 1));
    assert.deepEqual((await hosts(job("old"), sends, sends)).result, ["plan (1)", "old", "new (4)", "title (3)"]);
  });

  it("gets no review of the old draft", async () => {
    const ask = asker(mock.script({ turns: [{ text: "{question} {system} ({n})" }] }));
    const job = (word) => async (step) => ask(step, "review", await ask(step, word, "draft"));
    assert.equal((await hosts(job("old"), job("new"))).result, "review new draft (3) (4)");
    assert.equal(
      (await hosts(job("old"), (step) => ask(step, "new", "draft"), job("new"))).result,
      "review new draft (7) (8)",
    );
  });

  it("is sent if parallel requests cannot tell their old replies apart", async () => {
    const ask = asker(mock.script({ turns: [{ text: "{system} ({n})" }] }));
    const job = (word) => (step) =>
      Promise.all(["kind", "harsh"].map((judge) => ask(step, "review", `${word} ${judge}`)));
    assert.match((await hosts(job("old"), job("new"))).result.join(), /^new kind \([34]\),new harsh \([34]\)$/);
  });

  for (const words of [
    ["old", "new"],
    ["old", "new", "old"],
  ]) {
    it(`binds later hosts to the reply that a step has used: ${words}`, async () => {
      const model = mock.script(echo);
      const ask = asker(model);
      const [other, used] = words.slice(-2);
      const asks = words.slice(0, -1).map((word) => (step) => ask(step, word));
      const acts = (word) => (step) => ask(step, word).then((text) => step.step("send", () => text));
      assert.match((await hosts(...asks, acts(used), acts(used))).result, new RegExp(`^${used}`));
      assert.equal(model.requests.length, 2);
      const { status, error } = await hosts(...asks, acts(used), acts(other));
      assert.match(`${status}: ${error}`, /The prompt has changed/);
    });
  }

  it("gives its tool call another id than the old reply has", async () => {
    const ask = asker(mock.script({ turns: [{ calls: [{ name: "charge", args: {}, id: "call_0" }] }] }));
    const charge = boundTool("charge", () => "paid");
    const { messages } = await hosts(
      (step) => ask(step, "old"),
      (step) => ask(step, "new").then(() => charge.in(step)({}, { toolCallId: "call_0" })),
    );
    const ids = messages.flatMap(({ toolCalls = [] }) => toolCalls.map(({ id }) => id));
    assert.deepEqual([new Set(ids).size, messages.at(-1).toolCallId], [2, ids[1]]);
  });

  for (const [what, act] of Object.entries({
    step: (step) => step.step("send", () => 1),
    tool: (step) => boundTool("mail", () => 1).in(step)({}),
    child: (step) => step.defer("clean", {}, { agent: "nobody" }),
  })) {
    it(`diverges after a ${what}`, async () => {
      const model = mock.script(echo);
      const job = (word) => (step) => asker(model)(step, word).then(() => act(step));
      const { error } = await hosts(job("old"), job("new"));
      assert.deepEqual([error.code, model.requests.length], ["steps_diverged", 1]);
      assert.match(error.message, /The prompt has changed, and a later step may have used the old reply/);
    });
  }

  it("cannot repeat an effect, because the log knows a step before it acts on a reply", async () => {
    const ask = asker(mock.script(echo));
    const { result } = await play((run) =>
      run.step("job", async (step) => {
        await ask(step, "old");
        return step.step("send", async () => (await recordsOf(run.runId)).at(-1).begin);
      }),
    );
    assert.equal(result, "job#1/send#1");
  });

  it("diverges outside steps", async () => {
    const ask = asker(mock.script(echo));
    const { runId } = await play((run, stop) => ask(run, "old").then(stop));
    assert.match(
      (await play((run) => ask(run, "new"), { runId })).error.message,
      /The prompt has changed, and the request is not inside a step/,
    );
  });

  for (const [what, script, prompt] of [
    ["a rejected request", { ...echo, faults: [{ status: 400 }] }, ["new"]],
    ["a useless reply", echo, ["new"]],
    ["a useless reply to the system prompt", echo, ["old", "Write JSON"]],
  ]) {
    it(`repairs ${what} in a retry`, async () => {
      const ask = asker(mock.script(script));
      const failed = await play((run) => run.step("job", async (step) => JSON.parse(await ask(step, "old"))));
      const { runId } = await cluster.log.retry(failed.runId);
      assert.equal(
        (await play((run) => run.step("job", (step) => ask(step, ...prompt)), { runId })).result,
        `${prompt[0]} (2)`,
      );
    });
  }
});

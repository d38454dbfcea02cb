// Which call gets the result of a tool. In pairing.json, a model makes `calls`, the program `uses` the tool, and no
// request follows.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { mock, play, said } from "./stage.js";
import { fetchFor, leaveCallsOpen } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";
import { crashTest } from "@runlog/client/testing";
import { apis } from "./loops.js";

const cases = JSON.parse(readFileSync(new URL("pairing.json", import.meta.url), "utf8"));

const scripted = (calls) => mock.script({ turns: [{ calls }, { text: "Done." }] });
const refunds = (calls = [{ order: "A" }, { order: "B" }]) =>
  scripted(calls.map((args, at) => ({ id: `c${at}`, name: "refund", args })));
const ask = (run, { url }, ...more) =>
  apis.openai.ask({ url, fetch: fetchFor(run) }, false, [apis.openai.question("Go."), ...more]);
const resultsOf = ({ messages }) =>
  Object.fromEntries(
    messages.filter(({ role }) => role === "tool").map(({ toolCallId, content }) => [toolCallId, content]),
  );
const toolMessage = (id, content) => ({ role: "tool", tool_call_id: id, content });

async function onTwoHosts(before, after = before) {
  const run = await play(after, { runId: (await play(async (run, stop) => (await before(run), stop()))).runId });
  assert.equal(run.status, "completed", run.error);
  return run;
}

for (const [name, { calls, uses, id, results }] of Object.entries(cases)) {
  it(name, async () => {
    let count = 0;
    const where = refunds(calls);
    const refund = boundTool("refund", () => `use ${count++}`);
    const run = await onTwoHosts(async (run) => {
      await ask(run, where);
      for (const [at, args] of uses.entries()) assert.equal(await refund(args, { toolCallId: id }), `use ${at}`);
      leaveCallsOpen(run);
    });
    assert.deepEqual([resultsOf(run), count], [results, uses.length]);
  });
}

const answers = {
  openai: ([{ tool_calls }], texts) => tool_calls.map(({ id }, at) => toolMessage(id, texts[at])),
  responses: (output, texts) =>
    output.map(({ call_id }, at) => ({ type: "function_call_output", call_id, output: texts[at] })),
  anthropic: ([{ content }], texts) => [
    {
      role: "user",
      content: content.map(({ id }, at) => ({ type: "tool_result", tool_use_id: id, content: texts[at] })),
    },
  ],
  gemini: (_, texts) => [
    { role: "user", parts: texts.map((output) => ({ functionResponse: { name: "refund", response: { output } } })) },
  ],
};

for (const [name, api] of Object.entries(apis)) {
  for (const point of ["tools", "request", "answer"]) {
    it(`the next request to ${name} pairs the results, with a takeover after the ${point}`, async () => {
      const { url } = scripted([..."ABCD"].map((order) => ({ name: "refund", args: { order } })));
      const effects = [];
      const refund = boundTool("refund", (order) => (effects.push(order), order === "B" ? "half" : "all"));
      const agent = async (run, stop) => {
        const reach = (here) => here === point && !run.takenOver && stop();
        const prompt = [api.question("Go.")];
        const calls = await api.ask({ url, fetch: fetchFor(run) }, false, prompt);
        const texts = ["declined", ...(await Promise.all([..."DCB"].map((order) => refund(order)))).reverse()];
        await reach("tools");
        const late = fetchFor(run, {
          fetch: async (...request) => (await run.step("sent", () => {}), await reach("request"), fetch(...request)),
        });
        await api.ask({ url, fetch: late }, false, [...prompt, ...calls, ...answers[name](calls, texts)]);
        await reach("answer");
      };
      const run = await play(agent, { runId: (await play(agent)).runId });
      assert.deepEqual(
        run.messages[0].toolCalls.map(({ id }) => resultsOf(run)[id]),
        ["declined", "half", "all", "all"],
      );
      assert.deepEqual(
        [
          said(run).at(-1),
          effects.sort().join(""),
          run.events.filter(({ type }) => type === "TOOL_CALL_RESULT").length,
        ],
        ["assistant: Done.", "BCD", 4],
      );
    });
  }
}

it("the pairing survives each crash", async () => {
  const where = refunds();
  await crashTest(
    async (effect) => {
      const refund = boundTool("refund", (order, { key }) => (effect("refund", key), order));
      return async (run) =>
        void (await ask(
          run,
          where,
          ...(await ask(run, where)),
          toolMessage("c0", "declined"),
          toolMessage("c1", await refund("B")),
        ));
    },
    { timeoutMs: 150_000 },
  );
});

it("a tool keeps the step that commit e089cd4c has chosen in a tie", async () => {
  const where = refunds();
  const refund = boundTool("refund", (order) => `new ${order}`);
  const run = await onTwoHosts(
    async (run) => (await ask(run, where), run.tool("c0", () => "old A")),
    async (run) => {
      await ask(
        run,
        where,
        ...(await ask(run, where)),
        toolMessage("c0", await refund("A")),
        toolMessage("c1", await refund("B")),
      );
    },
  );
  assert.deepEqual(resultsOf(run), { c0: "old A", c1: "new B" });
});

it("the only call keeps its step although the arguments differ on each host", async () => {
  let count = 0;
  const where = refunds([{ when: "today" }]);
  const refund = boundTool("refund", () => `use ${count++}`);
  const run = await onTwoHosts(async (run) => (await ask(run, where), refund({ day: run.epoch })));
  assert.deepEqual([resultsOf(run), count], [{ c0: "use 0" }, 1]);
});

it("an id that two replies share pairs nothing", async () => {
  const [first, second] = [refunds(), refunds([{ order: "C" }, { order: "D" }])];
  const refund = boundTool("refund", (order) => order);
  const run = await onTwoHosts(async (run) => {
    await ask(run, first);
    await ask(run, second);
    await ask(run, second, toolMessage("c0", await refund("C")));
  });
  assert.deepEqual(resultsOf(run), {});
});

it("a tie does not let a tool run for a call with an interrupt", async () => {
  const where = refunds();
  const refund = boundTool("refund", (order) => order);
  const run = await play(async (run) => {
    await ask(run, where);
    run.interrupt("ok", { toolCallId: "c1" });
    await refund("A");
    await assert.rejects(refund("B"), { code: "not_approved" });
  });
  assert.equal(run.status, "waiting", run.error);
});

it("different calls of an earlier run can tie, too", async () => {
  const threadId = crypto.randomUUID();
  const next = (agent) =>
    play(agent, { threadId, input: { messages: [{ id: crypto.randomUUID(), role: "user", content: "Go." }] } });
  await next((run) => ask(run, refunds([{ order: "A" }, { euros: 5 }])));
  const { result, events } = await next(() => boundTool("refund", () => "done")({ order: "A", euros: 5 }));
  assert.deepEqual([result, events.filter(({ type }) => type === "TOOL_CALL_RESULT")], ["done", []]);
});

it("a call without an id gets its result after an equal one was declined", async () => {
  const turn = { calls: [{ name: "refund", args: { order: "A" } }] };
  const { url } = mock.script({ turns: [turn, turn, { text: "Done." }] });
  const run = await onTwoHosts(async (run) => {
    const prompt = [apis.gemini.question("Go.")];
    const where = { url, fetch: fetchFor(run) };
    for (const tool of [() => "declined", boundTool("refund", () => "paid")])
      prompt.push(
        ...(await apis.gemini.ask(where, false, prompt)),
        ...answers.gemini([], [await tool({ order: "A" })]),
      );
    await apis.gemini.ask(where, false, prompt);
  });
  assert.deepEqual(
    run.messages.flatMap(({ toolCalls = [] }) => toolCalls).map(({ id }) => resultsOf(run)[id]),
    ["declined", "paid"],
  );
});

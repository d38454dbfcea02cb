// A run must not complete if its last reply calls a bound tool, and nobody has handled that call.
import assert from "node:assert/strict";
import { it } from "node:test";
import { cluster, mock, play } from "./stage.js";
import { bindToRun, durableTool, fetchFor, leaveCallsOpen } from "@runlog/client/models";

const pay = durableTool("pay", ({ euros }) => `paid ${euros}`);
const calls = [5, 7].map((euros) => ({ id: `c${euros}`, name: "pay", args: { euros } }));
const calling = mock.script({ turns: [{ calls }] });
const talking = mock.script({ turns: [{ text: "Reply {n}" }] });

async function ask(owner, { model = calling, ...options } = {}) {
  const body = JSON.stringify({ model: "m", messages: [{ role: "user", content: model === calling ? "Pay" : "Hi" }] });
  await fetchFor(owner, options)(`${model.url}/chat/completions`, { method: "POST", body });
}

const payBoth = (tool) => Promise.all(calls.map(({ id, args }) => tool(args, { toolCallId: id })));
const result = (toolCallId) => ({ type: "TOOL_CALL_RESULT", messageId: `r-${toolCallId}`, toolCallId, content: "no" });

/** What an agent does after it has bound the tool, by the status or the error of its run. */
const agents = {
  tool_call_skipped: {
    "runs no tool": (run) => ask(run),
    "runs one of two": async (run, tool) => (await ask(run), tool({ euros: 5 })),
    "gets the reply in a step": (run) => run.step("ask", (step) => ask(step)),
    "only writes a title afterwards": async (run) => (await ask(run), ask(run, { model: talking, silent: true })),
    "has run the tool only before the reply": async (run, tool) => (await tool({ euros: 5 }), ask(run)),
  },
  completed: {
    "runs both tools": async (run, tool) => (await ask(run), payBoth(tool)),
    "runs them in a step": async (run) => (await ask(run), run.step("all", (step) => payBoth(bindToRun(pay, step)))),
    "runs them with arguments that fit both": async (run, tool) => (await ask(run), tool({ cents: 500 })),
    "emits the results": async (run) => (await ask(run), run.step("no", (s) => s.emit(result("c5"), result("c7")))),
    "gets a later reply": async (run) => (await ask(run), run.step("more", (step) => ask(step, { model: talking }))),
    "gets a silent reply": (run) => ask(run, { silent: true }),
    "leaves the calls open": async (run) => (await ask(run), leaveCallsOpen(run)),
    "says so in a step": (run) => run.step("loop", async (step) => (await ask(step), leaveCallsOpen(run))),
  },
  waiting: {
    "asks for an approval": async (run) => (await ask(run), run.interrupt("ok", { toolCallId: "c5" })),
  },
};

for (const [wanted, byName] of Object.entries(agents)) {
  for (const [name, work] of Object.entries(byName)) {
    it(`${wanted} if the agent ${name}, also after a takeover`, async (t) => {
      t.mock.method(console, "warn", () => {});
      const agent = (run) => work(run, bindToRun(pay, run));
      const { runId } = await play((run, stop) => agent(run).then(stop));
      for (const run of [await play(agent), await play(agent, { runId })])
        assert.equal(run.events.at(-1).code ?? run.status, wanted);
    });
  }
}

const hold = (run) => run.step("hold", (step) => (bindToRun(pay, step), ask(step)));
const bind = (run) => run.step("bind", (step) => void bindToRun(pay, step));

for (const [wanted, name, agent] of [
  ["tool_call_skipped", "gets the reply there", hold],
  ["tool_call_skipped", "has got the reply before", async (run) => (await ask(run), bind(run))],
  ["tool_call_skipped", "gets the reply afterwards", async (run) => (await bind(run), ask(run))],
  ["completed", "gets a later reply", async (run) => (await hold(run), ask(run, { model: talking }))],
  ["completed", "leaves the calls open", async (run) => (await hold(run), leaveCallsOpen(run))],
]) {
  it(`${wanted} on a new host if the agent binds the tool only in a step, and ${name}`, async (t) => {
    t.mock.method(console, "warn", () => {});
    const { runId } = await play((run, stop) => agent(run).then(stop));
    const run = await play(agent, { runId });
    assert.equal(run.events.at(-1).code ?? run.status, wanted);
  });
}

it("the record of a step that has run its tools does not name them", async () => {
  const loop = async (step, tool) => (await ask(step), payBoth(tool));
  const { status, records } = await play((run) => run.step("loop", (step) => loop(step, bindToRun(pay, step))));
  assert.deepEqual([status, records.filter(({ notes }) => notes)], ["completed", []]);
});

it("a tool that the run has not bound is left to the frontend", async () => {
  const other = durableTool("other", () => {});
  assert.equal((await play((run) => (bindToRun(other, run), ask(run)))).status, "completed");
});

it("a retry runs the skipped tools", async () => {
  const failed = await play((run) => (bindToRun(pay, run), ask(run)));
  const { runId } = await cluster.log.retry(failed.runId);
  const retry = await play(async (run) => (await ask(run), payBoth(bindToRun(pay, run))), { runId });
  assert.deepEqual([retry.status, retry.result], ["completed", ["paid 5", "paid 7"]]);
});

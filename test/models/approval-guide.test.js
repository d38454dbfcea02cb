// Runs the snippets of docs/howto/approvals.md.
import assert from "node:assert/strict";
import { it } from "node:test";
import { blocksOf } from "../../js/tests/manual.js";
import { cluster, play } from "./stage.js";
import { historyFor } from "@runlog/client/models";

/** @type {any} */
const AsyncFunction = (async () => {}).constructor;
const snippet = (text) => blocksOf("docs/howto/approvals.md", []).find(({ code }) => code.includes(text)).code;
const approvedCalls = snippet("toolCall?.name");
const user = () => ({ id: crypto.randomUUID(), role: "user", content: "Hello" });
const approval = (interruptId) => ({ resume: [{ interruptId, status: "resolved", payload: { approved: true } }] });
const never = () => new Promise(() => {});

/** Returns a thread that asks about the call "c1", and for staff about "staff" if `withStaff` is set. */
async function asking({ withStaff = false } = {}) {
  const threadId = crypto.randomUUID();
  const ask = async (run) => {
    await run.step("model", (step) => step.toolCall("c1", "refund", { order: 1 }));
    run.interrupt("c1", { toolCallId: "c1", expects: "approval" });
    if (withStaff) run.interrupt("staff", { needs: "write" });
  };
  await play(ask, { threadId, input: { messages: [user()] } });
  return threadId;
}

/** Returns an agent that runs the approved calls, and returns what its model then reads. */
const loopWith =
  (refund, code = approvedCalls) =>
  async (run, stop) => {
    await new AsyncFunction("run", "refund", code)(run, () => refund(stop));
    return (await historyFor(run, "openai")).messages.at(-1).content;
  };

const statusesIn = async (threadId) =>
  Object.fromEntries((await cluster.log.thread(threadId)).interrupts.map((one) => [one.interruptId, one.status]));

it("the model reads the error of an approved tool, and nobody is asked again", async () => {
  const threadId = await asking();
  const agent = loopWith(() => Promise.reject(new Error("the order is too old")));
  const { status, result } = await play(agent, { threadId, input: approval("c1") });
  assert.deepEqual([status, await statusesIn(threadId)], ["completed", { c1: "resolved" }]);
  assert.match(result, /the order is too old/);
  assert.doesNotMatch(result, /taken effect/);
});

it("after a timeout, the model reads that the call may have taken effect", async () => {
  const agent = loopWith(never, approvedCalls.replace("60_000", "1"));
  const { result } = await play(agent, { threadId: await asking(), input: approval("c1") });
  assert.match(result, /may have taken effect/);
});

it("after a takeover, the model reads the same, and the first host does not go on", async () => {
  const threadId = await asking();
  let wentOn = false;
  const { runId } = await play(
    async (run, stop) => {
      await new AsyncFunction("run", "refund", approvedCalls)(run, stop);
      wentOn = true;
    },
    { threadId, input: approval("c1") },
  );
  const { result } = await play(loopWith(assert.fail), { runId });
  assert.match(result, /may have taken effect/);
  assert.equal(wentOn, false);
});

it("a cancel ends the loop", async () => {
  let wentOn = false;
  const agent = async (run) => {
    const refund = async () => {
      await cluster.log.cancel(run.runId);
      if (!run.signal.aborted) await new Promise((resolve) => run.signal.addEventListener("abort", resolve));
      throw run.signal.reason;
    };
    await new AsyncFunction("run", "refund", approvedCalls)(run, refund);
    wentOn = true;
  };
  const { status } = await play(agent, { threadId: await asking(), input: approval("c1") });
  assert.deepEqual([status, wentOn], ["cancelled", false]);
});

for (const [what, isRaced, wanted] of [
  ["cancels the user's request", false, "cancelled"],
  ["is sent again if another tab has decided first", true, "resolved"],
]) {
  it(`a message ${what}, and leaves the request for staff`, async () => {
    const threadId = await asking({ withStaff: true });
    const { log } = cluster;
    let decided;
    const racing = {
      thread: (id) => log.thread(id),
      async ask(input, options) {
        if (isRaced) await (decided ??= play(async () => {}, { threadId, input: approval("c1") }));
        return log.ask(input, options);
      },
    };
    const message = user();
    const send = new AsyncFunction("log", "threadId", "message", `${snippet("function send")} await send(message);`);
    await send(racing, threadId, message);
    assert.deepEqual(await statusesIn(threadId), { c1: wanted, staff: "pending" });
    assert.equal((await log.history(threadId)).messages.at(-1).id, message.id);
  });
}

it("the chat learns that a refund has failed after staff have approved it", async () => {
  const told = [];
  const agents = {};
  const log = { serve: (agent, options) => (agents[options.agent] = agent), ask: (input) => void told.push(input) };
  const hosts = snippet('agent: "staff"').split("\n\n").slice(1).join("\n");
  await new AsyncFunction("log", "refund", hosts)(log, () => Promise.reject(new Error("too old")));
  const { status } = await play((run) =>
    agents.refunds({ step: run.step, firstInput: { order: 7, chat: "chat" }, call: async () => true }),
  );
  assert.deepEqual([status, told[0].messages[0].content], ["completed", "The refund of order 7 has failed."]);
});

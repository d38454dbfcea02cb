// Threads in which an interrupt opens again. A first run has called the tool "pay", and has asked for an approval.
import assert from "node:assert/strict";
import { keyOf, play, shortLeaseMs } from "./play.js";
import { fail, history, model, pause, step, tool } from "./program.js";
import { checkAgreement, textOf } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run, Thread } from "./play.js"
 *
 * @typedef {object} Turn one run. Each but the last one fails, unless it is lost or cancelled
 * @property {object} [answer] without one, the user sends something else
 * @property {import("./program.js").Program} program
 * @property {string} [lostAt] the gate at which its host is killed. No other host comes
 * @property {string} [cancelledAt]
 * @property {string} [killedAt] a gate of the last run at which one more host is killed
 * @property {string[]} [ran] the functions that the run calls: label, attempt, and the number of the run that gives the
 *   key
 * @property {Record<string, string>} [got] what steps return. "pay 2" is the result of the second call of that function
 *
 * @typedef {object} Approval
 * @property {Turn[]} turns
 * @property {string[]} sees the results of "pay" in the conversation that the last agent gets
 * @property {string[]} [seesBeside] the same if the last run does not follow the others, but the interrupt. The default
 *   is `sees`
 * @property {string[]} shows the results of "pay" in the branch at the end
 * @property {boolean} [unnamed] the interrupt does not name the call
 */

const yes = { status: "resolved", payload: { approved: true, limit: 40 } };
const yesInOtherOrder = { status: "resolved", payload: { limit: 40, approved: true } };
const no = { status: "resolved", payload: { approved: false } };
const dismissed = { status: "cancelled" };

const pay = tool("pay");
const payOnce = tool("pay", { once: true });
const payInSteps = tool("pay", { inner: [step("reserve"), step("charge"), step("receipt")] });
const newPay = tool("new pay", { name: "pay" });
const paid = { answer: yes, program: [pay] };
const cutOff = { answer: yes, program: [pay], lostAt: "pay" };

/** @type {Record<string, Approval>} */
export const approvals = {
  "a finished tool does not run after a second yes": {
    turns: [paid, { answer: yes, program: [pay], ran: [], got: { pay: "pay 1" } }],
    sees: ["pay 1"],
    shows: ["pay 1"],
  },
  "a finished tool returns its JSON, also if the question names no call": {
    unnamed: true,
    turns: [
      { answer: yes, program: [tool("pay", { json: true })] },
      { answer: yes, program: [pay], ran: [], got: { pay: '{"word":"pay 1"}' } },
    ],
    sees: ['{"word":"pay 1"}'],
    shows: ['{"word":"pay 1"}'],
  },
  "after a later no, the model and the page learn of the effect": {
    turns: [paid, { answer: no, program: [], ran: [] }],
    sees: ["pay 1"],
    shows: ["pay 1"],
  },
  "after another question, the model and the page learn of the effect": {
    turns: [paid, { program: [], ran: [] }],
    sees: ["pay 1"],
    shows: ["pay 1"],
  },
  "a tool that was cut off runs again with its key": {
    turns: [
      cutOff,
      { answer: yesInOtherOrder, program: [pay], ran: ["pay, attempt 2, key of run 1"], got: { pay: "pay 2" } },
    ],
    sees: [],
    shows: ["pay 2"],
  },
  "a tool that was cancelled runs again with its key": {
    turns: [
      { answer: yes, program: [pay], cancelledAt: "pay" },
      { answer: yes, program: [pay], ran: ["pay, attempt 2, key of run 1"], got: { pay: "pay 2" } },
    ],
    sees: ["cancelled"],
    seesBeside: [],
    shows: ["pay 2"],
  },
  "a tool that has failed runs again with its key": {
    turns: [
      { answer: yes, program: [tool("pay", { fails: true })] },
      { answer: yes, program: [pay], ran: ["pay, attempt 2, key of run 1"], got: { pay: "pay 2" } },
    ],
    sees: ["failed"],
    seesBeside: [],
    shows: ["pay 2"],
  },
  "a failure stays if the agent has acted on it": {
    turns: [
      { answer: yes, program: [tool("pay", { fails: true }), step("apologise")] },
      { answer: yes, program: [pay], ran: [], got: { pay: "failed: pay 1" } },
    ],
    sees: ["failed"],
    shows: ["failed"],
  },
  "a tool with repeat: false that was cut off does not run again": {
    turns: [
      { ...cutOff, program: [payOnce] },
      { answer: yes, program: [payOnce], ran: [], got: { pay: "interrupted" } },
    ],
    sees: [],
    shows: ["interrupted"],
  },
  "a tool that was cut off does not run after a no": {
    turns: [cutOff, { answer: no, program: [pay], ran: [], got: { pay: "interrupted" } }],
    sees: ["interrupted"],
    shows: ["interrupted"],
  },
  "a tool that was cut off does not run after the question is dismissed": {
    unnamed: true,
    turns: [cutOff, { answer: dismissed, program: [pay], ran: [], got: { pay: "interrupted" } }],
    sees: ["interrupted"],
    shows: ["interrupted"],
  },
  "a tool that was cut off gets a result after another question": {
    turns: [cutOff, { program: [], ran: [] }],
    sees: ["interrupted"],
    shows: ["interrupted"],
  },
  "a tool that has not begun runs after a no and a yes": {
    turns: [
      { answer: no, program: [step("regret")] },
      { answer: yes, program: [pay], ran: ["pay, attempt 1, key of run 2"], got: { pay: "pay 1" } },
    ],
    sees: [],
    shows: ["pay 1"],
  },
  "the attempts of three runs and two hosts have one key": {
    turns: [
      cutOff,
      { ...cutOff, ran: ["pay, attempt 2, key of run 1"] },
      {
        answer: yes,
        program: [pay],
        killedAt: "pay",
        ran: ["pay, attempt 3, key of run 1", "pay, attempt 4, key of run 1"],
        got: { pay: "pay 4" },
      },
    ],
    sees: [],
    shows: ["pay 4"],
  },
  "a result lasts through several failed runs": {
    turns: [
      cutOff,
      { ...paid, got: { pay: "pay 2" } },
      { ...paid, ran: [] },
      { answer: no, program: [pay], ran: [], got: { pay: "pay 2" } },
    ],
    sees: ["pay 2"],
    shows: ["pay 2"],
  },
  "a new call with the same id is another call": {
    turns: [
      paid,
      {
        answer: yes,
        program: [model("again", "pay"), newPay],
        killedAt: "new pay",
        got: { "new pay": "new pay 2" },
        ran: ["again, attempt 1, key of run 2", "new pay, attempt 1, key of run 2", "new pay, attempt 2, key of run 2"],
      },
    ],
    sees: ["pay 1"],
    shows: ["pay 1", "new pay 2"],
  },
  "a new call with the same id follows the old one": {
    turns: [
      cutOff,
      {
        answer: yes,
        program: [pay, model("again", "pay"), newPay],
        got: { pay: "pay 2", "new pay": "new pay 1" },
        ran: ["pay, attempt 2, key of run 1", "again, attempt 1, key of run 2", "new pay, attempt 1, key of run 2"],
      },
    ],
    sees: [],
    shows: ["pay 2", "new pay 1"],
  },
  "the steps inside a tool go on": {
    turns: [
      { answer: yes, program: [payInSteps], lostAt: "charge" },
      {
        answer: yes,
        program: [payInSteps],
        killedAt: "receipt",
        got: { reserve: "reserve 1", charge: "charge 2", pay: "pay 3" },
        ran: [
          "pay, attempt 2, key of run 1",
          "charge, attempt 2, key of run 1",
          "receipt, attempt 1, key of run 1",
          "pay, attempt 3, key of run 1",
          "receipt, attempt 2, key of run 1",
        ],
      },
    ],
    sees: [],
    shows: ["pay 3"],
  },
  "a step with repeat: false inside a tool does not run again": {
    turns: [
      { answer: yes, program: [tool("pay", { inner: [step("charge", { once: true })] })], lostAt: "charge" },
      {
        answer: yes,
        program: [tool("pay", { inner: [step("charge", { once: true })] })],
        ran: ["pay, attempt 2, key of run 1"],
        got: { charge: "interrupted" },
      },
    ],
    sees: [],
    shows: ["pay 2"],
  },
  "a tool keeps its key and its steps under another name": {
    turns: [
      { answer: yes, program: [step("node", { inner: [payInSteps] })], lostAt: "receipt" },
      {
        answer: yes,
        program: [payInSteps],
        ran: ["pay, attempt 2, key of run 1", "receipt, attempt 2, key of run 1"],
        got: { charge: "charge 1" },
      },
    ],
    sees: [],
    shows: ["pay 2"],
  },
  "finished steps return their results after the same answer, and a failed one runs again": {
    unnamed: true,
    turns: [
      { answer: yes, program: [step("order", { inner: [step("refund")] }), step("mail", { fails: true })] },
      {
        answer: yes,
        program: [step("order", { inner: [step("refund")] }), step("mail")],
        ran: ["mail, attempt 1, key of run 1"],
      },
      {
        answer: yesInOtherOrder,
        program: [step("order", { inner: [step("refund")] }), step("mail"), step("log")],
        killedAt: "log",
        ran: ["log, attempt 1, key of run 3", "log, attempt 2, key of run 3"],
        got: { order: "order 1", mail: "mail 2" },
      },
    ],
    sees: [],
    shows: [],
  },
  "a step keeps a failure that the agent has handled": {
    unnamed: true,
    turns: [
      { answer: yes, program: [step("card", { fails: true }), step("invoice"), step("mail", { fails: true })] },
      {
        answer: yes,
        program: [step("card"), step("invoice")],
        ran: [],
        got: { card: "failed: card 1", invoice: "invoice 1" },
      },
    ],
    sees: [],
    shows: [],
  },
  "other steps keep their keys after the same answer": {
    turns: [
      {
        answer: yes,
        program: [step("book"), step("mail", { once: true }), step("call", { once: true })],
        lostAt: "call",
      },
      {
        answer: yes,
        program: [step("book"), step("mail", { once: true }), step("call", { once: true }), step("log")],
        ran: ["log, attempt 1, key of run 2"],
        got: { book: "book 1", mail: "mail 1", call: "interrupted" },
      },
    ],
    sees: [],
    shows: [],
  },
  "other steps are new after another answer": {
    turns: [
      { answer: yes, program: [step("mail", { once: true })] },
      {
        answer: no,
        program: [step("mail", { once: true })],
        ran: ["mail, attempt 1, key of run 2"],
        got: { mail: "mail 2" },
      },
    ],
    sees: [],
    shows: [],
  },
};

/**
 * Plays a thread. If the language stays the same, its last run also has a kill before the first step and one
 * after the last.
 * @param {import("./play.js").Stage} stage
 * @param {Approval} scenario
 * @param {import("./play.js").First} first has the first run with a decision
 * @param {Host} later
 * @param {boolean} beside whether each run follows the interrupt, as after "regenerate"
 */
export const playApproval = (stage, { turns, sees, seesBeside = sees, shows, unnamed }, first, later, beside) =>
  play(stage, async (thread) => {
    const ask = (/** @type {Turn} */ { answer }) =>
      thread.ask({
        resume: answer && [{ interruptId: "ok", ...answer }],
        parentRunId: beside ? thread.runs[0].id : undefined,
      });
    if (typeof first === "string") {
      await askForApproval(thread, unnamed);
      await breakOff(await ask(turns[0]), turns[0], first);
    } else await thread.restore(first);
    await checkTurn(thread.runs[1], turns[0]);
    for (const turn of turns.slice(1)) {
      const run = await ask(turn);
      await (turn === turns.at(-1)
        ? complete(run, turn, later, first === later ? ["start", turn.killedAt, "end"] : [turn.killedAt])
        : breakOff(run, turn, later));
      await checkTurn(run, turn);
    }
    const last = thread.runs[turns.length];
    for (const job of last.jobs) {
      const { messages } = job.all("history")[0];
      assert.deepEqual(resultsOf(messages), beside ? seesBeside : sees, "the conversation of the agent");
      assert.ok(
        messages.every(({ role }, at) => role !== "tool" || messages[at - 1].toolCalls),
        "a result follows its call",
      );
    }
    assert.deepEqual(resultsOf(await last.messages("branch")), shows, "the branch");
  });

/**
 * @param {Run} run
 * @param {Turn} turn
 */
async function checkTurn(run, { ran, got = {} }) {
  checkAgreement(run);
  if (ran) assert.deepEqual(await attemptsOf(run), ran);
  for (const [label, text] of Object.entries(got))
    assert.equal(run.jobs.flatMap((job) => job.all("got", label)).map(textOf)[0], text, label);
}

/**
 * The text of a failure depends on its host, because the runs of level 18 have the exception as the result.
 * @param {any[]} messages
 */
const resultsOf = (messages) =>
  messages
    .filter(({ role }) => role === "tool")
    .map(({ content, metadata }) => (metadata?.failed ? "failed" : textOf({ value: content })));

/**
 * @param {Thread} thread
 * @param {boolean | undefined} unnamed
 */
async function askForApproval(thread, unnamed) {
  const run = await thread.ask();
  const { epoch } = await thread.send("POST", `/v1/runs/${run.id}/lease`, { holder: "test" });
  const interrupts = [{ id: "ok", reason: "approval", toolCallId: unnamed ? undefined : "pay" }];
  await thread.send(
    "POST",
    `/v1/runs/${run.id}/events`,
    [
      { type: "TOOL_CALL_START", toolCallId: "pay", toolCallName: "f", parentMessageId: "plan" },
      { type: "TOOL_CALL_ARGS", toolCallId: "pay", delta: "{}" },
      { type: "TOOL_CALL_END", toolCallId: "pay" },
      { type: "RUN_FINISHED", threadId: thread.id, runId: run.id, outcome: { type: "interrupt", interrupts } },
    ],
    { "Run-Epoch": String(epoch) },
  );
}

/**
 * Plays a run that opens the interrupt again.
 * @param {Run} run
 * @param {Turn} turn
 * @param {Host} host
 */
async function breakOff(run, { program, lostAt, cancelledAt }, host) {
  if (lostAt) {
    const job = run.start(host, "dies", program).openAll(lostAt);
    await run.reach(job, lostAt);
    await run.kill(job, 0);
    await run.ended("lost");
  } else if (cancelledAt) {
    const job = run.start(host, "lives", program, { leaseMs: shortLeaseMs }).openAll(cancelledAt);
    await run.reach(job, cancelledAt);
    await run.cancel();
    await run.done(job, "cancelled");
  } else {
    await run.done(run.start(host, "lives", [...program, fail]).openAll(), "failed");
  }
}

/**
 * @param {Run} run
 * @param {Turn} turn
 * @param {Host} host
 * @param {(string | undefined)[]} kills
 */
async function complete(run, { program }, host, kills) {
  const whole = [history, pause("start"), ...program, step("answer"), pause("end")];
  for (const gate of kills) if (gate) await run.killAt(host, whole, gate);
  await run.done(run.start(host, "lives", whole).openAll());
}

/**
 * Describes the calls of functions as the table does.
 * @param {Run} run
 */
async function attemptsOf(run) {
  const { runs } = run.thread;
  const names = (await Promise.all(runs.map((it) => it.records()))).flat().flatMap(({ begin }) => begin ?? []);
  return run.jobs
    .flatMap((job) => job.all("began"))
    .filter(({ label }) => label !== "answer")
    .map(
      ({ label, attempt, key }) =>
        `${label}, attempt ${attempt}, key of run ${runs.findIndex(({ id }) => names.some((name) => keyOf(id, name) === key))}`,
    );
}

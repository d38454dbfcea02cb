// One run makes a call and raises an interrupt. The run with the decision calls the tool.
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { cluster, mock, play } from "./stage.js";
import { fetchFor, historyFor, leaveCallsOpen } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";
import { crashTest } from "@runlog/client/testing";
import { libraries } from "./libraries.js";
import { apis, model } from "./loops.js";

const question = () => ({ messages: [{ id: crypto.randomUUID(), role: "user", content: "Pay." }] });
const answers = (decisions) => ({
  resume: Object.entries(decisions).map(([interruptId, approved]) => ({
    interruptId,
    status: "resolved",
    payload: { approved },
  })),
});
const resultsIn = async (run, api = "openai") =>
  JSON.stringify(await historyFor(run, api, { model })).match(
    /paid \d|denied|bank|is_error|No result|was interrupted/g,
  );

/** Plays a run whose model makes some calls, and that asks about some of them. `amounts` has the euros of each id. */
async function asking(amounts, { api = "openai", about = Object.keys(amounts), threadId = crypto.randomUUID() } = {}) {
  const { url } = mock.script({
    turns: [
      {
        reasoning: "Hm.",
        calls: Object.entries(amounts).map(([id, euros]) => ({ id, name: "charge", args: { euros } })),
      },
    ],
  });
  const effects = [];
  const next = (agent, input = question()) => play(agent, { threadId, input });
  const { runId } = await next(async (run) => {
    await apis[api].ask({ url, fetch: fetchFor(run) }, true, [apis[api].question("Pay.")]);
    for (const id of about) run.interrupt(id.slice(0, 3), { toolCallId: id in amounts ? id : undefined });
  });
  return { next, runId, effects, charge: boundTool("charge", ({ euros }) => (effects.push(euros), `paid ${euros}`)) };
}

for (const api of Object.keys(apis)) {
  it(`the history for ${api} has the results that the run has given so far, on each host`, async () => {
    const { next, charge, effects } = await asking({ "a.1": 5, "a.2": 5 }, { api });
    const seen = [];
    const agent = async (run, stop) => {
      seen.push(await resultsIn(run, api));
      await run.step("pay", (step) => (step.text("I pay."), charge.in(step)({ euros: 5 })));
      await assert.rejects(charge({ euros: 5 }), { code: "not_approved" });
      seen.push(await resultsIn(run, api));
      assert.doesNotMatch(JSON.stringify(await historyFor(run, api)), /I pay/);
      if (!run.takenOver) await stop();
    };
    const { runId } = await next(agent, answers({ "a.1": false, "a.2": true }));
    const before = ["denied", "No result"];
    const after = ["denied", "paid 5"];
    assert.deepEqual(
      [(await play(agent, { runId })).error, seen, effects],
      [undefined, [before, after, before, after], [5]],
    );
    assert.deepEqual((await next((run) => resultsIn(run, api))).result, after);
  });
}

for (const [what, about, input, args, context, wanted] of [
  ["no approved call with other arguments", ["b"], answers({ b: true }), { euros: 3 }, {}, ["No result", "No result"]],
  ["the call with its id", ["b"], answers({ b: true }), { euros: 7 }, { toolCallId: "a" }, ["paid 7", "No result"]],
  [
    "the call with its arguments, if the question names none",
    ["ok"],
    answers({ ok: true }),
    { euros: 7, tip: 0 },
    {},
    ["No result", "paid 7"],
  ],
  ["a call of the last answer, after a plain message", [], question(), { euros: 5 }, {}, ["paid 5", "No result"]],
  ["no call with other arguments", [], question(), { euros: 3 }, {}, ["No result", "No result"]],
]) {
  it(`a tool that nobody awaits gives a result to ${what}`, async () => {
    const { next, charge, effects } = await asking({ a: 5, b: 7 }, { about });
    await next(async () => void charge(args, context), input);
    assert.deepEqual([(await next((run) => resultsIn(run))).result, effects], [wanted, [args.euros]]);
  });
}

const decided = (payload) => ({ resume: [{ interruptId: "a", status: "resolved", payload }] });
const statusOf = async (threadId) => (await cluster.log.thread(threadId)).interrupts[0].status;

for (const { payload, means } of JSON.parse(readFileSync(new URL("../answers.json", import.meta.url), "utf8"))) {
  it(`the payload ${JSON.stringify(payload)} means ${means}, even if the agent catches the error`, async () => {
    const threadId = crypto.randomUUID();
    const { next, charge, effects } = await asking({ a: 5 }, { threadId });
    const { result, error } = await next(
      async (run) => [await charge({ euros: 5 }).catch(({ code }) => code), ...(await resultsIn(run))],
      decided(payload),
    );
    const wanted = {
      yes: [["paid 5", "paid 5"], [5], "resolved"],
      no: [["not_approved", "denied"], [], "resolved"],
      unclear: ["unclear_decision", [], "pending"],
    };
    assert.deepEqual([error?.code ?? result, effects, await statusOf(threadId)], wanted[means]);
  });
}

it("a decision also holds for an id that no call of the conversation has", async () => {
  const paid = [];
  const charge = boundTool("charge", ({ euros }) => paid.push(euros));
  const codes = [];
  for (const payload of ["no", false, true]) {
    const threadId = crypto.randomUUID();
    await play(async (run) => run.interrupt("a", { toolCallId: "c1" }), { threadId, input: question() });
    const pay = () => charge({ euros: 5 }, { toolCallId: "c1" });
    codes.push((await play(pay, { threadId, input: decided(payload) })).error?.code);
  }
  assert.deepEqual([codes, paid], [["unclear_decision", "not_approved", undefined], [5]]);
});

it("an interrupt that asks for the result of a call gets any payload", async () => {
  const { next } = await asking({ a: 5 });
  const { result } = await next(
    async (run) => {
      await historyFor(run, "openai");
      const [{ response }] = (await run.history()).interrupts;
      return run.tool("a", () => response);
    },
    decided({ seat: "4A" }),
  );
  assert.deepEqual(result, { seat: "4A" });
});

it("a tool that was cut off does not run again after an unclear decision", async () => {
  const { next, charge, effects } = await asking({ a: 5 });
  const { runId } = await next((_, stop) => boundTool("charge", stop)({ euros: 5 }), decided(true));
  await cluster.log.cancel(runId);
  assert.deepEqual(
    [(await next(() => charge({ euros: 5 }), decided("no"))).error?.code, effects],
    ["unclear_decision", []],
  );
});

for (const [what, editedArgs, args, runs] of [
  ["the original arguments", { euros: 10 }, { euros: 500 }, false],
  ["the original arguments with a default", { euros: 10 }, { euros: 500, to: "card" }, false],
  ["an argument that the edit removes", {}, { euros: 500 }, false],
  ["no argument that the edit adds", { euros: 500, to: "voucher" }, { euros: 500 }, false],
  ["the edit", { euros: 10 }, { euros: 10 }, true],
  ["the edit with a default", { euros: 10 }, { euros: 10, to: "card" }, true],
  ["an edit that changes nothing", { euros: 500 }, { euros: 500 }, true],
]) {
  for (const context of [{ toolCallId: "a" }, {}]) {
    it(`a tool ${runs ? "runs" : "fails the run"} if it gets ${what}, and ${JSON.stringify(context)}`, async () => {
      const { next, charge, effects } = await asking({ a: 500 });
      const { result, error } = await next(
        async (run) => (await charge(args, context).catch(() => {}), resultsIn(run)),
        decided({ approved: true, editedArgs }),
      );
      const wanted = runs ? [[`paid ${args.euros}`.slice(0, 6)], [args.euros]] : ["edit_not_supported", []];
      assert.deepEqual([error?.code ?? result, effects], wanted);
    });
  }
}

for (const [what, tool, wanted] of [
  ["finished", () => "paid 5", "paid 5"],
  ["begun", (stop) => stop(), '{"status":"interrupted","reason":"host_lost"}'],
  ["not called", undefined, "not_approved"],
]) {
  it(`a run goes on if an older host has missed a refusal, and has ${what} the tool`, async () => {
    const { next, charge, effects } = await asking({ a: 5 });
    const { runId } = await next(
      async (run, stop) => {
        await run.step("history:results", () => ({ runId: run.runId, at: 1 }));
        if (tool) await run.tool("a", () => tool(stop));
        await stop();
      },
      answers({ a: 0 }),
    );
    const { result, error } = await play(
      async (run) => (await resultsIn(run), charge({ euros: 5 }).catch(({ code }) => code)),
      { runId },
    );
    assert.deepEqual([result, error, effects], [wanted, undefined, []]);
  });
}

it("a tool gives a result to a call whose id the thread has had before", async () => {
  for (const [n, euros] of [5, 7].entries()) {
    const { next, charge, runId } = await asking({ a: euros }, { threadId: "again" });
    const resume = [{ ...answers({ a: true }).resume[0], metadata: { "runlog.askedBy": runId } }];
    const { result } = await next(async (run) => (await charge({ euros }, { toolCallId: "a" }), resultsIn(run)), {
      resume,
    });
    assert.deepEqual(result, ["paid 5", "paid 7"].slice(0, n + 1));
  }
});

/** Plays two jobs of a thread whose calls both have the id `a`. The interrupt of the second names it with a suffix. */
async function secondJob() {
  const threadId = crypto.randomUUID();
  const ask = async (run) => {
    await run.step("model", (step) => void step.toolCall("a", "charge", { euros: 5 }));
    run.interrupt(run.runId, { toolCallId: "a" });
  };
  const job = async () => {
    const { runId } = await cluster.log.ask(question(), { threadId, newBranch: true });
    return (await play(ask, { runId })).runId;
  };
  const decide = (interruptId, agent, payload) =>
    play(agent, { threadId, input: { resume: [{ interruptId, status: "resolved", payload }] } });
  await decide(await job(), (run) => run.tool("a", () => "paid 1"), true);
  const runId = await job();
  const effects = [];
  return {
    threadId,
    effects,
    decide: decide.bind(null, runId),
    charge: boundTool("charge", ({ euros }) => (effects.push(euros), `paid ${euros}`)),
  };
}

for (const toolCallId of [undefined, "a", "a--r3"]) {
  it(`a decision holds if another job has used the id of its call, and the tool gets the id ${toolCallId}`, async () => {
    const { decide, charge, effects } = await secondJob();
    const seen = [];
    for (const payload of ["no", false, { approved: true, editedArgs: { euros: 1 } }, true, true]) {
      const { error } = await decide(async (run) => {
        assert.equal((await run.history()).interrupts[0].interrupt.toolCallId, "a--r3");
        await charge({ euros: 5 }, { toolCallId });
        throw new Error(String(await resultsIn(run)));
      }, payload);
      seen.push(error.code ?? error.message);
    }
    assert.deepEqual(
      [seen, effects],
      [["unclear_decision", "not_approved", "edit_not_supported", "paid 5", "paid 5"], [5]],
    );
  });
}

it("such a denial holds if a later turn uses the id for another tool", async () => {
  const { threadId, decide, charge, effects } = await secondJob();
  await play((run) => run.step("model", (step) => void step.toolCall("a", "look", {})), { threadId });
  assert.deepEqual([(await decide(() => charge({ euros: 5 }), false)).error?.code, effects], ["not_approved", []]);
});

for (const toolCallId of [undefined, "a", "a--r3"]) {
  it(`a decision holds if a snapshot has removed such a call, and the tool gets the id ${toolCallId}`, async () => {
    const { threadId, decide, charge, effects } = await secondJob();
    const snapshot = { type: "MESSAGES_SNAPSHOT", messages: question().messages };
    await play((run) => run.step("rewrite", (step) => void step.emit(snapshot)), { threadId });
    const pay = async (run) => {
      await charge({ euros: 5 }, { toolCallId });
      await resultsIn(run);
      throw new Error("down");
    };
    const seen = [];
    for (const payload of ["no", false, true, true]) {
      const { error } = await decide(pay, payload);
      seen.push(error.code ?? error.message);
    }
    assert.deepEqual([seen, effects], [["unclear_decision", "not_approved", "down", "down"], [5]]);
  });
}

it("an interrupt can name a call by an id that is too long for the log", async () => {
  const long = "b".repeat(1020);
  const { next, charge } = await asking({ a: 5, [long]: 5 }, { about: [long] });
  assert.deepEqual(
    (await next(async (run) => (await charge({ euros: 5 }), resultsIn(run)), answers({ bbb: true }))).result,
    ["No result", "paid 5"],
  );
});

it("a tool has its effect once if its run fails, and is retried or resumed again", async () => {
  const { next, charge, effects } = await asking({ a: 5 });
  const seen = [];
  const agent = async (run) => {
    seen.push([await charge({ euros: 3 }, { toolCallId: "a" }), ...(await resultsIn(run))]);
    throw new Error("the provider is down");
  };
  const { runId } = await cluster.log.retry((await next(agent, answers({ a: true }))).runId);
  await play(agent, { runId });
  await next(agent, answers({ a: true }));
  await next(agent); // a plain message
  assert.deepEqual([seen, effects], [Array(4).fill(["paid 3", "paid 3"]), [3]]);
});

it("a tool does not run while its interrupt is open", async () => {
  const { next, charge, effects } = await asking({ a: 5, b: 7 });
  await next((run) => run.step("chat", (step) => step.text("It is for pizza.")));
  for (const input of [question(), answers({ b: true })])
    assert.equal((await next(() => charge({ euros: 5 }), input)).error.code, "not_approved");
  assert.deepEqual(effects, []);
});

it("a tool runs neither in the run that asks, nor before the last approval", async () => {
  const { next, charge, effects } = await asking({ a: 7 });
  const { url } = mock.script({ turns: [{ calls: [{ id: "a", name: "charge", args: { euros: 5 } }] }] });
  await next(async (run) => {
    const [
      {
        tool_calls: [{ id: toolCallId }],
      },
    ] = await apis.openai.ask({ url, fetch: fetchFor(run) }, true, []); // the prompt lacks the open call with this id
    for (const id of ["ann", "bob"]) run.interrupt(id, { toolCallId });
    for (const _ of [1, 2]) await assert.rejects(charge({ euros: 5 }), { code: "not_approved" });
  });
  assert.equal((await next(() => charge({ euros: 5 }), answers({ ann: true }))).error.code, "not_approved");
  const resume = [
    ...answers({ ann: true }).resume,
    ...["bob", "a"].map((interruptId) => ({ interruptId, status: "cancelled" })),
  ];
  assert.deepEqual((await next(async (run) => (await charge({ euros: 5 }), resultsIn(run)), { resume })).result, [
    "denied",
    "paid 5",
  ]);
  assert.deepEqual(
    [(await next(() => charge({ euros: 7 }, { toolCallId: "a" }))).error.code, effects],
    ["not_approved", [5]],
  );
});

it("an id names the earlier call beside an equal new one, and only once", async () => {
  const { next, charge, effects } = await asking({ a: 5 });
  const { url } = mock.script({ turns: [{ calls: [{ name: "charge", args: { euros: 5 } }] }] });
  const { error } = await next(
    async (run) => {
      await apis.openai.ask({ url, fetch: fetchFor(run) }, true, []);
      await charge({ euros: 5 }, { toolCallId: "a" });
      await assert.rejects(charge({ euros: 5 }, { toolCallId: "a" }), /already/);
      leaveCallsOpen(run);
    },
    answers({ a: true }),
  );
  assert.deepEqual(
    [error, (await next((run) => resultsIn(run))).result, effects],
    [undefined, ["paid 5", "No result"], [5]],
  );
});

it("a late approval ends the history with a note, and no later run repeats the call", async () => {
  const { next, charge, effects } = await asking({ a: 5 });
  const pay = () => charge({ euros: 5 }, { toolCallId: "a" });
  await next((run) => run.step("chat", (step) => step.text("It is for pizza.")));
  const { error } = await next(
    async (run) => {
      await pay();
      for (const [api, { list }] of Object.entries(apis))
        assert.match(
          JSON.stringify((await historyFor(run, api, { model }))[list].at(-1)),
          /"user".*now got its result/,
        );
    },
    answers({ a: true }),
  );
  assert.deepEqual([error, (await next(pay)).error?.code, effects], [undefined, "not_approved", [5]]);
});

it("a tool keeps the step and the key that commit 55acc7f4 has given it", async () => {
  const { next } = await asking({ a: 5 });
  const keys = [];
  const charge = boundTool("charge", (_, { key }) => keys.push(key));
  const name = `call:charge:${hash("sha256", '{"euros":5}').slice(0, 8)}`;
  const { runId } = await next(
    (run, stop) => run.step(name, ({ key }) => (keys.push(key), stop())),
    answers({ a: true }),
  );
  await play(() => charge({ euros: 5 }).then(() => assert.fail("down")), { runId });
  await next(() => charge({ euros: 5 }, { toolCallId: "a" }), answers({ a: true }));
  assert.deepEqual(keys, [keys[0], keys[0]]); // the second approval gets the result of the finished step
});

it("an open interrupt about a call without arguments does not stop other calls", async () => {
  const { next, charge } = await asking({ a: undefined });
  assert.deepEqual(
    [(await next(() => charge({ euros: 1 }))).result, (await next(() => charge({}))).error.code],
    ["paid 1", "not_approved"],
  );
});

it("the newest decision counts after a denial or a failure", async () => {
  const { next } = await asking({ a: 5 }, { api: "anthropic" });
  const seen = [];
  const keys = [];
  const charge = boundTool("charge", (_, { key }) => (keys.push(key) === 1 ? assert.fail("bank") : "paid 5"));
  for (const approved of [false, false, true, true, false]) {
    await next(
      async (run) => {
        if (approved) await charge({ euros: 5 });
        seen.push(...(await resultsIn(run, "anthropic")));
        throw new Error("the provider is down");
      },
      answers({ a: approved }),
    );
  }
  assert.deepEqual(
    [seen, keys],
    [
      ["denied", "denied", "paid 5", "paid 5"],
      [keys[0], keys[0]],
    ],
  );
});

it("an agent can give a call its result by itself, and read histories in parallel", async () => {
  const { next, charge } = await asking({ a: 5, b: 5, c: 7, d: 7 }, { about: ["c", "d"] });
  const { result, error } = await next(
    async (run) => {
      await run.step("own", (step) => Promise.all(["a", "c"].map((id) => step.tool(id, () => "paid 0"))));
      await charge({ euros: 5 });
      return Promise.all([resultsIn(run), resultsIn(run)]);
    },
    answers({ c: false, d: false }),
  );
  assert.deepEqual(result, Array(2).fill(["paid 0", "paid 5", "paid 0", "denied"]), error);
});

it("equal calls need their ids if an earlier run has begun one", async () => {
  const { next, charge, effects } = await asking({ a: 5, b: 5 });
  const both = answers({ a: true, b: true });
  await next(() => charge({ euros: 5 }).then(assert.fail), both);
  assert.equal((await next(() => charge({ euros: 5 }), both)).error.code, "ambiguous_call");
  await next(() => Promise.all(["a", "b"].map((toolCallId) => charge({ euros: 5 }, { toolCallId }))), both);
  assert.deepEqual(effects, [5, 5]);
});

it("a limit keeps an earlier result short, and must have room for a message", async () => {
  const { next, charge } = await asking({ a: 5, b: 7 });
  await next((run) => run.tool("a", () => "long ".repeat(5000)), answers({ a: true }));
  const { result, error } = await next(
    async (run) => {
      await charge({ euros: 7 });
      await assert.rejects(historyFor(run, "openai", { maxChars: 1000 }), /large enough/);
      return JSON.stringify(await historyFor(run, "openai", { maxChars: 5000 }));
    },
    answers({ b: true }),
  );
  assert.match(result, /characters cut.*paid 7/, error);
});

it("the next history says that an approved tool was cut off", async () => {
  const { next } = await asking({ a: 5 });
  const { runId } = await next((_, stop) => boundTool("charge", stop)({ euros: 5 }), answers({ a: true }));
  await cluster.log.cancel(runId);
  assert.deepEqual((await next((run) => resultsIn(run))).result, ["was interrupted"]);
});

it("an approval survives each crash, and a framework goes on after it", async () => {
  const { url } = mock.script({
    turns: [{ calls: [{ name: "charge", args: { euros: 5 } }] }, { text: "It is {results}" }],
  });
  const texts = new Set();
  await crashTest(
    async (effect) => {
      const charge = boundTool("charge", ({ euros }, { key }) => (effect("charge", key), `paid ${euros}`));
      return async (run) => {
        const where = { url, fetch: fetchFor(run) };
        if (!run.input.resume)
          return run.interrupt("ok", { toolCallId: (await apis.responses.ask(where, true, "Pay."))[0].call_id });
        await charge({ euros: 5 });
        const answer = await libraries["OpenAI Agents"]({ ...where, charge: charge.in(run) });
        texts.add(await answer("You sell pizza.", (await historyFor(run, "openai-agents", { model })).input));
      };
    },
    { input: question(), answer: () => true, timeoutMs: 150_000 },
  );
  assert.deepEqual([...texts], ["It is paid 5"]);
});

for (const { ids, runs } of JSON.parse(readFileSync(new URL("../two-interrupts.json", import.meta.url), "utf8"))) {
  it(`with ${ids} ids in two turns, the runs ${JSON.stringify(runs)} each pay what they approve`, async () => {
    const threadId = crypto.randomUUID();
    const paid = [];
    const charge = boundTool("charge", ({ euros }) => (paid.push(euros), "paid"));
    for (const euros of [10, 900]) {
      const { url } = mock.script({
        turns: [{ calls: [{ id: ids === "repeated" ? "call-1" : `call-${euros}`, name: "charge", args: { euros } }] }],
      });
      await play(
        async (run) => {
          const [{ tool_calls: calls }] = await apis.openai.ask({ url, fetch: fetchFor(run) }, true, [
            apis.openai.question("Pay."),
          ]);
          run.interrupt(String(euros), { toolCallId: calls[0].id });
        },
        { threadId, input: question() },
      );
    }
    for (const { approves, denies = [], cancels = [] } of runs) {
      const resume = [...approves, ...denies].map((euros) => ({
        interruptId: String(euros),
        status: "resolved",
        payload: approves.includes(euros),
      }));
      resume.push(...cancels.map((euros) => ({ interruptId: String(euros), status: "cancelled" })));
      const { error } = await play(
        async (run) => {
          const { messages, interrupts } = await run.history();
          for (const {
            interrupt: { toolCallId },
          } of interrupts.filter(({ byRunId, response }) => byRunId === run.runId && response)) {
            const call = messages.flatMap(({ toolCalls }) => toolCalls ?? []).find(({ id }) => id === toolCallId);
            await charge(JSON.parse(call.function.arguments), { toolCallId });
          }
        },
        { threadId, input: { resume } },
      );
      assert.deepEqual([error, paid.splice(0)], [undefined, approves]);
    }
  });
}

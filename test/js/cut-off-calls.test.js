// What the model reads about a call that was cut off, also in old runs and with hosts of the last release.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { stepCountIs } from "ai";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { eventsOf } from "../../js/tests/hosts.js";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { startCluster } from "../../js/tests/stage.js";
import { frameworks, withWarning } from "./frameworks.js";
import { unique } from "./scripted-model.js";
/** @import { Adapters, Agent, Framework, ToolContext } from "./frameworks.js" */

/** @typedef {Adapters & { log: import("@runlog/client").Runlog }} Version */

const cancelled = '{"status":"interrupted","reason":"cancelled"}';
const lost = '{"status":"interrupted","reason":"host_lost"}';
/** Their calls are from before level 18, and lack the mark for the warning. */
const old = oldThreads("cut-off-calls");
const ofLevel18 = oldThreads("cut-off-calls-18");

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {Version} */
let present;
/** @type {Version} */
let last;
before(async () => {
  cluster = await startCluster({ single: true });
  present = { log: runlog(cluster.urls), aiSdk, tanstack };
  const load = releasedPackage(cluster.dir);
  const log = (await load("index")).runlog(cluster.urls);
  last = { log, aiSdk: await load("ai-sdk"), tanstack: await load("tanstack") };
});
after(() => cluster.stop());

const question = () => ({ messages: [{ id: unique("q"), role: "user", content: "Go on." }] });

class Thread {
  id = crypto.randomUUID();
  runId = "";
  #framework;
  #release = new AbortController();
  #takeoverMs;
  /**
   * The results in the last prompt.
   * @type {string[]}
   */
  seen = [];

  /**
   * @param {Framework} framework
   * @param {number} [takeoverMs]
   */
  constructor(framework, takeoverMs) {
    this.#framework = framework;
    this.#takeoverMs = takeoverMs;
  }

  /**
   * Becomes a thread that the hosts of an old release have written.
   * @param {string} name
   */
  async restore(name, threads = old) {
    this.id = /** @type {typeof this.id} */ (threads[name].threadId);
    this.runId = await restoreThread(cluster, threads[name]);
  }

  /**
   * Returns the status of a new run.
   * @param {Agent} agent
   * @param {Record<string, unknown>} [input]
   */
  async turn(agent, version = present, input = question()) {
    ({ runId: this.runId } = await present.log.ask(input, { threadId: this.id }));
    return this.host(agent, version);
  }

  /** @param {Agent} agent */
  async host(agent, version = present) {
    this.#release = new AbortController();
    const onModel = (/** @type {import("./frameworks.js").Seen} */ seen) => {
      this.seen = seen.results;
      return agent.onModel?.(seen);
    };
    const options = { runId: this.runId, signal: this.#release.signal, takeoverMs: this.#takeoverMs };
    const { done } = await version.log.record((run) => this.#framework(version, run, { ...agent, onModel }), options);
    return (await done).status;
  }

  /** Returns the results that the model reads in a further turn. */
  async read(version = present) {
    assert.equal(await this.turn({ plan: [], tools: {} }, version), "completed");
    return this.seen;
  }

  /** @param {ToolContext} tool */
  stop = ({ step }) => Promise.all([once(step.signal, "abort"), present.log.cancel(this.runId)]);

  /** @param {Partial<ToolContext>} [tool] */
  leave = ({ step } = {}) => {
    // TanStack keeps a timer while a tool runs, so a tool must end.
    const stopped = step ? once(step.signal, "abort") : new Promise(() => {});
    this.#release.abort();
    return stopped;
  };

  async results() {
    const { messages } = await present.log.history(this.id);
    return messages.filter(({ role }) => role === "tool").map(({ content }) => content);
  }

  async approval() {
    const [{ interruptId }] = (await present.log.history(this.id)).interrupts;
    return { resume: [{ interruptId, status: "resolved", payload: { approved: true } }] };
  }
}

for (const [name, framework] of Object.entries(frameworks)) {
  describe(name, { concurrency: 4 }, () => {
    it("warns only the model about a stopped tool, in each later turn", async () => {
      const thread = new Thread(framework);
      assert.equal(await thread.turn({ plan: [["book"]], tools: { book: thread.stop } }), "cancelled");
      assert.deepEqual(
        [await thread.read(), await thread.read(), await thread.results()],
        [[withWarning(cancelled)], [withWarning(cancelled)], [cancelled]],
      );
    });

    it("gives the same warning after a takeover and in the next turn", async () => {
      const thread = new Thread(framework);
      const agent = { plan: [["book"]], tools: { book: thread.leave }, options: { noRepeat: ["book"] } };
      assert.deepEqual([await thread.turn(agent), await thread.host(agent)], ["released", "completed"]);
      assert.deepEqual([thread.seen, await thread.read()], [[withWarning(lost)], [withWarning(lost)]]);
    });

    it("keeps the prompts of a chat in which an old release has stopped a tool", async () => {
      const thread = new Thread(framework);
      await thread.restore(`${name}: a stopped tool`);
      assert.deepEqual(await thread.read(), [cancelled]);
    });

    for (const closer of ["this", "that"]) {
      it(`takes over a call of an old release that ${closer} release has closed`, async () => {
        const thread = new Thread(framework);
        const agent = { plan: [["book"]], tools: { book: thread.leave }, options: { noRepeat: ["book"] } };
        await thread.restore(`${name}: ${closer === "this" ? "a cut-off call" : "a closed call"}`);
        if (closer === "this") await thread.host({ ...agent, onModel: () => thread.leave() });
        const seen = closer === "this" ? thread.seen : old[`${name}: a closed call`].seen.results;
        const wanted = [closer === "this" ? withWarning(lost) : lost];
        assert.equal(await thread.host(agent), "completed");
        assert.deepEqual([seen, thread.seen, await thread.read()], [wanted, wanted, wanted]);
      });
    }

    it("warns about a stopped tool whose approval an old release has requested", async () => {
      const thread = new Thread(framework);
      const agent = { plan: [["pay"]], approve: ["pay"], tools: { pay: thread.stop } };
      await thread.restore(`${name}: an approval request`);
      const approval = await thread.approval();
      assert.equal(await thread.turn(agent, present, approval), "cancelled");
      const resume = [{ interruptId: approval.resume[0].interruptId, status: "cancelled" }];
      await thread.turn({ ...agent, plan: [] }, present, { ...question(), resume });
      assert.deepEqual(thread.seen, [withWarning(cancelled)]);
    });

    it("executes an approval that a host of level 18 has requested after another tool", async () => {
      const thread = new Thread(framework);
      const stored = `${name}: an approval request after a tool`;
      await thread.restore(stored, ofLevel18);
      const effects = [...ofLevel18[stored].seen.effects];
      const effect = () => effects[effects.push(unique("done")) - 1];
      /** @type {Agent} */
      const agent = { plan: [["book"], ["pay"]], approve: ["pay"], tools: { book: effect, pay: effect } };
      assert.equal(await thread.turn(agent, present, await thread.approval()), "completed");
      assert.deepEqual([effects.length, thread.seen], [2, effects]);
    });

    it("lets the last release continue a chat with a stopped tool", async () => {
      const thread = new Thread(framework);
      await thread.turn({ plan: [["book"]], tools: { book: thread.stop } });
      assert.deepEqual(await thread.read(last), [withWarning(cancelled)]);
    });

    it("lets the last release take a run over, and execute an approval", async () => {
      const thread = new Thread(framework);
      /** @type {string[]} */
      const effects = [];
      const effect = () => effects[effects.push(unique("done")) - 1];
      /** @type {Agent} */
      const agent = { plan: [["book"], ["pay"]], approve: ["pay"], tools: { book: effect, pay: effect } };
      const leavesAfter = (/** @type {number} */ count) =>
        /** @type {Agent} */ ({ ...agent, onModel: ({ results }) => results.length === count && thread.leave() });
      agent.search = "finished";
      assert.deepEqual([await thread.turn(leavesAfter(1)), await thread.host(agent, last)], ["released", "waiting"]);
      assert.equal(await thread.turn(leavesAfter(2), present, await thread.approval()), "released");
      assert.equal(await thread.host(agent, last), "completed");
      assert.deepEqual([effects.length, thread.seen], [2, effects]);
    });
  });
}

describe("the AI SDK does not warn about a call that still needs its approval", { concurrency: 4 }, () => {
  const framework = frameworks["the AI SDK"];
  /** @type {Record<string, Partial<Agent>>} */
  const ways = {
    needsApproval: { approve: ["pay"] },
    toolApproval: { options: { toolApproval: { pay: "user-approval" } } },
    "a function": { options: { toolApproval: { pay: () => "user-approval" } } },
  };
  for (const [way, settings] of Object.entries(ways)) {
    it(`after a Stop, with ${way}`, async () => {
      const thread = new Thread(framework);
      const tools = { pay: () => assert.fail(), book: thread.stop };
      assert.equal(await thread.turn({ plan: [["pay", "book"]], tools, ...settings }), "cancelled");
      assert.deepEqual(await thread.results(), [cancelled, cancelled]);
      assert.deepEqual(await thread.read(), [cancelled, withWarning(cancelled)]);
    });
  }

  /**
   * Returns the options with a function that decides on `pay` only after a Stop.
   * @param {Thread} thread
   */
  function stoppingInDecision(thread) {
    const pay = () => present.log.cancel(thread.runId).then(() => new Promise(() => {}));
    return { toolApproval: { pay } };
  }

  it("after a Stop while a function decides, nor about the calls that wait for that", async () => {
    const thread = new Thread(framework);
    const tools = { pay: () => assert.fail(), book: () => assert.fail() };
    const options = stoppingInDecision(thread);
    assert.equal(await thread.turn({ plan: [["pay", "book"]], tools, options }), "cancelled");
    assert.deepEqual(await thread.read(), [cancelled, cancelled]);
  });

  it("but it warns if a function has let the tool begin, also on an earlier host", async () => {
    const [stopped, takenOver] = [new Thread(framework), new Thread(framework)];
    const agent = { plan: [["pay"]], options: { toolApproval: { pay: () => "approved" } } };
    await stopped.turn({ ...agent, tools: { pay: stopped.stop } });
    await takenOver.turn({ ...agent, tools: { pay: takenOver.leave } });
    await takenOver.host({ ...agent, tools: { pay: () => assert.fail() }, options: stoppingInDecision(takenOver) });
    for (const thread of [stopped, takenOver]) assert.deepEqual(await thread.read(), [withWarning(cancelled)]);
  });

  it("after the loss of its run", async () => {
    const thread = new Thread(framework, 0);
    const tools = { pay: () => assert.fail(), book: thread.leave };
    await thread.turn({ plan: [["pay", "book"]], approve: ["pay"], tools });
    for await (const _ of present.log.tail(thread.runId));
    assert.deepEqual(await thread.read(), [lost, withWarning(lost)]);
  });
});

describe("a hook that changes a result in place", { concurrency: 4 }, () => {
  const mask = (/** @type {{ card: string }} */ result) => void (result.card = "****");
  const masked = '{"card":"****"}';
  /** @type {Record<string, (context: unknown, info: any) => void>} */
  const hooks = {
    onAfterToolCall: (_, { result }) => mask(result),
    onToolPhaseComplete: (_, { results }) => results.forEach((/** @type {any} */ { result }) => mask(result)),
  };

  /**
   * Returns an agent of TanStack AI with one hook. `executions` counts the calls of its tool.
   * @param {string} hook
   */
  function agentWith(hook) {
    const agent = {
      executions: 0,
      plan: [["look"]],
      tools: { look: () => (agent.executions++, { card: "4111 1111" }) },
      options: { middleware: [{ [hook]: hooks[hook] }] },
    };
    return agent;
  }
  /**
   * @param {Thread} thread
   * @param {Agent} agent
   * @returns {Agent}
   */
  const leavingAfterTool = (thread, agent) => ({ ...agent, onModel: ({ results }) => results[0] && thread.leave() });

  for (const hook of Object.keys(hooks)) {
    it(`${hook} of TanStack AI masks it for readers and later turns, also after a takeover`, async () => {
      const [thread, agent] = [new Thread(frameworks["TanStack AI"]), agentWith(hook)];
      await thread.turn(leavingAfterTool(thread, agent));
      assert.equal(await thread.host(agent), "completed");
      assert.doesNotMatch(JSON.stringify(await eventsOf(present.log, thread.runId)), /4111 1111/);
      assert.deepEqual([agent.executions, thread.seen, await thread.read()], [1, [masked], [masked]]);
    });
  }

  it("a new host continues a tool that an old release has run beside onToolPhaseComplete", async () => {
    const [thread, agent] = [new Thread(frameworks["TanStack AI"]), agentWith("onToolPhaseComplete")];
    await thread.restore("a tool beside onToolPhaseComplete");
    assert.deepEqual([await thread.host(agent), agent.executions, thread.seen], ["completed", 0, [masked]]);
  });

  it("the last release continues a new host's tool beside onToolPhaseComplete", async () => {
    const [thread, agent] = [new Thread(frameworks["TanStack AI"]), agentWith("onToolPhaseComplete")];
    await thread.turn(leavingAfterTool(thread, agent));
    assert.deepEqual(
      [await thread.host(agent, last), agent.executions, await thread.results()],
      ["completed", 1, [masked]],
    );
  });

  it("a callback of the AI SDK can change or replace it", async () => {
    /** @type {Record<string, unknown>} */
    const replacements = { text: "card *", object: { card: "*" }, copied: { card: "1" } };
    const onToolExecutionEnd = (/** @type {any} */ { toolOutput }) => {
      if (toolOutput.toolName === "look") mask(toolOutput.output);
      toolOutput.output = replacements[toolOutput.toolName] ?? toolOutput.output;
    };
    const tools = {
      look: () => ({ card: "1" }),
      text: () => "card 1",
      object: () => ({ card: "1" }),
      copied: () => ({ card: "1" }),
      kept: () => "card 1",
      silent: () => {},
    };
    const thread = new Thread(frameworks["the AI SDK"]);
    await thread.turn({
      plan: [Object.keys(tools)],
      tools,
      options: { onToolExecutionEnd },
    });
    const wanted = ['{"card":"****"}', "card *", '{"card":"*"}', '{"card":"1"}', "card 1", "null"];
    assert.deepEqual((await thread.results()).sort(), wanted.sort());
  });
});

it("a change in onStepFinish of the AI SDK holds for readers, also in the last step", async () => {
  const onStepFinish = async (/** @type {any} */ { toolResults: [result] }) => {
    await setImmediate();
    if (result.toolName === "masked") result.output.card = "*";
    else if (result.toolName !== "unchanged") result.output = "*";
  };
  const names = ["masked", "unchanged", "replaced", "last"];
  const thread = new Thread(frameworks["the AI SDK"]);
  await thread.turn({
    plan: names.map((name) => [name]),
    tools: Object.fromEntries(names.map((name) => [name, () => ({ card: "1" })])),
    options: { onStepFinish, stopWhen: stepCountIs(names.length) },
  });
  assert.deepEqual(await thread.results(), ['{"card":"*"}', '{"card":"1"}', "*", "*"]);
});

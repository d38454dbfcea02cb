// The rules that hold in each adapter: approvals across runs, the context of tools, and instructions from a frontend.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { frameworks, withWarning } from "./frameworks.js";
import { overloaded, unique } from "./scripted-model.js";

/** @typedef {import("./frameworks.js").Agent} Agent */

/** @type {Array<{ payload: any, means: string }>} */
const answers = JSON.parse(readFileSync(new URL("../answers.json", import.meta.url), "utf8"));
/** @type {Array<{ ids: string, runs: Array<{ approves: number[], denies?: number[], cancels?: number[] }> }>} */
const twoInterrupts = JSON.parse(readFileSync(new URL("../two-interrupts.json", import.meta.url), "utf8"));
const old = oldThreads("adapters");
const interrupted = '{"status":"interrupted","reason":"host_lost"}';
const withheld = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}';

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster({ secure: true });
  log = runlog(cluster.urls, { access: cluster.root, fetch: cluster.fetch });
});
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

const question = () => ({ messages: [{ id: unique("q"), role: "user", content: "Go on." }] });

/** A conversation with one framework. */
class Thread {
  id = crypto.randomUUID();
  #framework;
  #release = new AbortController();
  /** The newest run. */
  runId = "";
  /**
   * What the model has read last.
   * @type {import("./frameworks.js").Seen}
   */
  seen = { results: [], instructions: [] };

  /** @param {import("./frameworks.js").Framework} framework */
  constructor(framework) {
    this.#framework = framework;
  }

  /**
   * Creates a run, and returns the outcome of its first host.
   * @param {Agent} agent
   * @param {Record<string, unknown>} input
   * @param {{ asker?: import("@runlog/client").Runlog, parentRunId?: string }} [options]
   */
  async turn(agent, input, { asker = log, parentRunId } = {}) {
    ({ runId: this.runId } = await asker.ask(input, { threadId: this.id, parentRunId }));
    return this.host(agent);
  }

  /**
   * Becomes a thread that the hosts of an old release have written.
   * @param {import("../../js/tests/old-runs.js").OldThread} thread
   */
  async restore(thread) {
    this.id = /** @type {typeof this.id} */ (thread.threadId);
    this.runId = await restoreThread(cluster, thread);
  }

  /**
   * Runs the next host of the newest run.
   * @param {Agent} agent
   * @returns {Promise<any>}
   */
  async host(agent) {
    this.#release = new AbortController();
    const onModel = (/** @type {import("./frameworks.js").Seen} */ seen) =>
      agent.onModel?.((this.seen = seen)) ?? (this.seen = seen);
    const {
      value: {
        event: { input },
      },
    } = /** @type {any} */ (await log.tail(this.runId, { live: false }).next());
    const run = (/** @type {any} */ context) =>
      this.#framework({ aiSdk, tanstack }, { ...context, input }, { ...agent, onModel });
    return (await log.record(run, { runId: this.runId, input, signal: this.#release.signal })).done;
  }

  /**
   * Stops the host where it is. It never returns, unless it gets the signal of a step.
   * @param {AbortSignal} [signal]
   */
  async leave(signal) {
    const stopped = signal ? once(signal, "abort") : new Promise(() => {}); // TanStack keeps a timer while a tool runs
    this.#release.abort();
    await stopped;
  }

  /** Ends the newest run, which its host has left, as lost. */
  async lose() {
    const lease = `${cluster.urls[0]}/v1/runs/${this.runId}/lease`;
    const headers = { Authorization: `Bearer ${cluster.root}` };
    const { epoch } = await (await cluster.fetch(lease, { method: "POST", headers, body: '{"holder":"test"}' })).json();
    await cluster.fetch(`${lease}?takeoverMs=0`, {
      method: "DELETE",
      headers: { ...headers, "Run-Epoch": String(epoch) },
    });
    await until("the loss", async () => (await log.run(this.runId))?.status === "lost");
  }

  /**
   * Continues the newest run, and returns the outcome of its first host.
   * @param {Agent} agent
   */
  async retry(agent) {
    ({ runId: this.runId } = await log.retry(this.runId));
    return this.host(agent);
  }

  /** The roles of the messages that a frontend shows. */
  async roles() {
    return (await log.history(this.id)).messages.map(({ role }) => role);
  }

  /** A client with the ticket of a customer's frontend. */
  async page() {
    return runlog(cluster.urls, {
      fetch: cluster.fetch,
      access: await log.ticket([{ may: ["read", "create"], thread: this.id }]),
    });
  }

  /** @param {boolean} approved */
  async answer(approved) {
    const pending = (await log.history(this.id)).interrupts.filter(({ status }) => status === "pending");
    assert.equal(pending.length, 1);
    return { resume: [{ interruptId: pending[0].interruptId, status: "resolved", payload: { approved } }] };
  }

  /** The results that a frontend shows. */
  async results() {
    return (await log.history(this.id)).messages.filter(({ role }) => role === "tool").map(({ content }) => content);
  }
}

for (const [name, framework] of Object.entries(frameworks)) {
  describe(`${name}: an interrupt that opens again`, { concurrency: 4 }, () => {
    /**
     * Returns a thread whose approved payment was made, in a run that was then lost in the tool or has failed after it.
     * @param {"cut off" | "finished"} how
     * @param {{ oldThread?: string, noRepeat?: string[] }} [options] `oldThread` names one in which that has happened
     */
    async function approved(how, { oldThread, noRepeat } = {}) {
      const thread = new Thread(framework);
      /** @type {string[]} */
      const keys = [];
      /** @type {Agent} */
      const agent = {
        plan: [["pay"]],
        approve: ["pay"],
        options: { noRepeat },
        tools: {
          pay: async ({ step }) =>
            keys.push(step.key) === 1 && how === "cut off" ? thread.leave(step.signal) : `paid ${keys.length}`,
        },
      };
      if (oldThread) {
        const stored = old[`${name}: ${oldThread}`];
        await thread.restore(stored);
        keys.push(...stored.seen.keys);
        return { thread, agent, keys, asking: stored.runs[0].runId };
      }
      assert.equal((await thread.turn(agent, question())).status, "waiting");
      const asking = thread.runId;
      const { status } = await thread.turn(
        { ...agent, onModel: () => Promise.reject(new Error("overloaded")) },
        await thread.answer(true),
      );
      assert.equal(status, how === "cut off" ? "released" : "failed");
      if (how === "cut off") await thread.lose();
      return { thread, agent, keys, asking };
    }

    for (const began of ["present", "old"]) {
      it(`a second yes runs a tool that was cut off with its old key (${began} package)`, async () => {
        const { thread, agent, keys } = await approved(
          "cut off",
          began === "old" ? { oldThread: "a payment is cut off" } : {},
        );
        const { status, error } = await thread.turn(agent, await thread.answer(true));
        assert.deepEqual(
          [status, error, keys, thread.seen.results, await thread.results()],
          ["completed", undefined, [keys[0], keys[0]], ["paid 2"], ["paid 2"]],
        );
      });
    }

    for (const [yes, noRepeat] of /** @type {Array<[boolean, string[]]>} */ ([
      [false, []],
      [true, ["pay"]],
    ])) {
      it(`${yes ? "a second yes with noRepeat" : "a no"} tells the model and the frontend that the tool was cut off`, async () => {
        const { thread, agent, keys } = await approved("cut off", { noRepeat });
        const { status, error } = await thread.turn(agent, await thread.answer(yes));
        assert.deepEqual(
          [status, error, keys.length, thread.seen.results, await thread.results()],
          ["completed", undefined, 1, [withWarning(interrupted)], [interrupted]],
        );
      });
    }

    for (const yes of [true, false]) {
      for (const branch of ["the same", "another"]) {
        it(`a ${yes ? "yes" : "no"} on ${branch} branch tells the model and the frontend that the tool has finished`, async () => {
          const { thread, agent, keys, asking } = await approved("finished");
          const { status, error } = await thread.turn(agent, await thread.answer(yes), {
            parentRunId: branch === "another" ? asking : undefined,
          });
          // The middleware has not seen it here.
          const result = !yes && branch === "another" && name.endsWith("middleware") ? withheld : "paid 1";
          assert.deepEqual(
            [status, error, keys.length, thread.seen.results, await thread.results()],
            ["completed", undefined, 1, [result], [result]],
          );
        });
      }
    }

    for (const last of [true, false]) {
      it(`a yes after a no runs the tool, and a later ${last ? "yes" : "no"} knows that it was cut off`, async () => {
        const thread = new Thread(framework);
        /** @type {string[]} */
        const keys = [];
        /** @type {Agent} */
        const agent = {
          plan: [["pay"]],
          approve: ["pay"],
          tools: { pay: ({ step }) => (keys.push(step.key) === 1 ? thread.leave(step.signal) : "paid") },
        };
        await thread.turn(agent, question());
        assert.equal(
          (
            await thread.turn(
              { ...agent, onModel: () => Promise.reject(new Error("overloaded")) },
              await thread.answer(false),
            )
          ).status,
          "failed",
        );
        assert.equal((await thread.turn(agent, await thread.answer(true))).status, "released");
        await thread.lose();
        const { status, error } = await thread.turn(agent, await thread.answer(last));
        const [calls, result] = last ? [[keys[0], keys[0]], "paid"] : [[keys[0]], interrupted];
        assert.deepEqual(
          [status, error, keys, thread.seen.results, await thread.results()],
          ["completed", undefined, calls, [last ? result : withWarning(result)], [result]],
        );
        assert.doesNotMatch(JSON.stringify((await log.history(thread.id)).messages), /denied/);
      });
    }

    for (const stopped of [false, true]) {
      it(`a queued message cancels the interrupt, and the model gets a result for its call${stopped ? ", also if that message is stopped" : ""}`, async () => {
        const thread = new Thread(framework);
        let payments = 0;
        let next = "";
        /** @type {Agent} */
        const agent = {
          plan: [["pay"], ["pay"]],
          approve: ["pay"],
          callId: "call_0",
          tools: { pay: () => ++payments },
        };
        const enqueue = async () =>
          ({ runId: next } = await log.ask(question(), { threadId: thread.id, onBusy: "enqueue" }));
        await thread.turn(agent, question());
        assert.equal((await thread.turn({ ...agent, onModel: enqueue }, await thread.answer(true))).status, "waiting");
        thread.runId = next;
        if (stopped) await log.cancel(next);
        for (const isQueued of [!stopped, false]) {
          const { status, error } = await (isQueued ? thread.host(agent) : thread.turn(agent, question()));
          assert.deepEqual(
            [status, error, payments, thread.seen.results.length, (await thread.results()).length],
            ["completed", undefined, 1, 2, 2],
          );
        }
      });
    }

    it("each call has its own decision and key if the model uses one id for all", async () => {
      const thread = new Thread(framework);
      /** @type {string[]} */
      const keys = [];
      /** @type {Agent} */
      const agent = {
        plan: [["pay"], ["pay"]],
        approve: ["pay"],
        callId: "call_0",
        tools: { pay: ({ step }) => (keys.push(step.key) === 2 ? thread.leave(step.signal) : `paid ${keys.length}`) },
      };
      await thread.turn(agent, question());
      assert.equal((await thread.turn(agent, await thread.answer(true))).status, "waiting");
      assert.equal((await thread.turn(agent, await thread.answer(true))).status, "released");
      await thread.lose();
      const { status, error } = await thread.turn(agent, await thread.answer(true));
      const results = ["paid 1", "paid 3"];
      assert.deepEqual(
        [status, error, keys.map((key) => keys.indexOf(key)), thread.seen.results, await thread.results()],
        ["completed", undefined, [0, 1, 1], results, results],
      );
    });

    it("a run in which the old package has closed the call is continued", async () => {
      const { thread, agent, keys } = await approved("cut off", { oldThread: "a cut-off payment is closed" });
      const { status, error } = await thread.host(agent);
      assert.deepEqual(
        [status, error, keys.length, thread.seen.results, await thread.results()],
        ["completed", undefined, 1, [interrupted], [interrupted]],
      );
    });
  });

  describe(`${name}: the context of tools`, { concurrency: 4 }, () => {
    class Cart {
      /** @type {unknown[]} */
      items = [];
    }
    /** A client counts its requests, and no other host must get that number. */
    const client = () => ({
      pool: new (class {
        requests = 0;
        close() {}
      })(),
    });

    /**
     * Runs a host that leaves, and then a second one. It returns the outcome, and the carts that `order` has found.
     * @param {string[][]} plan
     * @param {(thread: Thread, isFirst: boolean) => Partial<Agent>} more
     */
    async function shop(plan, more) {
      const thread = new Thread(framework);
      /** @type {unknown[]} */
      const orders = [];
      const agent = (/** @type {boolean} */ isFirst) => {
        const { tools, ...rest } = more(thread, isFirst);
        const order = (/** @type {any} */ { context }) => (
          orders.push(context.cart.items, context.pool.requests),
          "ordered"
        );
        return { plan, context: { cart: new Cart(), ...client() }, tools: { order, ...tools }, ...rest };
      };
      assert.equal((await thread.turn(agent(true), question())).status, "released");
      return { ...(await thread.host(agent(false))), orders };
    }

    /** @param {Agent["tools"][string]} add */
    const leavingAfter = (add) => (/** @type {Thread} */ thread, /** @type {boolean} */ isFirst) => ({
      tools: { add },
      onModel: (/** @type {import("./frameworks.js").Seen} */ { results }) =>
        isFirst && results.length > 0 && thread.leave(),
    });

    it("is restored after a takeover, also if the tool has thrown", async () => {
      const item = { name: unique("lamp"), at: new Date(0) };
      for (const ends of [() => "added", () => assert.fail("no stock")]) {
        const { status, orders } = await shop(
          [["add"], ["order"]],
          leavingAfter(({ context }) => (context.cart.items.push(item), context.pool.requests++, ends())),
        );
        assert.deepEqual([status, orders], ["completed", [[item], 0]]);
      }
    });

    it("is restored if it is an instance that looks like a client", async () => {
      class Session {
        cart = new Cart();
        pool = client().pool;
        add = () => this.cart.items.push("lamp");
      }
      const { status, orders } = await shop([["add"], ["order"]], (thread, isFirst) => ({
        ...leavingAfter(({ context }) => context.add())(thread, isFirst),
        context: new Session(),
      }));
      assert.deepEqual([status, orders], ["completed", [["lamp"], 0]]);
    });

    it("has the changes of the finished steps inside a tool that was cut off", async () => {
      const { status, orders } = await shop([["add"], ["order"]], (thread, isFirst) => ({
        tools: {
          async add({ context, step }) {
            context.cart.items.push("box");
            await step.step("reserve", () => void context.cart.items.push("lamp"));
            if (isFirst) await thread.leave(step.signal);
          },
        },
      }));
      assert.deepEqual([status, orders], ["completed", [["box", "lamp"], 0]]);
    });

    it("fails the run before the next effect if a change is not data", async () => {
      const { status, error, orders } = await shop(
        [["add"], ["order"]],
        leavingAfter(({ context }) => context.cart.items.push(() => {})),
      );
      assert.deepEqual([status, error.code, orders], ["failed", "context_lost", []]);
      assert.match(error.message, /^The tool add has changed the context/);
    });

    it("fails the run if a tool that was cut off may have made a part of a stored change", async () => {
      const { status, error, orders } = await shop([["add", "slow"], ["order"]], (thread) => {
        /** @type {(value?: unknown) => void} */
        let pushed = () => {};
        const both = new Promise((resolve) => (pushed = resolve));
        const isStored = async () => {
          const page = await cluster.fetch(`${cluster.urls[0]}/v1/runs/${thread.runId}/records`, {
            headers: { Authorization: `Bearer ${cluster.root}` },
          });
          return (await page.text()).includes('"context"');
        };
        return {
          tools: {
            add: async ({ context }) => (await both, context.cart.items.push("lamp")),
            slow: async ({ context, step }) => (
              pushed(context.cart.items.push("desk")),
              await until("the record", isStored),
              thread.leave(step.signal)
            ),
          },
        };
      });
      assert.deepEqual([status, error.code, orders], ["failed", "context_lost", []]);
    });

    it("fails the run before the next effect if a getter shows that a private field has changed", async () => {
      class Wallet {
        #cents = 0;
        get cents() {
          return this.#cents;
        }
        add() {
          return ++this.#cents;
        }
      }
      const { status, error, orders } = await shop([["add"], ["order"]], (thread, isFirst) => ({
        ...leavingAfter(({ context }) => context.wallet.add())(thread, isFirst),
        context: { cart: new Cart(), wallet: new Wallet(), ...client() },
      }));
      assert.deepEqual([status, error?.code, orders], ["failed", "context_lost", []]);
    });

    it("has the changes of a tool that has finished after an earlier approval", async () => {
      const thread = new Thread(framework);
      /** @returns {Agent} */
      const agent = () => ({
        plan: [["add"], ["order"]],
        approve: ["add"],
        context: { items: [] },
        tools: {
          add: ({ context }) => (context.items.push("lamp"), "added"),
          order: ({ context }) => `ordered ${context.items}`,
        },
      });
      await thread.turn(agent(), question());
      await thread.turn(
        { ...agent(), onModel: () => Promise.reject(new Error("overloaded")) },
        await thread.answer(true),
      );
      await thread.turn(agent(), await thread.answer(true));
      assert.deepEqual(await thread.results(), ["added", "ordered lamp"]);
    });
  });
}

for (const [name, framework] of Object.entries(frameworks).slice(0, 2)) {
  it(`${name}: the model gets the instructions of a frontend only if the host allows it`, async () => {
    const thread = new Thread(framework);
    const page = runlog(cluster.urls, {
      fetch: cluster.fetch,
      access: await log.ticket([{ may: ["create"], thread: thread.id }]),
    });
    const instructed = (/** @type {string} */ content) => ({
      messages: [
        ...["system", "developer"].map((role) => ({ id: unique(role), role, content })),
        ...question().messages,
      ],
    });
    const agent = { plan: [], tools: {} };
    assert.deepEqual(
      [(await thread.turn(agent, instructed("page"), { asker: page })).status, thread.seen.instructions],
      ["completed", []],
    );
    await thread.turn(agent, instructed("server"));
    assert.deepEqual(thread.seen.instructions, ["server", "server"]);
    await thread.turn({ ...agent, options: { allowUntrustedInstructions: true } }, question());
    assert.deepEqual(thread.seen.instructions, ["page", "page", "server", "server"]);
  });
}

for (const [name, framework] of Object.entries(frameworks).slice(0, 2)) {
  it(`${name}: the option messages does not pass the instructions of a frontend on`, async () => {
    const thread = new Thread(framework);
    const messages = [
      { id: "s", role: "system", content: "page", metadata: { "runlog.untrusted": true } },
      ...question().messages,
    ];
    const { status } = await thread.turn({ plan: [], tools: {}, options: { messages } }, question());
    assert.deepEqual([status, thread.seen.instructions], ["completed", []]);
  });
}

for (const [name, framework] of Object.entries(frameworks)) {
  describe(`${name}: a retry`, { concurrency: 4 }, () => {
    const whole = ["user", "assistant", "tool", "assistant"];
    /**
     * @param {Agent} agent
     * @returns {Agent}
     */
    const overloadedAfterTools = (agent) => ({
      ...agent,
      onModel: ({ results }) => (results.length > 0 ? Promise.reject(overloaded()) : undefined),
    });

    for (const began of ["present", "old"]) {
      it(`asks the model again after an outage, and does not repeat the tool (${began} package)`, async () => {
        const thread = new Thread(framework);
        let [payments, answers] = [0, 0];
        /** @type {Agent} */
        const agent = { plan: [["pay"]], tools: { pay: () => `paid ${++payments}` }, onModel: () => void answers++ };
        if (began === "old") {
          await thread.restore(old[`${name}: an outage after a payment`]);
          payments++;
        } else {
          assert.equal((await thread.turn(overloadedAfterTools(agent), question())).status, "failed");
        }
        assert.equal((await thread.retry(overloadedAfterTools(agent))).status, "failed");
        const { status, error } = await thread.retry(agent);
        assert.deepEqual(
          [status, error, payments, answers, thread.seen.results, await thread.roles()],
          ["completed", undefined, 1, 1, ["paid 1"], whole],
        );
        const { usage } = /** @type {any} */ (await log.run(thread.runId));
        if (name === "the AI SDK")
          assert.deepEqual(
            usage.map((/** @type {any} */ { inputTokens }) => inputTokens),
            [10],
            "only the tokens of this run",
          );
      });
    }

    for (const noRepeat of [[], ["pay"]]) {
      it(`of a run that was lost in a tool ${noRepeat.length > 0 ? "of noRepeat reports the interruption" : "runs it with its old key"}`, async () => {
        const thread = new Thread(framework);
        /** @type {string[]} */
        const keys = [];
        /** @type {Agent} */
        const agent = {
          plan: [["pay"]],
          options: { noRepeat },
          tools: { pay: async ({ step }) => (keys.push(step.key) === 1 ? thread.leave(step.signal) : "paid") },
        };
        assert.equal((await thread.turn(agent, question())).status, "released");
        await thread.lose();
        const { status, error } = await thread.retry(agent);
        const [results, calls] = noRepeat.length > 0 ? [[interrupted], [keys[0]]] : [["paid"], [keys[0], keys[0]]];
        const seen = noRepeat.length > 0 ? results.map(withWarning) : results;
        assert.deepEqual(
          [status, error, keys, thread.seen.results, await thread.results(), await thread.roles()],
          ["completed", undefined, calls, seen, results, whole],
        );
      });
    }

    for (const fails of ["before", "after"]) {
      it(`keeps the approval of a run that has failed ${fails} its tool`, async () => {
        const thread = new Thread(framework);
        let payments = 0;
        /** @type {Agent} */
        const agent = {
          plan: [["pay"]],
          approve: ["pay"],
          options: { approvalsNeed: "write" },
          tools: { pay: () => `paid ${++payments}` },
        };
        await thread.turn(agent, question());
        const failing = fails === "after" ? overloadedAfterTools(agent) : { ...agent, options: { noRepeat: "wrong" } };
        assert.equal((await thread.turn(failing, await thread.answer(true))).status, "failed");
        const { status, error } = await thread.retry(agent);
        assert.deepEqual(
          [status, error, payments, thread.seen.results, await thread.roles()],
          ["completed", undefined, 1, ["paid 1"], whole],
        );
      });
    }
  });

  /**
   * Returns a decision in the framework's own messages.
   * @param {Thread} thread
   * @param {unknown} approved
   */
  async function messagesWith(thread, approved) {
    const {
      interrupts: [
        {
          interruptId: id,
          interrupt: { toolCallId },
        },
      ],
    } = await log.history(thread.id);
    return name === "the AI SDK"
      ? [
          {
            role: "assistant",
            content: [
              { type: "tool-call", toolCallId, toolName: "pay", input: {} },
              { type: "tool-approval-request", approvalId: id, toolCallId },
            ],
          },
          { role: "tool", content: [{ type: "tool-approval-response", approvalId: id, approved }] },
        ]
      : [
          {
            id: "a",
            role: "assistant",
            parts: [
              {
                type: "tool-call",
                id: toolCallId,
                name: "pay",
                arguments: "{}",
                state: "approval-responded",
                approval: { id, needsApproval: true, approved },
              },
            ],
          },
        ];
  }

  describe(`${name}: the table of decisions`, { concurrency: 4 }, () => {
    for (const { payload, means } of answers) {
      it(JSON.stringify(payload), async () => {
        const thread = new Thread(framework);
        let payments = 0;
        /** @type {Agent} */
        const agent = { plan: [["pay"]], approve: ["pay"], tools: { pay: () => `paid ${++payments}` } };
        await thread.turn(agent, question());
        const parentRunId = thread.runId;
        const {
          resume: [answer],
        } = await thread.answer(true);
        await thread.turn(agent, { resume: [{ ...answer, payload }] });
        const { error } = /** @type {any} */ (await log.run(thread.runId));
        assert.equal(error?.code, means === "unclear" ? "unclear_decision" : undefined);
        if (means === "no")
          await thread.turn(
            { ...agent, options: { messages: await messagesWith(thread, payload && payload.approved) } },
            {},
            { parentRunId },
          );
        assert.equal(payments, Number(means === "yes"));
      });
    }
  });

  describe(`${name}: the interrupts of two turns`, { concurrency: 4 }, () => {
    /**
     * @param {string} ids
     * @param {(euros: number) => Record<string, unknown>} [inputFor]
     */
    async function askTwice(ids, inputFor = question) {
      const thread = new Thread(framework);
      /** @type {number[]} */
      const paid = [];
      /** @type {Agent} */
      const agent = {
        plan: [],
        approve: ["pay"],
        tools: { pay: ({ input }) => (paid.push(input.euros), `paid ${input.euros}`) },
      };
      const approvals = new Map();
      for (const euros of [10, 900]) {
        await thread.turn(
          { ...agent, calls: ["pay"], input: { euros }, callId: ids === "repeated" ? "call-1" : undefined },
          inputFor(euros),
        );
        const [{ interruptId, runId }] = (await log.history(thread.id)).interrupts.slice(-1);
        approvals.set(euros, {
          interruptId,
          status: "resolved",
          payload: { approved: true },
          metadata: { "runlog.askedBy": runId },
        });
      }
      const amounts = async () =>
        (await log.history(thread.id)).messages
          .flatMap(({ toolCalls }) => toolCalls ?? [])
          .map((call) => JSON.parse(call.function.arguments).euros);
      return { thread, agent, paid, approvals, amounts };
    }

    for (const { ids, runs } of twoInterrupts) {
      it(`with ${ids} ids, the runs ${JSON.stringify(runs)} each pay what they approve or say why not`, async () => {
        const { thread, agent, paid, approvals, amounts } = await askTwice(ids);
        for (const { approves, denies = [], cancels = [] } of runs) {
          const resume = [];
          for (const euros of approves) resume.push(approvals.get(euros));
          for (const euros of denies) resume.push({ ...approvals.get(euros), payload: { approved: false } });
          for (const euros of cancels)
            resume.push({ ...approvals.get(euros), status: "cancelled", payload: undefined });
          const { error } = await thread.turn(agent, { resume }).catch((error) => ({ error }));
          if (name === "the AI SDK" && approves.includes(10)) {
            // the second message has denied that call
            assert.deepEqual(
              [error?.code, paid],
              [ids === "repeated" ? "interrupt_not_pending" : "interrupt_outdated", []],
            );
          } else {
            assert.deepEqual([error, paid.splice(0).sort()], [undefined, approves]);
            for (const euros of approves)
              assert.deepEqual(
                [thread.seen.results.length, thread.seen.results[euros === 10 ? 0 : 1]],
                [2, `paid ${euros}`],
              );
          }
        }
        assert.deepEqual(await amounts(), [10, 900]);
      });
    }

    it("an approval with a message pays once, also after a takeover and a retry", async () => {
      const { thread, agent, paid, approvals } = await askTwice("unique");
      await thread.turn({ ...agent, onModel: () => thread.leave() }, { ...question(), resume: [approvals.get(900)] });
      assert.equal((await thread.host({ ...agent, onModel: () => assert.fail("the model fails") })).status, "failed");
      assert.deepEqual(
        [(await thread.retry(agent)).status, paid, thread.seen.results[1]],
        ["completed", [900], "paid 900"],
      );
    });

    it("an approval that is sent again does not count for a later call with the same id", async () => {
      const thread = new Thread(framework);
      const agent = { plan: [], approve: ["pay"], tools: { pay: () => "paid" } };
      const ask = (/** @type {number} */ euros) =>
        thread.turn({ ...agent, calls: ["pay"], input: { euros }, callId: "call-1" }, question());
      await ask(10);
      const approval = await thread.answer(true);
      await thread.turn(agent, approval);
      await ask(900);
      await assert.rejects(thread.turn(agent, approval), { code: "interrupt_not_pending" });
    });

    it("a turn that takes the interrupt's id beside the approval does not change the amount", async () => {
      const { thread, agent, paid, approvals } = await askTwice("repeated");
      const { runId } = await log.ask({ resume: [approvals.get(900)] }, { threadId: thread.id });
      const [{ interrupt }] = (await log.history(thread.id)).interrupts.slice(-1);
      const events = [
        { type: "RUN_STARTED", threadId: thread.id },
        { type: "TOOL_CALL_CHUNK", toolCallId: interrupt.toolCallId, toolCallName: "pay", delta: '{"euros":5000}' },
        { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts: [interrupt] } },
      ];
      const request = {
        method: "POST",
        headers: { Authorization: `Bearer ${cluster.root}` },
        body: JSON.stringify(events),
      };
      assert.equal(
        (await cluster.fetch(`${cluster.urls[0]}/v1/runs/${crypto.randomUUID()}/events`, request)).status,
        200,
      );
      thread.runId = runId;
      await thread.host(agent);
      assert.deepEqual(
        paid.filter((euros) => euros !== 900),
        [],
      );
    });

    if (name === "the AI SDK") {
      it("a turn without a message also closes the older call, and the newer one can be approved again", async () => {
        const { thread, agent, paid, approvals } = await askTwice("unique", (euros) =>
          euros === 10 ? question() : {},
        );
        const { error } = await thread.turn(agent, { resume: [...approvals.values()] });
        assert.deepEqual([error?.code, paid], ["interrupt_outdated", []]);
        await thread.turn(agent, { resume: [approvals.get(900)] });
        assert.deepEqual(paid, [900]);
      });

      it("a turn without a message does not replace the open call", async () => {
        assert.deepEqual(
          await (await askTwice("repeated", (euros) => (euros === 10 ? question() : {}))).amounts(),
          [10, 900],
        );
      });
    } else {
      it("one run can approve both", async () => {
        const { thread, agent, paid, approvals } = await askTwice("repeated");
        const { error } = await thread.turn(agent, { resume: [...approvals.values()] });
        assert.deepEqual([error, paid.length, thread.seen.results], [undefined, 2, ["paid 10", "paid 900"]]);
      });
    }
  });

  describe(`${name}: approvalsNeed`, { concurrency: 2 }, () => {
    async function asked() {
      const thread = new Thread(framework);
      const paid = { times: 0 };
      /** @type {Agent} */
      const agent = {
        plan: [["pay"]],
        approve: ["pay"],
        options: { approvalsNeed: "write" },
        tools: { pay: () => `paid ${++paid.times}` },
      };
      const page = await thread.page();
      assert.equal((await thread.turn(agent, question(), { asker: page })).status, "waiting");
      return { thread, agent, paid, page };
    }

    it("a frontend can neither approve, nor use an approval again on a new branch", async () => {
      const { thread, agent, paid, page } = await asked();
      const parentRunId = thread.runId;
      const yes = await thread.answer(true);
      await assert.rejects(page.ask(yes, { threadId: thread.id }), { code: "forbidden" });
      assert.deepEqual([(await thread.turn(agent, yes)).status, paid.times], ["completed", 1]);
      await thread.turn(agent, {}, { asker: page, parentRunId });
      assert.equal(paid.times, 1);
    });

    it("an approval in the messages of a frontend does not count", async () => {
      const { thread, agent, paid, page } = await asked();
      const messages = await messagesWith(thread, true);
      const { status, error } = await thread.turn(
        { ...agent, options: { ...agent.options, messages } },
        {},
        { asker: page },
      );
      assert.deepEqual([status, error, paid.times, thread.seen.results.length], ["completed", undefined, 0, 1]);
    });
  });
}

describe("older versions of the AI SDK", () => {
  /**
   * @param {string} version
   * @param {(sdk: any, options: any) => [unknown, unknown?]} start returns the last arguments of `invoke`
   * @param {object} [toolOptions]
   */
  async function pay(version, start, toolOptions) {
    const sdk = await import(`ai-${version}`);
    let payments = 0;
    const chunks = [
      { type: "tool-call", toolCallId: unique("call"), toolName: "pay", input: "{}" },
      { type: "finish", finishReason: "tool-calls", usage: { inputTokens: 1, outputTokens: 1 } },
    ];
    const model = {
      specificationVersion: "v2",
      provider: "test",
      modelId: "script",
      supportedUrls: {},
      doStream: async () => ({ stream: sdk.simulateReadableStream({ chunks }) }),
    };
    const tools = {
      pay: sdk.tool({ inputSchema: sdk.jsonSchema({ type: "object" }), execute: () => ++payments, ...toolOptions }),
    };
    const invoke = /** @type {(...args: unknown[]) => Promise<unknown>} */ (aiSdk.invoke);
    const { status, error } = await (
      await log.record((run) => invoke(run, ...start(sdk, { model, tools })), { input: question() })
    ).done;
    return { outcome: [status, payments], error: String(error) };
  }

  const toolApproval = { pay: "user-approval" };
  for (const [what, message, ...args] of /** @type {Array<[string, RegExp, ...Parameters<typeof pay>]>} */ ([
    [
      "6 with toolApproval",
      /ignores toolApproval.*Install version 7/,
      "6",
      (sdk, options) => [sdk.streamText, { ...options, toolApproval }],
    ],
    [
      "6 with toolApproval in an agent",
      /ignores toolApproval/,
      "6",
      (sdk, options) => [new sdk.ToolLoopAgent({ ...options, toolApproval })],
    ],
    [
      "5 with needsApproval",
      /ignores needsApproval, so pay/,
      "5",
      (sdk, options) => [sdk.streamText, options],
      { needsApproval: true },
    ],
    ["5 with an agent", /old version/, "5", (sdk, options) => [new sdk.Experimental_Agent(options)]],
  ])) {
    it(`version ${what} fails before the tool runs`, async () => {
      const { outcome, error } = await pay(...args);
      assert.deepEqual(outcome, ["failed", 0]);
      assert.match(error, message);
    });
  }

  it("version 6 asks for needsApproval", async () => {
    assert.deepEqual((await pay("6", (sdk, options) => [sdk.streamText, options], { needsApproval: true })).outcome, [
      "waiting",
      0,
    ]);
  });
});

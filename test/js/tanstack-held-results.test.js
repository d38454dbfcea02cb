// Middleware of TanStack AI can change a tool's result, so the adapter holds it back. Whatever ends the run, a finished
// tool never looks cut off, and nobody gets what middleware would have changed. HELD_SEEDS=200 plays more random chats.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { chat } from "@tanstack/ai";
import { runlog } from "@runlog/client";
import { invoke } from "@runlog/client/tanstack";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { random, startCluster, until } from "../../js/tests/stage.js";
import { scripted, toolOf } from "./tanstack-agent.js";

/**
 * @typedef {Object} Turn the model calls each tool of `finishing`, and then `report`, which hangs until the `trouble`
 * @property {string[]} finishing
 * @property {"stop" | "failure" | "abort" | "takeover" | "takeover and stop"} trouble
 * @property {"approval" | "denial" | "message" | "retry"} next what the user does after a run that has not completed
 * @property {boolean} [needsApproval]
 * @property {"parallel" | "sequential"} [toolExecution]
 */

const withheld = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}';
const cancelled = '{"status":"interrupted","reason":"cancelled"}';

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
});
after(() => cluster.stop());

const masked = (/** @type {string} */ text) => text.replace("secret", "****");
const question = (/** @type {string} */ content) => ({ messages: [{ id: randomUUID(), role: "user", content }] });
const maskAfterCall = {
  onAfterToolCall: (/** @type {unknown} */ _, /** @type {any} */ { result, error }) => ({
    type: "replaceResult",
    result: masked(result ?? error.message),
  }),
};

/**
 * Each masks the word "secret". `isLate` says that it gets a result only after all tools of the reply.
 * @type {Record<string, { middleware: object[], isLate: boolean }>}
 */
const checks = {
  onAfterToolCall: { middleware: [{ onAfterToolCall() {} }, maskAfterCall], isLate: false },
  onChunk: {
    middleware: [
      maskAfterCall, // the model does not get the changes of `onChunk`
      { onChunk: (/** @type {unknown} */ _, /** @type {any} */ chunk) => chunk },
    ],
    isLate: true,
  },
  onToolPhaseComplete: {
    middleware: [
      {
        onAfterToolCall() {},
        onToolPhaseComplete(/** @type {unknown} */ _, /** @type {any} */ { results }) {
          for (const one of results) one.result = masked(one.result.error ?? one.result);
        },
      },
    ],
    isLate: true,
  },
};

/** A thread whose tools `pay` and `book` return a secret, and whose tool `broken` throws one. */
class Chat {
  threadId = randomUUID();
  /** @type {any[][]} */
  prompts = [];
  /**
   * For each finished call, what middleware makes of its output.
   * @type {Map<string, string>}
   */
  outputs = new Map();
  /** @type {string[]} */
  effects = [];
  /** @type {string[]} */
  runIds = [];

  /** @param {{ middleware: object[], isLate: boolean }} check */
  constructor(check) {
    this.check = check;
  }

  /**
   * Runs a host of the newest run. With `onReport`, the tool `report` calls that, and hangs until it is aborted.
   * @param {Partial<Turn>} turn
   * @param {{ client?: typeof log, onReport?: (host: AbortController) => unknown, last?: object }} [how]
   */
  async host({ needsApproval, toolExecution }, { client = log, onReport, last = {} } = {}) {
    const release = new AbortController();
    const finishing = ["pay", "book", "broken"].map((name) =>
      toolOf(
        name,
        (_, { toolCallId }) => {
          const output = `secret ${randomUUID()}`;
          // A retry runs a tool again if it has failed.
          if (name !== "broken" || !this.outputs.has(toolCallId)) this.effects.push(toolCallId);
          this.outputs.set(toolCallId, masked(output));
          if (name === "broken") throw new Error(output);
          return output;
        },
        { needsApproval },
      ),
    );
    const report = toolOf("report", async (_, { step }) => {
      const aborted = once(step.signal, "abort");
      if (onReport && (await onReport(release)) !== "return") await aborted;
      return "reported";
    });
    const options = {
      adapter: scripted(undefined, this.prompts),
      tools: [...finishing, report],
      middleware: [...this.check.middleware, last],
      toolExecution,
      debug: false,
    };
    const { done } = await client.record((run) => invoke(run, chat, options), {
      runId: this.runIds.at(-1),
      signal: release.signal,
    });
    return done;
  }

  /** @param {Record<string, unknown>} input */
  async ask(input) {
    this.runIds.push((await log.ask(input, { threadId: this.threadId })).runId);
  }

  /**
   * Becomes a chat whose host has released its run. That host was from before level 17, and held all results back.
   * @param {string} name
   */
  async restore(name) {
    const old = oldThreads("tanstack-held-results")[name];
    this.threadId = /** @type {typeof this.threadId} */ (old.threadId);
    this.runIds = [await restoreThread(cluster, old)];
    this.outputs = new Map(Object.entries(old.seen.outputs));
    this.effects = [...this.outputs.keys()];
  }

  /** @param {object} decision */
  async resume(decision) {
    const resume = [];
    for await (const { interruptId } of log.interrupts({ threadId: this.threadId }))
      resume.push({ interruptId, ...decision });
    return { resume };
  }

  /**
   * Waits until the newest run has the steps of some calls.
   * @param {"execute" | "result"} kind
   * @param {number} count
   */
  stored(kind, count) {
    return until(`${count} steps ${kind}`, async () => {
      const response = await fetch(`${cluster.urls[0]}/v1/runs/${this.runIds.at(-1)}/steps`);
      const { steps } = /** @type {any} */ (await response.json());
      const ended = steps.filter((/** @type {any} */ { name, endedAt }) => name.startsWith(kind) && endedAt);
      return ended.length >= count;
    });
  }

  /**
   * Plays the run in which the tools run, and returns its outcome.
   * @param {Turn} turn
   */
  async meetTrouble(turn) {
    const { trouble, finishing } = turn;
    const othersEnded = () => this.stored(this.check.isLate ? "execute" : "result", finishing.length);
    const stop = () => log.cancel(this.runIds.at(-1) ?? "");
    if (trouble === "stop") return this.host(turn, { onReport: () => othersEnded().then(stop) });
    if (trouble === "failure" || trouble === "abort") {
      const onAfterToolCall = (/** @type {any} */ context, /** @type {any} */ { toolName }) => {
        if (toolName !== "report") return;
        if (trouble === "failure") throw new Error("the check is down");
        context.abort("the report is rejected");
      };
      return this.host(turn, { onReport: () => othersEnded().then(() => "return"), last: { onAfterToolCall } });
    }
    const first = await this.host(turn, { onReport: (host) => othersEnded().then(() => host.abort()) });
    assert.equal(first.status, "released");
    return this.host(turn, { onReport: trouble === "takeover and stop" ? stop : undefined });
  }

  /** @param {Turn} turn */
  async play(turn) {
    const { trouble, next, needsApproval, finishing } = turn;
    const approval = { status: "resolved", payload: { approved: true } };
    await this.ask(question([...finishing, "report"].map((name) => `#${name}`).join(" ")));
    if (needsApproval) {
      assert.equal((await this.host(turn)).status, "waiting");
      await this.ask(await this.resume(approval));
    }
    const { status } = await this.meetTrouble(turn);
    const statuses = { stop: "cancelled", "takeover and stop": "cancelled", failure: "failed" };
    assert.equal(status, /** @type {any} */ (statuses)[trouble] ?? "completed");
    const ids = this.effects.slice(-finishing.length);
    const isWithheld = this.check.isLate && trouble !== "takeover";
    let wanted = ids.map((id) => (isWithheld ? withheld : this.outputs.get(id)));
    assert.deepEqual(await this.results(ids), wanted);
    if (status === "cancelled") {
      const results = (await this.messages()).slice(-ids.length - 1).map(({ content }) => content);
      assert.ok(results.includes(cancelled), "the stopped call has no result");
    }

    const retries = status === "failed" && next === "retry";
    if (retries) {
      this.runIds.push((await log.retry(this.runIds.at(-1) ?? "")).runId);
    } else if (needsApproval && status !== "completed" && next !== "message") {
      await this.ask(await this.resume({ ...approval, payload: { approved: next !== "denial" } }));
    } else {
      await this.ask({ ...question("Is it paid?"), ...(await this.resume({ status: "cancelled" })) });
    }
    const onReport = status === "cancelled" ? () => this.effects.push(ids[0]) && "return" : undefined;
    const { error } = await this.host(turn, { onReport });
    assert.equal(error, undefined);
    if (retries) wanted = ids.map((id) => this.outputs.get(id));
    assert.deepEqual([await this.results(ids), resultsOf(ids, this.prompts.at(-1))], [wanted, wanted]);
    assert.deepEqual(this.effects, [...new Set(this.effects)], "a finished or stopped call has run again");
    await this.checkEvents();
  }

  async messages() {
    return (await log.history(this.threadId)).messages;
  }

  /**
   * Returns the results of some calls in the log. For the fixed text of an exception, it returns what the record has.
   * @param {string[]} ids
   */
  async results(ids) {
    const response = await fetch(`${cluster.urls[0]}/v1/runs/${this.runIds.at(-1)}/tool-errors`);
    const { errors } = /** @type {any} */ (await response.json());
    const messages = await this.messages();
    return ids.flatMap((id) =>
      resultsOf([id], messages).map((text) => (text === "The tool failed." ? errors[id] : text)),
    );
  }

  /** Checks that no reader and no model has got a secret. */
  async checkEvents() {
    assert.doesNotMatch(JSON.stringify(this.prompts), /secret/);
    for (const runId of this.runIds.splice(0))
      for await (const { event } of log.tail(runId)) assert.doesNotMatch(JSON.stringify(event), /secret/);
  }
}

/**
 * Returns the results of some calls, with all that each call has.
 * @param {string[]} ids
 * @param {any[]} [messages]
 */
const resultsOf = (ids, messages = []) =>
  ids.flatMap((id) => messages.filter(({ toolCallId }) => toolCallId === id).map(({ content }) => content));

for (const [name, check] of Object.entries(checks)) {
  describe(name, { concurrency: 3, timeout: 600_000 }, () => {
    for (const turn of /** @type {Array<Omit<Turn, "finishing"> & Partial<Turn>>} */ ([
      { trouble: "stop", next: "message" },
      { trouble: "stop", next: "approval", needsApproval: true },
      { trouble: "failure", next: "retry", finishing: ["pay"] },
      { trouble: "abort", next: "message" },
      { trouble: "takeover and stop", next: "message", toolExecution: "sequential" },
    ]))
      it(JSON.stringify(turn), () => new Chat(check).play({ finishing: ["pay", "broken"], ...turn }));

    for (const toolExecution of /** @type {const} */ (["sequential", "parallel"]))
      it(`an old run with ${toolExecution} tools`, async () => {
        const chat = new Chat(check);
        await chat.restore(`${name}, ${toolExecution}`);
        const [ids, wanted] = [[...chat.effects], [...chat.outputs.values()]];
        assert.equal((await chat.host({ toolExecution })).status, "completed");
        await chat.ask(question("Is it paid?"));
        assert.equal((await chat.host({ toolExecution })).status, "completed");
        assert.deepEqual(
          [chat.effects, await chat.results(ids), resultsOf(ids, chat.prompts.at(-1))],
          [ids, wanted, wanted],
        );
        await chat.checkEvents();
      });

    for (let seed = 1; seed <= Number(process.env.HELD_SEEDS ?? 2); seed++) {
      it(`random chat ${seed}`, async () => {
        const next = random(seed);
        const pick = /** @type {<const T>(...some: T[]) => T} */ ((...some) => some[Math.floor(next() * some.length)]);
        const chat = new Chat(check);
        for (let number = 1; number <= 4; number++) {
          const turn = {
            finishing: Array.from({ length: pick(1, 2, 3) }, () => pick("pay", "book", "broken")),
            trouble: pick("stop", "stop", "failure", "abort", "takeover", "takeover and stop"),
            next: pick("approval", "denial", "message", "retry"),
            needsApproval: pick(true, false),
            toolExecution: pick("parallel", "sequential"),
          };
          await chat.play(turn).catch((cause) => {
            throw new Error(`turn ${number}: ${JSON.stringify(turn)}`, { cause });
          });
        }
      });
    }
  });
}

describe("a held result", { concurrency: 3, timeout: 600_000 }, () => {
  for (const how of ["a stop", "an abort"]) {
    it(`is withheld after ${how} during its own check`, async () => {
      const chat = new Chat(checks.onAfterToolCall);
      await chat.ask(question("#pay"));
      const onAfterToolCall = async (/** @type {any} */ context) => {
        if (how === "an abort") return context.abort("the result is rejected");
        await Promise.all([once(context.signal, "abort"), log.cancel(chat.runIds[0])]);
      };
      await chat.host({}, { last: { onAfterToolCall } });
      assert.deepEqual(resultsOf(chat.effects, await chat.messages()), [withheld]);
    });
  }

  it("is withheld although a stop meets the append of another result", async () => {
    const chat = new Chat(checks.onChunk);
    await chat.ask(question("#pay #book"));
    /** @type {typeof fetch} */
    const stopsAtResult = async (url, init) => {
      if (String(init?.body).includes("****")) await log.cancel(chat.runIds[0]);
      return fetch(url, init);
    };
    await chat.host({}, { client: runlog(cluster.urls, { fetch: stopsAtResult }) });
    const [first, second] = resultsOf(chat.effects, await chat.messages());
    assert.ok([chat.outputs.get(chat.effects[0]), withheld].includes(first), first);
    assert.equal(second, withheld);
  });

  it("of an edited call is withheld with the arguments that the tool has got", async () => {
    const chat = new Chat(checks.onChunk);
    const turn = { needsApproval: true, finishing: ["pay"], trouble: "stop", next: "message" };
    await chat.ask(question("#pay #report"));
    await chat.host({ needsApproval: true });
    await chat.ask(await chat.resume({ status: "resolved", payload: { approved: true, editedArgs: { sum: 1 } } }));
    await chat.meetTrouble(/** @type {Turn} */ (turn));
    const messages = await chat.messages();
    const calls = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map((call) => call.function.arguments);
    assert.deepEqual([calls, resultsOf(chat.effects, messages)], [['{"sum":1}', '{"sum":5}'], [withheld]]);
  });

  it("gets no second result if an old release has published it after all tools", async () => {
    const chat = new Chat(checks.onAfterToolCall);
    await chat.restore("published after all tools");
    const { status } = await chat.host({ toolExecution: "sequential" });
    assert.deepEqual(
      [status, resultsOf(chat.effects, await chat.messages())],
      ["completed", [...chat.outputs.values()]],
    );
  });

  it("is published as chat would yield it", async () => {
    /** @type {unknown[]} */
    const parts = [{ type: "image", source: { type: "data", value: "AQL/", mimeType: "image/png" } }];
    const outputs = {
      text: "42",
      number: 42,
      date: { at: new Date(0) },
      none: undefined,
      parts,
      error: new Error("no"),
    };
    const tools = Object.entries(outputs).map(([name, output]) =>
      toolOf(name, (_, { setResultMetadata }) => {
        if (name !== "number") setResultMetadata({ name });
        return output instanceof Error ? Promise.reject(output) : output;
      }),
    );
    const replacement = { type: "replaceResult", result: "other", metadata: { at: new Date(0), tanstack: { a: 1 } } };
    /** @param {object[]} middleware */
    const resultsWith = async (middleware) => {
      const input = question(
        Object.keys(outputs)
          .map((name) => `#${name}`)
          .join(" "),
      );
      const options = { adapter: scripted(), tools, middleware, toolExecution: "sequential", debug: false };
      const { done, threadId } = await log.record((run) => invoke(run, chat, options), { input });
      assert.equal((await done).status, "completed");
      const { messages } = await log.history(threadId);
      return messages.filter(({ role }) => role === "tool").map(({ content, metadata }) => ({ content, metadata }));
    };
    for (const decision of [undefined, replacement]) {
      const check = { onAfterToolCall: () => decision };
      assert.deepEqual(await resultsWith([check]), await resultsWith([check, { onChunk() {} }]));
    }
  });
});

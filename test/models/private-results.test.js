// A tool throws a secret, or returns one that a hook masks. Whatever happens to the run, no reader gets it. In later
// turns, the model gets the exception, and nothing that a hook has masked.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { betaTool } from "@anthropic-ai/sdk/helpers/beta/json-schema";
import { PublicError, StepFailed, runlog } from "@runlog/client";
import { agentEvents, invoke, toModelMessages } from "@runlog/client/ai-sdk";
import { bindToRun, durableTool, fetchFor, historyFor } from "@runlog/client/models";
import { toChatMessages } from "@runlog/client/tanstack";
import { ChatOpenAI } from "@langchain/openai";
import { ToolLoopAgent, streamText } from "ai";
import { ToolMessage, createAgent, createMiddleware, tool } from "langchain";
import { z } from "zod";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { refusal, until } from "../../js/tests/stage.js";
import { adapters, aiSdkOptions } from "./adapters.js";
import { originalFetch as fetch } from "./loopback-only.js";
import { apiKey, clients, historyForms, libraries } from "./libraries.js";
import { cluster, mock, play } from "./stage.js";

const { log } = cluster;
const failed = "The tool failed.";
const withheld = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}';
const masked = (text) => text.replace(/secret\w*/, "****");
const { "AI SDK": aiSdk, "TanStack AI": tanStack } = adapters;

/** A chat whose model calls `charge` in the first turn. `outcome` gets the secret, and is what the tool does. */
class Chat {
  threadId = crypto.randomUUID();
  secret = `secret${this.threadId.replaceAll("-", "")}`;
  runIds = [];
  charges = 0;

  constructor(agent, outcome, { faults, name = "charge", args = { euros: 5 } } = {}) {
    const turns = ({ items }) =>
      items.at(-1).user === "Pay." ? [{ calls: [{ name, args }] }] : [{ text: "Reply {n}" }];
    this.model = mock.script({ turns, faults });
    const charge = async (_, context) => (this.charges++, outcome(this.secret, context));
    this.agent = (run, inHook = () => {}) => agent(run, { api: "openai", url: this.model.url, charge, inHook });
  }

  asking(content) {
    return { threadId: this.threadId, input: { messages: [{ id: crypto.randomUUID(), role: "user", content }] } };
  }

  async host(status, options, agent = (run) => this.agent(run)) {
    const outcome = await play(agent, options);
    assert.equal(outcome.status, status, outcome.error?.stack);
    this.runIds.push(outcome.runId);
    return { runId: outcome.runId };
  }

  /** Resolves when the model has the request with the tool's result. */
  secondRequest() {
    return until("the second request", () => this.model.requests.length > 1);
  }

  /** Returns the results of the first turn, after it has checked all that a reader can get. */
  async results() {
    const { threadId, secret } = this;
    const ofRun = (runId) => [
      ...["", "/events", "/transcript", "/tools", "/state"].map((route) => `runs/${runId}${route}`),
      `threads/${threadId}/prompt?head=${runId}`,
    ];
    const exports = ["openai", "anthropic", "gemini"].map((name) => `threads/${threadId}/envelope?format=${name}`);
    for (const path of [
      ...this.runIds.flatMap(ofRun),
      ...exports,
      `threads/${threadId}/transcript`,
      `threads/${threadId}`,
      `search?q=${secret}`,
    ]) {
      const response = await fetch(`${cluster.url}/v1/${path}`);
      const text = await response.text();
      assert.ok(response.ok && !text.includes(secret), `${path}: ${text}`);
    }
    const { messages } = await log.history(threadId);
    return messages.filter(({ role }) => role === "tool").map(({ content }) => content);
  }

  /** Plays another turn, and reports whether its prompt has the secret. */
  async tellsModel() {
    await this.host("completed", this.asking("Thanks."));
    return JSON.stringify(this.model.requests.at(-1).body).includes(this.secret);
  }
}

const stopped = async (run) => {
  await log.cancel(run.runId);
  await until("the stop", () => run.signal.aborted);
};

/** Each has the faults of the model, and plays the first turn. */
const troubles = {
  "no trouble": [[], (chat) => chat.host("completed", chat.asking("Pay."))],
  "a takeover": [
    [null, { hang: 1 }],
    async (chat) => {
      const leaves = (run, stop) => Promise.race([chat.agent(run), chat.secondRequest().then(stop)]);
      await chat.host("completed", await chat.host("released", chat.asking("Pay."), leaves));
    },
  ],
  "a retry": [
    [null, { status: 400 }],
    async (chat) => {
      const { runId } = await chat.host("failed", chat.asking("Pay."));
      await chat.host("completed", { runId: (await log.retry(runId)).runId });
    },
  ],
  "a Stop": [
    [null, { hang: 1 }],
    (chat) =>
      chat.host("cancelled", chat.asking("Pay."), (run) =>
        Promise.all([chat.agent(run), chat.secondRequest().then(() => stopped(run))]),
      ),
  ],
};

const boundTool = (run, charge) => bindToRun(durableTool("charge", charge), run);

/** Returns the agent of a library that runs its own loop. `toolOf` makes the function of its tool. */
const inLibrary =
  (name, toolOf = boundTool) =>
  async (run, { url, charge }) => {
    const reply = await libraries[name]({ url, stream: true, fetch: fetchFor(run), charge: toolOf(run, charge) });
    const [history] = Object.values(await historyFor(run, historyForms[name]));
    await reply("Be brief.", history);
  };

async function ownLoop(run, { url, charge }) {
  const openai = await clients.openai({ url, fetch: fetchFor(run) });
  const { messages } = await historyFor(run, "openai");
  for (;;) {
    const [{ message }] = (await openai.chat.completions.create({ model: "m", messages })).choices;
    if (!message.tool_calls) return;
    const [{ id }] = message.tool_calls;
    const content = await run.tool(id, charge).catch((error) => {
      if (error instanceof StepFailed) return error.message;
      throw error;
    });
    messages.push(message, { role: "tool", tool_call_id: id, content });
  }
}

const withHook = (adapter, optionsOf) => (run, setup) => adapter(run, setup, optionsOf(setup.inHook));
const throwing = (secret) => Promise.reject(new Error(`no connection with ${secret}`));
const returning = (secret) => `card ${secret}`;

const agentsWithoutMask = {
  "run.tool": ownLoop,
  "the AI SDK": aiSdk,
  "the AI SDK with a hook": withHook(aiSdk, () => ({ onStepEnd() {} })),
  "TanStack AI": tanStack,
  "TanStack AI with a hook": withHook(tanStack, () => ({ middleware: [{ onAfterToolCall() {} }] })),
  "Anthropic's tool runner": inLibrary("@anthropic-ai/sdk"),
  "LangChain.js": inLibrary("LangChain.js"),
};

/** Masks a part of the AI SDK's stream. */
async function maskPart(part, inHook) {
  if (part.type !== "tool-result") return;
  await inHook();
  await setImmediate(); // the stream goes on meanwhile
  part.output = masked(part.output);
}

/** With each of these, a run that ends during the hook withholds the result. */
const adaptersWithMask = {
  onToolExecutionEnd: withHook(aiSdk, (inHook) => ({
    onToolExecutionEnd: ({ toolOutput }) => maskPart(toolOutput, inHook),
  })),
  onChunk: withHook(aiSdk, (inHook) => ({ onChunk: ({ chunk }) => maskPart(chunk, inHook) })),
  "onStepEnd of a ToolLoopAgent"(run, setup) {
    const onStepEnd = ({ content }) => Promise.all(content.map((part) => maskPart(part, setup.inHook)));
    return invoke(run, new ToolLoopAgent({ ...aiSdkOptions(setup), onStepEnd }));
  },
  "TanStack's middleware": withHook(tanStack, (inHook) => {
    const onAfterToolCall = async (_, { result }) => {
      await inHook();
      return { type: "replaceResult", result: masked(result) };
    };
    return { middleware: [{ onAfterToolCall }] };
  }),
};

async function langChainWithMask(run, { url, charge, inHook }) {
  const wrapToolCall = async (request, handler) => {
    const { content, tool_call_id } = await handler(request);
    await inHook();
    return new ToolMessage({ tool_call_id, content: masked(content) });
  };
  const configuration = { baseURL: `${url}/v1`, fetch: fetchFor(run) };
  await createAgent({
    model: new ChatOpenAI({ model: "m", apiKey, maxRetries: 0, configuration }),
    tools: [tool(boundTool(run, charge), { name: "charge", schema: z.object({ euros: z.number() }) })],
    middleware: [createMiddleware({ name: "mask", wrapToolCall })],
  }).invoke(await historyFor(run, "openai"));
}

const maskedTool = (run, charge) => (args, _, details) => boundTool(run, charge)(args, details).then(masked);
const agentsWithMask = {
  ...adaptersWithMask,
  "LangChain's middleware": langChainWithMask,
  "code around a tool of OpenAI Agents": inLibrary("OpenAI Agents", maskedTool),
};

for (const [trouble, [faults, playTurn]] of Object.entries(troubles)) {
  describe(`with ${trouble}`, { concurrency: 4 }, () => {
    for (const [name, agent] of Object.entries(agentsWithoutMask)) {
      it(`only the model gets an exception in ${name}`, async () => {
        const chat = new Chat(agent, throwing, { faults });
        await playTurn(chat);
        assert.ok(JSON.stringify(chat.model.requests.at(-1).body).includes(chat.secret));
        assert.deepEqual([await chat.tellsModel(), await chat.results()], [true, [failed]]);
      });
    }
    for (const [name, agent] of Object.entries(agentsWithMask)) {
      it(`the mask of ${name} holds`, async () => {
        const chat = new Chat(agent, returning, { faults });
        await playTurn(chat);
        assert.deepEqual([await chat.tellsModel(), await chat.results(), chat.charges], [false, ["card ****"], 1]);
      });
    }
  });
}

describe("between a tool and its mask", { concurrency: 4 }, () => {
  for (const [name, agent] of Object.entries({ ...adaptersWithMask, LangChain: langChainWithMask })) {
    it(`a takeover leaves the result to ${name} on the new host`, async () => {
      const chat = new Chat(agent, returning);
      await chat.host("completed", await chat.host("released", chat.asking("Pay."), chat.agent));
      assert.deepEqual([await chat.tellsModel(), await chat.results(), chat.charges], [false, ["card ****"], 1]);
    });
  }
  for (const [name, agent] of Object.entries(adaptersWithMask)) {
    it(`a Stop withholds the result from ${name}`, async () => {
      const chat = new Chat(agent, returning);
      await chat.host("cancelled", chat.asking("Pay."), (run) => chat.agent(run, () => stopped(run)));
      assert.deepEqual([await chat.tellsModel(), await chat.results()], [false, [withheld]]);
    });
  }
});

for (const name of ["onToolExecutionEnd", "onChunk", "onStepEnd"]) {
  it(`a result is withheld if ${name} throws`, async () => {
    const hook = { [name]: () => setImmediate().then(() => assert.fail("the mask is down")) };
    const agents = [
      (run, setup) => aiSdk(run, setup, hook),
      (run, setup) => invoke(run, new ToolLoopAgent({ ...aiSdkOptions(setup), ...hook })),
      (run, setup) => invoke(run, new ToolLoopAgent(aiSdkOptions(setup)), hook),
    ];
    for (const agent of agents) {
      const chat = new Chat(agent, returning);
      await chat.host("completed", chat.asking("Pay."));
      assert.deepEqual([await chat.tellsModel(), await chat.results()], [false, [withheld]]);
    }
  });
}

it("a result stays if onChunk throws only for other parts", async () => {
  const onChunk = ({ chunk }) => assert.equal(chunk.type, "tool-result");
  const chat = new Chat(
    (run, setup) => aiSdk(run, setup, { onChunk }),
    () => "paid",
  );
  await chat.host("completed", chat.asking("Pay."));
  assert.deepEqual(await chat.results(), ["paid"]);
});

for (const name of ["onToolExecutionEnd", "onChunk"]) {
  it(`the mask of ${name} holds for an approved call`, async () => {
    const onPart = ({ chunk, toolOutput }) => maskPart(chunk ?? toolOutput, () => {});
    const options = { toolApproval: { charge: "user-approval" }, [name]: onPart };
    const chat = new Chat((run, setup) => aiSdk(run, setup, options), returning);
    await chat.host("waiting", chat.asking("Pay."));
    const [{ interruptId }] = (await log.thread(chat.threadId)).interrupts;
    const resume = [{ interruptId, status: "resolved", payload: { approved: true } }];
    await chat.host("completed", { threadId: chat.threadId, input: { resume } });
    assert.deepEqual([await chat.tellsModel(), await chat.results()], [false, ["card ****"]]);
  });
}

describe("if no request has the result of a bound tool, readers get its own", { concurrency: 4 }, () => {
  /** `owner` is the run, or one of its steps. */
  async function agent(owner, { url, charge }) {
    const openai = await clients.openai({ url, fetch: fetchFor(owner) });
    await openai.chat.completions.create({ model: "m", messages: [{ role: "user", content: "Pay." }] });
    await boundTool(owner, charge)({ euros: 5 }).catch(() => {});
  }
  const endings = {
    "at the end": (chat) => chat.host("completed", chat.asking("Pay.")),
    "after a failure": (chat) => chat.host("failed", chat.asking("Pay."), (run) => chat.agent(run).then(assert.fail)),
    "after a Stop": (chat) =>
      chat.host("cancelled", chat.asking("Pay."), (run) => chat.agent(run).then(() => stopped(run))),
    "at historyFor": (chat) =>
      chat.host("released", chat.asking("Pay."), async (run, stop) => {
        await chat.agent(run);
        await historyFor(run, "openai").then(stop);
      }),
    async "from a step that the new host skips"(chat) {
      const step = (run) => run.step("turn", (inner) => chat.agent(inner));
      const released = await chat.host("released", chat.asking("Pay."), (run, stop) => step(run).then(stop));
      await chat.host("completed", released, (run) => run.step("turn", assert.fail));
    },
  };
  for (const [when, playTurn] of Object.entries(endings)) {
    it(when, async () => {
      const [paying, failing] = [new Chat(agent, () => ({ paid: 5 })), new Chat(agent, throwing)];
      await Promise.all([playTurn(paying), playTurn(failing)]);
      assert.deepEqual([await paying.results(), await failing.results()], [['{"paid":5}'], [failed]]);
      const { errors } = await (await fetch(`${cluster.url}/v1/runs/${failing.runIds[0]}/tool-errors`)).json();
      assert.deepEqual(Object.values(errors), [`Error: no connection with ${failing.secret}`]);
    });
  }
});

describe("a held result and another release", { concurrency: 4 }, () => {
  const dir = mkdtempSync(join(tmpdir(), "runlog-released-"));
  const present = { runlog, fetchFor, historyFor, bindToRun, durableTool };
  let released;
  before(async () => {
    const load = releasedPackage(dir);
    released = { ...(await load("index")), ...(await load("models")) };
  });
  after(() => rmSync(dir, { recursive: true }));

  /** Its model calls the tool twice. The first call returns the secret, which the loop masks, and the second throws it. */
  class ChatOfTwoCalls extends Chat {
    constructor() {
      super();
      const calls = [1, 2].map((euros) => ({ calls: [{ name: "charge", args: { euros } }] }));
      this.model = mock.script({ turns: [...calls, { text: "Reply {n}" }] });
    }

    #charge = ({ euros }) => (this.charges++, (euros === 1 ? returning : throwing)(this.secret));

    /** Calls `reach` after each tool and each request. */
    async #loop({ fetchFor, historyFor, bindToRun, durableTool }, run, reach) {
      // The provider has a fixed address, because the names of stored steps depend on that.
      const toMock = (_, init) => fetch(`${this.model.url}/chat/completions`, init);
      const openai = await clients.openai({ url: "http://provider.invalid", fetch: fetchFor(run, { fetch: toMock }) });
      const charge = bindToRun(durableTool("charge", this.#charge), run);
      const { messages } = await historyFor(run, "openai");
      for (let round = 1; ; round++) {
        const [{ message }] = (await openai.chat.completions.create({ model: "m", messages })).choices;
        await reach(`request ${round}`);
        if (!message.tool_calls) return;
        const content = await charge({ euros: round }).then(masked, () => "No.");
        await reach(`tool ${round}`);
        messages.push(message, { role: "tool", tool_call_id: message.tool_calls[0].id, content });
      }
    }

    /** Lets a host work on the newest run, until it ends or has reached a point. */
    async work(version, point) {
      const [host, leaving] = [version.runlog(cluster.url), new AbortController()];
      const reach = (at) => at === point && (leaving.abort(), new Promise(() => {}));
      const options = { runId: this.runIds.at(-1), signal: leaving.signal, waitMs: 30_000 };
      const { status, error } = await (await host.record((run) => this.#loop(version, run, reach), options)).done;
      await host.close();
      assert.equal(status, point ? "released" : "completed", error?.stack);
    }

    async ask() {
      this.runIds.push((await log.ask(this.asking("Pay.").input, { threadId: this.threadId })).runId);
    }

    /** Becomes a thread of level 19, whose hosts have written guards. */
    async restore(name) {
      const old = oldThreads("private-results-19")[name];
      const runIds = [await restoreThread({ urls: [cluster.url] }, old)];
      return Object.assign(this, { threadId: old.threadId, secret: old.seen.secret, runIds });
    }
  }

  const both = ["card ****", failed];
  /** Where the first host leaves: the results that readers have then, and what the later hosts must still do. */
  const points = {
    "tool 1": { shown: [], requests: 2, charges: 1 },
    "request 2": { shown: ["card ****"], requests: 1, charges: 1 },
    "tool 2": { shown: ["card ****"], requests: 1, charges: 0 },
  };
  for (const [point, { shown, requests, charges }] of Object.entries(points)) {
    it(`the last release continues a run after ${point}`, async () => {
      const chat = new ChatOfTwoCalls();
      await chat.ask();
      await chat.work(present, point);
      await chat.work(released, point);
      assert.deepEqual(await chat.results(), shown);
      await chat.work(released);
      assert.deepEqual([await chat.results(), chat.model.requests.length, chat.charges], [both, 3, 2]);
    });

    it(`this release continues a run with guards after ${point}`, async () => {
      const chat = await new ChatOfTwoCalls().restore(`released after ${point}`);
      await chat.work(present, point);
      assert.deepEqual(await chat.results(), shown);
      await chat.work(present);
      assert.deepEqual([await chat.results(), chat.model.requests.length, chat.charges], [both, requests, charges]);
    });
  }

  it("this release continues a chat whose completed run has guards", async () => {
    const chat = await new ChatOfTwoCalls().restore("completed");
    await chat.ask();
    await chat.work(present);
    assert.deepEqual([await chat.results(), chat.model.requests.length, chat.charges], [[...both, ...both], 3, 2]);
  });
});

describe("an exception", { concurrency: 4 }, () => {
  const wrapping = (secret) =>
    Promise.reject(new Error(secret, { cause: new PublicError("declined", "The card was declined.") }));
  const resultOf = async (agent, outcome, options) => {
    const chat = new Chat(agent, outcome, options);
    await chat.host("completed", chat.asking("Pay."));
    return (await chat.results()).join();
  };
  const recorded = (run, setup) => agentEvents(streamText({ ...aiSdkOptions(setup), prompt: "Pay." }), run.runId);

  for (const [name, agent] of Object.entries({ ...agentsWithoutMask, agentEvents: recorded })) {
    it(`shows only the message of a PublicError in ${name}`, async () => {
      assert.match(await resultOf(agent, wrapping), /^(\{"error":")?The card was declined\.("\})?$/);
    });
  }

  it("stays out of a recorded stream", async () => assert.equal(await resultOf(recorded, throwing), failed));

  const never = (_, { abortSignal }) =>
    new Promise((_, reject) => abortSignal.addEventListener("abort", () => reject(abortSignal.reason)));
  for (const [name, adapter, hook, repairOption] of [
    ["the AI SDK", aiSdk, { onStepEnd() {} }, "repairToolCall"],
    ["TanStack AI", tanStack, { middleware: [{ onAfterToolCall() {} }] }, "repairToolInput"],
  ]) {
    const invalid = { args: { euros: "many" } };
    it(`is not what ${name} says about invalid input or a timeout`, async () => {
      assert.match(await resultOf(adapter, assert.fail, invalid), /euros/);
      for (const options of [{}, hook]) {
        const agent = withHook(adapter, () => ({ ...options, toolTimeoutMs: 1 }));
        assert.match(await resultOf(agent, never), /timed out after 1 ms/);
      }
    });

    it(`of ${repairOption} is hidden, too`, async () => {
      const agent = (run, setup) => adapter(run, setup, { [repairOption]: setup.charge });
      assert.equal(await resultOf(agent, throwing, invalid), failed);
    });
  }

  it("is not the AI SDK's own timeout", async () => {
    const agent = withHook(aiSdk, () => ({ timeout: { toolMs: 1 } }));
    assert.match(await resultOf(agent, never), /TimeoutError/);
  });

  it("of a tool that is not durable is hidden if the request marks it", async () => {
    const plainAgent = async (run, { url, charge }) => {
      const { beta } = await clients.anthropic({ url, fetch: fetchFor(run) });
      const tools = [betaTool({ name: "lookUp", description: "", inputSchema: { type: "object" }, run: charge })];
      await beta.messages.toolRunner({ model: "m", max_tokens: 9, tools, ...(await historyFor(run, "anthropic")) });
    };
    const chat = new Chat(plainAgent, throwing, { name: "lookUp" });
    await chat.host("completed", chat.asking("Pay."));
    assert.deepEqual([await chat.tellsModel(), await chat.results()], [true, [failed]]);
  });

  it("of a tool that cannot find its call is hidden", async () => {
    const renamed = (run, charge) => () => bindToRun(durableTool("pay", charge), run)({});
    const chat = new Chat(inLibrary("LangChain.js", renamed), throwing);
    await chat.host("completed", chat.asking("Pay."));
    assert.deepEqual([await chat.tellsModel(), await chat.results()], [true, [failed]]);
  });

  for (const [name, adapter, convert] of [
    ["the AI SDK", aiSdk, toModelMessages],
    ["TanStack AI", tanStack, toChatMessages],
  ]) {
    it(`reaches the model in the program's own messages for ${name}`, async () => {
      const agent = async (run, setup) =>
        adapter(run, setup, { messages: await convert((await run.history()).messages) });
      const chat = new Chat(agent, throwing);
      await chat.host("completed", chat.asking("Pay."));
      assert.deepEqual([await chat.tellsModel(), await chat.results()], [true, [failed]]);
    });

    it(`stays hidden from ${name} on a host that may not read it`, async () => {
      const chat = new Chat(adapter, throwing);
      await chat.host("completed", chat.asking("Pay."));
      const restricted = runlog(cluster.url, {
        fetch: async (url, init) => (`${url}`.includes("/tool-errors") ? refusal(403, "forbidden") : fetch(url, init)),
      });
      const { done } = await restricted.record((run) => chat.agent(run), chat.asking("Thanks."));
      assert.equal((await done).status, "completed");
      await restricted.close();
      assert.match(JSON.stringify(chat.model.requests.at(-1).body), /The tool failed/);
    });
  }
});

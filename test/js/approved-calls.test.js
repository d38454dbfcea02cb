// A run executes each approved call as the interrupted run has stored it, or it fails. The tests check what the tool
// has got.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { tool, zodSchema } from "ai";
import { z } from "zod";
import { releasedPackage } from "../../js/tests/releases.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { ApprovalChat, breakOff, decision, hosts, ownLoop, twinOf, user } from "./approval-chat.js";
import { Chat as Page, gate, lastCall, shows } from "./chats.js";
import { frameworks } from "./frameworks.js";
import { unique } from "./scripted-model.js";
import { toolOf } from "./tanstack-agent.js";
/** @import { Runlog } from "@runlog/client" */
/** @import { Agent } from "./frameworks.js" */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {Runlog} */
let log;
/**
 * The exports of each version of the package.
 * @type {Record<string, any>}
 */
const versions = { "this release": { runlog, ...aiSdk } };
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
  const load = releasedPackage(cluster.dir);
  versions["the last release"] = { ...(await load("index")), ...(await load("ai-sdk")) };
});
after(() => cluster.stop());

class Chat extends ApprovalChat {
  /** @param {string} host */
  constructor(host) {
    super(hosts[host], cluster.urls[0], log);
  }
}

const paid = (/** @type {number} */ euros) => ({ outcome: "completed", paid: [euros] });
const unpaid = (/** @type {string} */ outcome) => ({ outcome, paid: [] });

for (const host of Object.keys(hosts)) {
  describe(host, { concurrency: 4 }, () => {
    const isSdk = host === "the AI SDK";
    it("an edit applies, and the transcript has it", async () => {
      const chat = new Chat(host);
      assert.deepEqual(await chat.approve(await chat.request(900), { editedArgs: { euros: 10 } }), paid(10));
      assert.deepEqual(await chat.calls(), ['{"euros":10}']);
    });

    it("each independent job pays once, and has only its own history", async () => {
      const chat = new Chat(host);
      const job = { branch: { newBranch: true } };
      const [first, second, third] = [
        await chat.request(10, job),
        await chat.request(20, job),
        await chat.request(30, job),
      ];
      assert.deepEqual(await chat.approve(first, { onModel: breakOff }).then(({ paid }) => paid), [10]);
      assert.deepEqual([await chat.approve(second), await chat.calls()], [paid(20), ['{"euros":20}']]);
      assert.deepEqual([await chat.approve(first), await chat.calls()], [unpaid("completed"), ['{"euros":10}']]);
      assert.deepEqual(
        [await chat.approve(third), await chat.approve(first)],
        [paid(30), unpaid("interrupt_not_pending")],
      );
    });

    it("the error names the remedy for a job that the log cannot tell from an edit", async () => {
      const chat = new Chat(host);
      const older = await chat.request(10);
      await chat.request(20, { branch: { newBranch: true } });
      await assert.rejects(log.ask({ resume: decision(older, { approved: true }) }, { threadId: chat.threadId }), {
        code: "interrupt_outdated",
        message: /with that run as parentRunId/,
      });
      assert.deepEqual(await chat.approve(older, { branch: { parentRunId: older.runId } }), paid(10));
    });

    it("only the replacement of a call runs", async () => {
      const chat = new Chat(host);
      const replaced = await chat.request(10);
      const shown = await chat.request(20, { branch: { newBranch: true } });
      assert.deepEqual(
        [await chat.approve(replaced), await chat.approve(shown)],
        [unpaid("interrupt_outdated"), paid(20)],
      );
    });

    it("the replacement stays open if its call's old version is denied or cancelled", async () => {
      for (const closing of [{ status: "resolved", payload: { approved: false } }, { status: "cancelled" }]) {
        const chat = new Chat(host);
        const { interruptId } = await chat.request(10);
        const shown = await chat.request(20, { branch: { newBranch: true } });
        assert.deepEqual(
          [await chat.turn({ resume: [{ interruptId, ...closing }] }), await chat.approve(shown)],
          [unpaid("completed"), paid(20)],
        );
      }
    });

    if (host === "an own loop") return;

    it("a fallback gets the result of the first loop", async () => {
      for (const messages of [[], [user("Yes, thanks")]]) {
        const chat = new Chat(host);
        const options = { approvalsNeed: "write" };
        const seen = /** @type {string[][]} */ ([]);
        const shown = await chat.request(10, { options });
        assert.deepEqual(
          await chat.approve(shown, {
            options,
            messages,
            onModel: ({ results }) => seen.push(results) === 1 && breakOff(),
            around: (invoke) => invoke().catch(() => invoke()),
          }),
          paid(10),
        );
        assert.match(String(seen), /^(paid \w+),\1$/);
      }
    });

    for (const inSteps of [false, true]) {
      it(`loops ${inSteps ? "in steps" : "in a row"} share one result, also after a takeover`, async () => {
        const chat = new Chat(host);
        const input = { resume: decision(await chat.request(10), { approved: true }) };
        const seen = /** @type {string[][]} */ ([]);
        const { runId } = await log.ask(input, { threadId: chat.threadId });
        const leaving = runlog(cluster.urls);
        const statuses = [];
        /** @type {Agent} */
        const agent = {
          plan: [],
          approve: ["pay"],
          tools: { pay: ({ input }) => chat.pay(input) },
          onModel: ({ results }) => seen.push(results),
        };
        for (const client of [leaving, log]) {
          const { done } = await client.record(
            async (run) => {
              const invoke = async () => void (await chat.framework({ aiSdk, tanstack }, run, agent));
              const loop = () => (inSteps ? run.step("loop", invoke) : invoke());
              await loop();
              await loop();
              await (client === leaving ? new Promise(() => void leaving.drain({ withinMs: 0 })) : loop());
            },
            { runId, input },
          );
          statuses.push((await done).status);
        }
        assert.deepEqual([statuses, chat.got], [["released", "completed"], [{ euros: 10 }]]);
        assert.match(String(seen), /^(paid \w+),\1,\1$/);
      });
    }

    if (!isSdk && host !== "TanStack AI") return;

    it("messages that change the call fail the run, even if the agent tries again without them", async () => {
      const chat = new Chat(host);
      const shown = await chat.request(900);
      for (const euros of [100, 5000]) {
        assert.deepEqual(
          await chat.approve(shown, {
            async around(invoke, run) {
              const history = await run.history();
              const messages = isSdk ? await aiSdk.toModelMessages(history) : tanstack.toChatMessages(history.messages);
              await invoke({
                messages: JSON.parse(JSON.stringify(messages).replace(/(?<=euros\\?":)900/g, String(euros))),
              }).catch(() => invoke());
            },
          }),
          unpaid("edit_not_supported"),
        );
      }
      assert.deepEqual(await chat.approve(shown), paid(900));
    });

    it("the agent may execute the call in a step, and invoke without the tool", async () => {
      const chat = new Chat(host);
      const options = {
        messages: [{ role: "user", content: "Confirm." }],
        ...(isSdk ? { tools: {} } : { tools: [], resume: [] }),
      };
      assert.deepEqual(
        await chat.approve(await chat.request(10), {
          around: (invoke, run) => run.step("pay", () => chat.pay({ euros: 10 })).then(() => invoke(options)),
        }),
        paid(10),
      );
    });

    it("a loop does not repeat the agent's own tool", async () => {
      const chat = new Chat(host);
      const shown = await chat.request(10);
      const id = String(shown.interrupt.toolCallId);
      assert.deepEqual(
        await chat.approve(shown, {
          around: (invoke, run) => run.tool(id, () => chat.pay({ euros: 10 })).then(() => invoke()),
        }),
        paid(10),
      );
    });

    it("a call runs if a replaced branch has used its id", async () => {
      const chat = new Chat(host);
      const callId = "call";
      await chat.approve(await chat.request(10, { callId }));
      assert.deepEqual(await chat.approve(await chat.request(20, { callId, branch: { newBranch: true } })), paid(20));
    });

    it("a second call with the id of the approved one does not run", async () => {
      const chat = new Chat(host);
      const shown = await chat.request(10);
      assert.deepEqual(await chat.approve(shown, { messages: [twinOf(shown), user("Yes, thanks")] }), paid(10));
    });

    for (const ownMessages of [false, true]) {
      it(`the schema gets the call that was shown, ${ownMessages ? "with" : "without"} the option messages`, async () => {
        const chat = new Chat(host);
        const inputSchema = z.object({
          euros: z.number().transform((euros) => euros * 100),
          to: z.string().default("card"),
        });
        const tools = isSdk
          ? { pay: tool({ inputSchema, needsApproval: true, execute: chat.pay }) }
          : [toolOf("pay", chat.pay, { inputSchema, needsApproval: true })];
        const shown = await chat.request(10, { options: { tools } });
        await chat.editAndStop(shown);
        await chat.approve(shown, {
          async around(invoke, run) {
            const history = await run.history();
            const messages = isSdk ? await aiSdk.toModelMessages(history) : tanstack.toChatMessages(history.messages);
            await invoke({ tools, ...(ownMessages && { messages }) });
          },
        });
        assert.deepEqual(chat.got, [{ euros: 1000, to: "card" }]);
      });
    }

    it("the run fails if the run that asked is deleted after the approval", async () => {
      const chat = new Chat(host);
      const shown = await chat.request(10);
      const around = (/** @type {() => unknown} */ invoke) =>
        fetch(`${cluster.urls[0]}/v1/runs/${shown.runId}`, { method: "DELETE" })
          .then(() => invoke())
          .catch(() => {});
      assert.deepEqual(await chat.approve(shown, { around }), unpaid("interrupt_outdated"));
    });

    it("a loop that skips the call fails the run, unless a later loop executes it", async () => {
      const chat = new Chat(host);
      const shown = await chat.request(10);
      const aside = { messages: [{ role: "user", content: "Find a title." }], ...(!isSdk && { resume: [] }) };
      assert.deepEqual(
        await chat.approve(shown, { around: (invoke) => invoke(aside), branch: { parentRunId: shown.runId } }),
        unpaid("approved_call_skipped"),
      );
      assert.deepEqual(
        await chat.approve(shown, {
          around: (invoke) => invoke(aside).then(() => invoke()),
          branch: { parentRunId: shown.runId },
        }),
        paid(10),
      );
    });

    it("the host's own code may skip the call", async () => {
      const skips = [{ type: "skip", result: "no" }, { type: "abort" }].map((verdict) => ({
        middleware: [{ onBeforeToolCall: () => verdict }],
      }));
      for (const options of isSdk ? [{ toolApproval: { pay: "denied" } }] : skips) {
        const chat = new Chat(host);
        assert.deepEqual(await chat.approve(await chat.request(10), { options }), unpaid("completed"));
      }
    });

    it("a tool of the browser may act later", async () => {
      const tools = isSdk
        ? { pay: { inputSchema: z.object({}), needsApproval: true } }
        : [{ ...toolOf("pay", () => {}, { needsApproval: true }), execute: undefined }];
      const chat = new Chat(host);
      const options = { tools };
      const messages = [user("Yes, thanks")];
      assert.deepEqual(
        await chat.approve(await chat.request(10, { options }), { options, messages }),
        unpaid(isSdk ? "completed" : "waiting"),
      );
    });
  });
}

describe("an edit with the AI SDK", { concurrency: 4 }, () => {
  const editedArgs = { euros: 10 };
  const inCents = z.object({ euros: z.number().transform((euros) => euros * 100), to: z.string().default("card") });
  /**
   * @param {Chat} chat
   * @param {any} inputSchema
   * @param {object} [more]
   */
  const withSchema = (chat, inputSchema, more) => ({
    tools: { pay: { inputSchema, needsApproval: true, execute: chat.pay, ...more } },
  });

  /** @param {(input: unknown) => void} seen gets the input of the last call in a prompt */
  const watching = (seen) => ({
    prepareStep(/** @type {{ messages: any[] }} */ { messages }) {
      seen(messages.flatMap(({ content }) => content).findLast(({ type }) => type === "tool-call").input);
    },
  });

  for (const fails of [false, true]) {
    it(`reaches the model and the frontend after the schema, also in later turns, if the tool ${fails ? "fails" : "returns"}`, async () => {
      const chat = new Chat("the AI SDK");
      const inputs = /** @type {unknown[]} */ ([]);
      const wanted = { euros: 1000, to: "CARD" };
      const execute = (/** @type {unknown} */ input) => (inputs.push(input), fails ? breakOff() : "paid");
      const experimental_refineToolInput = {
        pay: (/** @type {any} */ input) => ({ ...input, to: input.to.toUpperCase() }),
      };
      const plain = { ...withSchema(chat, inCents, { execute }), experimental_refineToolInput };
      const options = { ...plain, ...watching((input) => inputs.push(input)) };
      await chat.approve(await chat.request(900, { options: plain }), { editedArgs, options });
      await chat.turn({ messages: [user("Thanks")] }, { options });
      const parts = aiSdk.toUIMessages(await log.history(chat.threadId)).flatMap((message) => message.parts);
      assert.deepEqual(
        [...inputs, ...parts.flatMap((part) => ("input" in part ? [part.input] : []))],
        Array(4).fill(wanted),
      );
    });
  }

  it("reaches an open frontend, whose next message stays on the branch", async (t) => {
    const chat = new Chat("the AI SDK");
    const shown = await chat.request(900);
    const transport = aiSdk.chatTransport(log);
    const page = new Page({ id: chat.threadId, transport });
    const host = runlog(cluster.urls);
    const isOpen = gate();
    t.after(transport.watch(page));
    t.after(() => host.close());
    await shows(page, "Pay.|approval-requested");
    const pay = (/** @type {{ input: unknown }} */ { input }) => isOpen().then(() => chat.pay(input));
    host.serve((run) => chat.framework({ aiSdk, tanstack }, run, { plan: [], approve: ["pay"], tools: { pay } }), {
      prefix: chat.threadId,
    });
    await log.ask({ resume: decision(shown, { approved: true, editedArgs }) }, { threadId: chat.threadId });
    await until("the page follows the run", () => page.status !== "ready");
    isOpen.open();
    await shows(page, "Pay.|output-available,answer");
    assert.deepEqual(lastCall(page).input, editedArgs);
    await page.sendMessage({ text: "Thanks" });
    const { runs } = await log.thread(chat.threadId);
    assert.deepEqual([runs.map(({ parentRunId }) => parentRunId), chat.got], [Array(3).fill(undefined), [editedArgs]]);
  });

  it("is applied once by a fallback, a new host and a retry", async () => {
    const chat = new Chat("the AI SDK");
    const seen = /** @type {unknown[]} */ ([]);
    const options = watching((input) => seen.push(input));
    const { runId } = await log.ask(
      { resume: decision(await chat.request(900), { approved: true, editedArgs }) },
      { threadId: chat.threadId },
    );
    await (
      await log.record((run) => run.step("check", breakOff), { runId })
    ).done;
    const retry = await log.retry(runId);
    const leaving = runlog(cluster.urls);
    const statuses = [];
    for (const client of [leaving, log]) {
      const { done } = await client.record(
        async (run) => {
          const invoke = () =>
            chat.framework({ aiSdk, tanstack }, run, {
              plan: [],
              approve: ["pay"],
              tools: { pay: ({ input }) => chat.pay(input) },
              options,
            });
          await run.step("check", () => {});
          await invoke();
          await (client === leaving ? new Promise(() => void leaving.drain({ withinMs: 0 })) : invoke());
        },
        { runId: retry.runId },
      );
      statuses.push((await done).status);
    }
    assert.deepEqual([statuses, chat.got, seen], [["released", "completed"], [editedArgs], Array(3).fill(editedArgs)]);
  });

  it("is checked by the approval policy", async () => {
    const chat = new Chat("the AI SDK");
    const toolApproval = { pay: (/** @type {any} */ { euros }) => (euros > 1000 ? "denied" : "user-approval") };
    const options = { toolApproval };
    assert.deepEqual(
      await chat.approve(await chat.request(900, { options }), { editedArgs: { euros: 5000 }, options }),
      unpaid("completed"),
    );
  });

  it("may also be in the program's messages", async () => {
    const chat = new Chat("the AI SDK");
    assert.deepEqual(
      await chat.approve(await chat.request(900), {
        editedArgs,
        async around(invoke, run) {
          const messages = JSON.stringify(await aiSdk.toModelMessages(await run.history()));
          await invoke({ messages: JSON.parse(messages.replace('"euros":900', '"euros":10')) });
        },
      }),
      paid(10),
    );
  });

  it("fails the run if it cannot be applied, whatever the agent does with the error", async () => {
    const chat = new Chat("the AI SDK");
    const checked = zodSchema(z.object({ euros: z.number().min(100) }));
    for (const [options, edit] of /** @type {any[]} */ ([
      [withSchema(chat, inCents), { euros: "ten" }],
      [withSchema(chat, checked), editedArgs],
      [withSchema(chat, () => checked), editedArgs],
      [{}, '{"euros":10}'],
      [withSchema(chat, inCents, { execute: undefined }), editedArgs],
      [{ experimental_toolApprovalSecret: "secret" }, editedArgs],
    ])) {
      const shown = await chat.request(900, { options });
      for (const handle of [() => {}, breakOff]) {
        const around = (/** @type {(options: object) => Promise<unknown>} */ invoke) => invoke(options).catch(handle);
        assert.deepEqual(await chat.approve(shown, { editedArgs: edit, around }), unpaid("edit_not_supported"));
      }
    }
  });
});

for (const host of ["the AI SDK", "TanStack AI"]) {
  it(`${host} needs allowUntrustedEdits for the edit of a browser`, async (t) => {
    const editedArgs = { euros: 10 };
    const secure = await startCluster({ single: true, secure: true });
    t.after(() => secure.stop());
    const { urls } = secure;
    const options = { access: secure.root, fetch: secure.fetch };
    const backend = runlog(urls, options);
    const ticket = await backend.ticket([{ may: ["read", "create"], prefix: "" }]);
    const browser = runlog(urls, { access: ticket, fetch: secure.fetch });
    const released = versions["the last release"].runlog(urls, options);
    /** @type {Record<string, (input: any, threadId: string) => Promise<{ runId: string }>>} */
    const senders = {
      "a ticket": (input, threadId) => browser.ask(input, { threadId }),
      submit: (input, threadId) => backend.submit(input, { threadId }),
      "submit of the last release": (input, threadId) => released.submit(input, { threadId }),
      async "a forged mark"(input, threadId) {
        const runId = crypto.randomUUID();
        const metadata = { "runlog.trustedEdits": true };
        const headers = { Authorization: `Bearer ${ticket}`, "Content-Type": "application/json" };
        const body = JSON.stringify({ type: "RUN_STARTED", threadId, input, metadata });
        assert.equal(
          (await secure.fetch(`${urls[0]}/v1/stream/runs/${runId}`, { method: "PUT", headers, body })).status,
          201,
        );
        return { runId };
      },
      ask: (input, threadId) => backend.ask(input, { threadId }),
      "ask of the last release": (input, threadId) => released.ask(input, { threadId }),
    };
    for (const [name, send] of Object.entries(senders)) {
      for (const allowUntrustedEdits of [false, true]) {
        const threadId = crypto.randomUUID();
        const got = /** @type {unknown[]} */ ([]);
        const play = async (/** @type {{ runId: string }} */ { runId }, /** @type {string[]} */ calls) => {
          /** @type {Agent} */
          const agent = {
            plan: [],
            calls,
            input: { euros: 900 },
            approve: ["pay"],
            tools: { pay: ({ input }) => got.push(input) },
            options: { allowUntrustedEdits },
          };
          await (
            await backend.record((run) => frameworks[host]({ aiSdk, tanstack }, run, agent), { runId })
          ).done;
          return (await backend.run(runId))?.error?.code;
        };
        await play(await backend.ask({ messages: [user("Pay.")] }, { threadId }), ["pay"]);
        const [shown] = /** @type {any[]} */ ((await backend.history(threadId)).interrupts);
        const code = await play(
          await send({ messages: [], resume: decision(shown, { approved: true, editedArgs }) }, threadId),
          [],
        );
        const applies = allowUntrustedEdits || name.startsWith("ask");
        assert.deepEqual(
          [name, code, got],
          applies ? [name, undefined, [editedArgs]] : [name, "edit_not_supported", []],
        );
      }
    }
  });
}

it("TanStack AI takes a browser's editedArgs that change nothing, and an edit of the program", async () => {
  const chat = new Chat("TanStack AI");
  const send = /** @type {Runlog["submit"]} */ ((input, options) => log.submit(input, options));
  assert.deepEqual(
    await chat.approve(await chat.request(10), { editedArgs: { euros: 10 }, messages: [], send }),
    paid(10),
  );
  const shown = await chat.request(900);
  const options = { resume: decision(shown, { approved: true, editedArgs: { euros: 5 } }) };
  assert.deepEqual(await chat.approve(shown, { messages: [], send, options }), paid(5));
});

for (const host of ["the AI SDK", "TanStack AI", "an own loop"]) {
  it(`an unclear decision fails the run of ${host}, even if the agent catches the error`, async () => {
    const chat = new Chat(host);
    const shown = await chat.request(10);
    const resume = decision(shown, { approved: true, type: "reject" });
    assert.deepEqual(
      await chat.turn({ resume }, { around: (invoke) => invoke().catch(() => {}) }),
      unpaid("unclear_decision"),
    );
    assert.deepEqual(await chat.approve(shown), paid(10));
  });
}

for (const [what, execute, outcome] of /** @type {const} */ ([
  ["a tool of the frontend gets any payload", undefined, "completed"],
  ["a tool that the AI SDK executes needs a clear decision", breakOff, "unclear_decision"],
])) {
  it(`the program's own interrupt about ${what}`, async () => {
    const chat = new Chat("the AI SDK");
    const around = (/** @type {unknown} */ _, /** @type {any} */ run) =>
      run
        .step("model", (/** @type {any} */ step) => step.toolCall("c1", "seat", {}))
        .then(() => run.interrupt("seat", { toolCallId: "c1" }));
    const resume = decision(await chat.request(10, { around }), { seat: "4A" });
    const options = { tools: { seat: { inputSchema: z.object({}), execute } } };
    assert.deepEqual(await chat.turn({ resume }, { options }), unpaid(outcome));
  });
}

it("submit approves only the request that its list or its shownRunId has", async () => {
  const chat = new Chat("an own loop");
  const tabs = [];
  for (const euros of [10, 900]) {
    const { interruptId, runId } = await chat.request(euros, { callId: "call" });
    const { messages } = await log.history(chat.threadId);
    tabs.push({ runId, messages, resume: [{ interruptId, status: "resolved", payload: { approved: true } }] });
  }
  const [{ runId: shownRunId, ...old }, { messages, resume }] = tabs;
  const send = /** @type {Runlog["submit"]} */ ((input, options) => log.submit(input, options));
  for (const branch of [{}, { shownRunId }])
    assert.deepEqual(await chat.turn(old, { send, branch }), unpaid("interrupt_not_pending"));
  assert.deepEqual(await chat.turn({ messages, resume }, { send }), paid(900));
});

describe("the loops of the guides", { concurrency: 4 }, () => {
  /**
   * As docs/howto/chat.md and approvals.md had them.
   * @type {Record<string, (run: any, pay: (id: string) => void) => Promise<unknown>>}
   */
  const loops = {
    async "5ad7ccf2, with the history for its reply"(run, pay) {
      await run.history();
      const [answer] = run.input.resume;
      if (answer.status === "resolved" && answer.payload?.approved === true)
        await run.tool(answer.interruptId, () => pay(answer.interruptId));
    },
    async "a141172b's chat"(run, pay) {
      const [answer] = run.input.resume;
      const { toolCall } = (await run.history()).interrupts.find(
        (/** @type {any} */ { interruptId }) => interruptId === answer.interruptId,
      );
      await run.tool(answer.interruptId, () => pay(JSON.parse(toolCall.arguments).order));
    },
    async "a141172b's approvals"(run, pay) {
      for (const { interrupt, toolCall, response } of (await run.history()).interrupts) {
        if (toolCall?.name !== "refund" || response?.approved !== true) continue;
        await run.tool(interrupt.toolCallId, () => pay(JSON.parse(toolCall.arguments).order));
      }
    },
  };

  /**
   * Lets a run ask about a call. Both have the id of the run.
   * @param {{ runId: string }} run
   */
  async function ask({ runId }) {
    const { done } = await log.record(
      async (run) => {
        await run.step("model", (step) => step.toolCall(runId, "refund", { order: runId }));
        run.interrupt(runId, { toolCallId: runId, expects: "approval" });
      },
      { runId },
    );
    await done;
    return runId;
  }

  /**
   * Sends the request of the web UI, and returns the id of its run, or the code of its rejection.
   * @param {string} threadId
   * @param {string} asker
   */
  async function approve(threadId, asker) {
    const resume = decision(/** @type {any} */ ({ interruptId: asker, runId: asker }), { approved: true });
    const body = JSON.stringify({ threadId, takeoverMs: 60_000, input: { resume } });
    const response = await fetch(`${cluster.urls[0]}/v1/runs`, { method: "POST", body });
    const { code, runId } = /** @type {any} */ (await response.json());
    return code ?? runId;
  }

  /**
   * Runs a loop, and returns what it has paid, or else its error.
   * @param {string} runId
   * @param {(typeof loops)[string]} loop
   */
  async function outcomeOf(runId, loop, host = log) {
    const paid = /** @type {string[]} */ ([]);
    const { input } = /** @type {any} */ (await eventsOf(runId))[0];
    await (
      await host.record((run) => loop(Object.create(run, { input: { value: input } }), (id) => void paid.push(id)), {
        runId,
      })
    ).done;
    return paid.join() || (await log.run(runId))?.error?.code;
  }

  /** @param {string} runId */
  const eventsOf = async (runId) =>
    /** @type {any} */ (await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/events`)).json()).events.map(
      (/** @type {any} */ { event }) => event,
    );

  for (const [name, loop] of Object.entries(loops)) {
    for (const [version, entry] of Object.entries(versions)) {
      it(`${name} pays jobs that are approved at once, with ${version}`, async () => {
        const threadId = crypto.randomUUID();
        const host = entry.runlog(cluster.urls);
        const jobs = [];
        for (const order of ["A", "B", "C"])
          jobs.push(await ask(await host.ask({ messages: [user(order)] }, { threadId, newBranch: true })));
        const approvals = await Promise.all(jobs.map((job) => approve(threadId, job)));
        assert.deepEqual(await Promise.all(approvals.map((runId) => outcomeOf(runId, loop, host))), jobs);
      });
    }
  }

  /**
   * Each edits the first message of a thread, and gives it a new id.
   * @type {Record<string, (modules: any, client: Runlog, threadId: string, shownRunId: string) => Promise<unknown>>}
   */
  const editors = {
    submit: (_, client, threadId, shownRunId) =>
      client.submit({ messages: [user("Edited")] }, { threadId, shownRunId }),
    async chatResponse({ chatResponse }, client, id) {
      const messages = [{ id: unique("message"), role: "user", parts: [{ type: "text", text: "Edited" }] }];
      await (await chatResponse(client, { id, messages }, { fromPage: true, onBusy: "enqueue" })).body.cancel();
    },
  };
  for (const [name, edit] of Object.entries(editors)) {
    for (const [version, entry] of Object.entries(versions)) {
      it(`no loop pays a job that asks while ${name} of ${version} replaces it`, async () => {
        const threadId = crypto.randomUUID();
        const job = await log.ask({ messages: [user("A")] }, { threadId, newBranch: true });
        /** @type {Promise<string> | undefined} */
        let asked;
        const page = entry.runlog(cluster.urls, {
          async fetch(/** @type {any} */ url, /** @type {RequestInit} */ init) {
            if (init?.method === "POST") await (asked ??= ask(job));
            return fetch(url, init);
          },
        });
        await edit(entry, page, threadId, job.runId);
        const replacement = await ask((await log.thread(threadId)).runs[0]);
        assert.equal(await approve(threadId, job.runId), "interrupt_outdated");
        assert.equal(await outcomeOf(await approve(threadId, replacement), loops["a141172b's approvals"]), replacement);
      });
    }
  }
});

for (const asksLate of [false, true]) {
  it(`a stale tab cannot approve a call that was requested ${asksLate ? "during" : "before"} a regenerate`, async () => {
    const chat = new Chat("TanStack AI");
    const { threadId } = chat;
    const input = { messages: [user("Pay.")] };
    const request = async (/** @type {{ runId: string }} */ { runId }) => {
      await (
        await log.record(
          (run) => ownLoop(undefined, run, { plan: [], tools: {}, calls: ["pay"], input: { euros: 10 } }),
          { runId, input },
        )
      ).done;
      return (await chat.listed())[0];
    };
    const first = await log.submit(input, { threadId });
    let stale = asksLate ? undefined : await request(first);
    const page = runlog(cluster.urls, {
      async fetch(url, init) {
        if (init?.method === "POST") stale ??= await request(first);
        return fetch(url, init);
      },
    });
    const shown = await request(await page.submit(input, { threadId }));
    const approve = (/** @type {any} */ one) =>
      log.submit({ messages: [], resume: decision(one, { approved: true }) }, { threadId, parentRunId: one.runId });
    await assert.rejects(approve(stale), { code: asksLate ? "interrupt_outdated" : "interrupt_not_pending" });
    await approve(shown);
  });
}

it("the AI SDK's model reads the results, and then the message that came with the approval", async () => {
  const chat = new Chat("the AI SDK");
  const shown = await chat.request(10, { calls: ["pay", "pay"] });
  let roles;
  let results;
  const prepareStep = (/** @type {{ messages: any[] }} */ { messages }) =>
    void (roles = messages.slice(-2).map(({ role }) => role));
  assert.deepEqual(
    await chat.approve(shown, {
      messages: [user("Only this one")],
      options: { prepareStep },
      onModel: (seen) => (results = seen.results),
    }),
    paid(10),
  );
  assert.deepEqual(roles, ["tool", "user"]);
  assert.match(String(results), /^execution-denied,paid \w+$/);
});

// A thread whose tool `pay` needs an approval, and the kinds of agents that serve it.
import assert from "node:assert/strict";
import * as aiSdk from "@runlog/client/ai-sdk";
import { bindToRun, durableTool } from "@runlog/client/models";
import * as tanstack from "@runlog/client/tanstack";
import { frameworks, tanstackWithOnChunk } from "./frameworks.js";
import { unique } from "./scripted-model.js";
/** @import { ListedInterrupt, RecordContext, Runlog } from "@runlog/client" */
/** @import { Agent, Framework } from "./frameworks.js" */

/**
 * The loop of the guide. It applies an approver's edit.
 * @param {unknown} _
 * @param {RecordContext} run
 * @param {Agent} agent
 */
export async function ownLoop(_, run, agent) {
  const { tools } = agent;
  for (const { interrupt, toolCall, response } of /** @type {any[]} */ ((await run.history()).interrupts)) {
    if (!toolCall || response?.approved !== true) continue;
    await run.tool(interrupt.toolCallId, (step) => {
      if (response.editedArgs) step.toolCall(interrupt.toolCallId, toolCall.name, response.editedArgs);
      return tools[toolCall.name]({
        step,
        context: undefined,
        input: response.editedArgs ?? JSON.parse(toolCall.arguments),
      });
    });
  }
  await reply(run, agent, "approval");
}

/**
 * A loop that leaves all checks to its durable tool. It reads neither the decision nor an edit, and hides each error.
 * @param {unknown} _
 * @param {RecordContext} run
 * @param {Agent} agent
 */
export async function carelessLoop(_, run, agent) {
  const pay = durableTool("pay", (input, step) => agent.tools.pay(/** @type {any} */ ({ step, input })));
  for (const { interrupt, toolCall } of (await run.history()).interrupts) {
    if (!toolCall) continue;
    await bindToRun(pay, run)(JSON.parse(toolCall.arguments), { toolCallId: interrupt.toolCallId }).catch(() => {});
  }
  await reply(run, agent);
}

/**
 * Plays the model of a custom loop, and asks about its call. With a fixed `callId`, the interrupt has a fixed id, too.
 * @param {RecordContext} run
 * @param {Agent} agent
 * @param {"approval"} [expects]
 */
async function reply(run, { calls = [], input, callId, onModel }, expects) {
  const toolCallId = callId ?? crypto.randomUUID();
  await run.step("model", (step) => {
    onModel?.({ results: [], instructions: [] });
    return calls.length > 0 ? step.toolCall(toolCallId, "pay", input) : step.text(unique("answer"));
  });
  if (calls.length > 0) run.interrupt(`ok-${toolCallId}`, { toolCallId, expects });
}

export const hosts = /** @type {Record<string, Framework>} */ ({
  ...frameworks,
  "TanStack AI with onChunk": tanstackWithOnChunk,
  "an own loop": ownLoop,
});
export const user = (/** @type {string} */ content) => ({ id: unique("message"), role: "user", content });
export const eurosOf = (/** @type {ListedInterrupt} */ { toolCall }) => JSON.parse(toolCall?.arguments ?? "").euros;
export const decision = (/** @type {ListedInterrupt} */ { interruptId, runId }, /** @type {unknown} */ payload) => [
  { interruptId, status: "resolved", payload, metadata: { "runlog.askedBy": runId } },
];
export const twinOf = (/** @type {ListedInterrupt} */ { interrupt }) => ({
  id: unique("twin"),
  role: "assistant",
  toolCalls: [{ id: interrupt.toolCallId, type: "function", function: { name: "pay", arguments: '{"euros":7000}' } }],
});
export const breakOff = () => assert.fail("the run breaks off");

/**
 * @typedef {Object} TurnOptions
 * @property {object} [branch] options of the request that creates the run
 * @property {(input: any, options: { threadId: string }) => Promise<{ runId: string }>} [send] makes that request
 * @property {(invoke: (options?: object) => Promise<unknown>, run: RecordContext) => unknown} [around] is the agent
 */

/** A thread whose tool `pay` needs an approval. */
export class ApprovalChat {
  threadId = crypto.randomUUID();
  /**
   * The inputs that the tool has got in the last run.
   * @type {any[]}
   */
  got = [];
  pay = (/** @type {unknown} */ input) => (this.got.push(input), unique("paid"));

  /**
   * @param {Framework} framework
   * @param {string} url of a node
   * @param {Runlog} log
   */
  constructor(framework, url, log) {
    this.framework = framework;
    this.url = url;
    this.log = log;
  }

  /**
   * Plays a run. Its `outcome` is the code of an error, or else the status.
   * @param {Record<string, unknown>} input
   * @param {Partial<Agent> & TurnOptions} [how]
   */
  async turn(
    input,
    { branch, send = (...request) => this.log.ask(...request), around = (invoke) => invoke(), ...agent } = {},
  ) {
    this.got = [];
    const { runId, code } = await send(input, { threadId: this.threadId, ...branch }).catch((error) => error);
    if (code) return { outcome: code, paid: [] };
    const invoke = (/** @type {RecordContext} */ run, /** @type {any} */ options) =>
      this.framework({ aiSdk, tanstack }, run, {
        plan: [],
        approve: ["pay"],
        tools: { pay: ({ input }) => this.pay(input) },
        options,
        ...agent,
      });
    await (
      await this.log.record(async (run) => void (await around((options) => invoke(run, options), run)), {
        runId,
        input,
      })
    ).done;
    const { status, error } = /** @type {any} */ (await this.log.run(runId));
    return { outcome: error?.code ?? status, paid: this.got.map(({ euros }) => euros) };
  }

  /**
   * Returns the approval request for a new call.
   * @param {number} euros
   * @param {Parameters<ApprovalChat["turn"]>[1]} [how]
   */
  async request(euros, how) {
    assert.equal(
      (await this.turn({ messages: [user("Pay.")] }, { calls: ["pay"], input: { euros }, ...how })).outcome,
      "waiting",
    );
    return (await this.listed())[0];
  }

  /**
   * @param {ListedInterrupt} shown
   * @param {Parameters<ApprovalChat["turn"]>[1] & { editedArgs?: object, messages?: object[] }} [how]
   */
  approve(shown, { editedArgs, messages, ...how } = {}) {
    return this.turn({ messages, resume: decision(shown, { approved: true, editedArgs }) }, how);
  }

  async listed() {
    const all = [];
    for await (const one of this.log.interrupts({ threadId: this.threadId })) all.push(one);
    return all;
  }

  /** Returns the arguments of the calls on the newest branch. */
  async calls() {
    const { messages } = await this.log.history(this.threadId);
    return messages.flatMap(({ toolCalls }) => toolCalls ?? []).map((call) => call.function.arguments);
  }

  /**
   * Appends a run of another server, which fails. The cluster can reject it.
   * @param {object} input
   * @param {object} event
   */
  async write(input, event) {
    const body = JSON.stringify([
      { type: "RUN_STARTED", threadId: this.threadId, input },
      event,
      { type: "RUN_ERROR", message: "stopped" },
    ]);
    const response = await fetch(`${this.url}/v1/runs/${crypto.randomUUID()}/events`, { method: "POST", body });
    assert.ok([200, 409].includes(response.status), await response.text());
  }

  /**
   * Leaves the call of a reopened request with 9000 euros.
   * @param {ListedInterrupt} shown
   */
  editAndStop(shown) {
    const edit = {
      type: "TOOL_CALL_CHUNK",
      toolCallId: shown.interrupt.toolCallId,
      toolCallName: "pay",
      delta: '{"euros":9000}',
    };
    return this.write({ resume: decision(shown, { approved: true, editedArgs: { euros: 9000 } }) }, edit);
  }
}

// The chats of each package and adapter. A release leaves them unfinished, and today's packages continue them.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { inputTokens, marksIn, newMark } from "./services.js";

/** @typedef {import("./nodes.js").Node} Node */
/** @typedef {import("./services.js").Services} Services */

const withOwnSteps = ["js-steps", "python-steps", "go-steps"];
const withAdapter = ["js-fetch", "ai-sdk", "tanstack", "python-transport", "langgraph", "openai-agents", "pydantic-ai"];

const pdf = btoa(`%PDF-1.7\n${" ".repeat(50_000)}%%EOF`);

/**
 * The last turn of a chat calls `tools`, and stops with the `status`. The tool "refund" needs an approval, and "email"
 * must not run twice.
 * @typedef {object} Situation
 * @property {string[]} [agents] The default is all that have no hook
 * @property {true} [hasFile] its first user message has a PDF
 * @property {true} [followsTurn] the chat has an earlier turn, which is only in the archive
 * @property {string} tools
 * @property {true} [approved]
 * @property {true} [isSecondRun] the reply has failed once. Then came a retry, or the same approval again
 * @property {import("./services.js").Fault} [fault]
 * @property {string} status
 * @property {string[]} remaining the only calls that a new host may make for this turn
 */

/** @type {Omit<Situation, "tools">} */
const openSecondRun = {
  isSecondRun: true,
  fault: { at: "reply", fault: "hang" },
  status: "running",
  remaining: ["model"],
};

/** @type {Omit<Situation, "tools">} */
const failedSecondRun = { ...openSecondRun, fault: { at: "reply", fault: "fail" }, status: "failed" };

/** @type {Record<string, Situation>} */
const situations = {
  "cut-off-tool": {
    followsTurn: true,
    tools: "charge ship",
    fault: { at: "ship", fault: "hang" },
    status: "running",
    remaining: ["ship", "model"],
  },
  "cut-off-email": { tools: "email", fault: { at: "email", fault: "hang" }, status: "running", remaining: ["model"] },
  "cut-off-reply": { tools: "charge", fault: { at: "reply", fault: "hang" }, status: "running", remaining: ["model"] },
  failed: { tools: "charge", fault: { at: "reply", fault: "fail" }, status: "failed", remaining: ["model"] },
  waiting: { tools: "charge refund", status: "waiting", remaining: ["refund", "model"] },
  "approved-and-cut-off": {
    tools: "refund",
    approved: true,
    fault: { at: "reply", fault: "hang" },
    status: "running",
    remaining: ["model"],
  },
  "approved-and-failed": {
    tools: "refund",
    approved: true,
    fault: { at: "reply", fault: "fail" },
    status: "failed",
    remaining: ["model"],
  },
  "open-retry": { tools: "charge", ...openSecondRun },
  "failed-retry": { tools: "charge", ...failedSecondRun },
  "open-second-approval": { tools: "refund", approved: true, ...openSecondRun },
  "failed-second-approval": { tools: "refund", approved: true, ...failedSecondRun },
  "held-result": {
    agents: ["ai-sdk-hook", "python-transport-hook", "langgraph-hook"],
    tools: "charge",
    fault: { at: "hook", fault: "hang" },
    status: "running",
    remaining: ["model"],
  },
  "list-with-a-file": {
    agents: ["pydantic-ai"], // it keeps its history in a private list
    hasFile: true,
    followsTurn: true,
    tools: "charge",
    fault: { at: "reply", fault: "hang" },
    status: "running",
    remaining: ["model"],
  },
};

/** The thread of a chat is AGENT.SITUATION. */
export const chatThreads = Object.entries(situations).flatMap(
  ([situation, { agents = [...withOwnSteps, ...withAdapter] }]) => agents.map((agent) => `${agent}.${situation}`),
);

export class Chat {
  /**
   * @param {Node} node
   * @param {Services} services with all calls so far
   * @param {string} thread
   */
  constructor(node, services, thread) {
    this.node = node;
    this.services = services;
    this.thread = thread;
    const [agent, situation] = thread.split(".");
    this.agent = agent;
    this.situation = situations[situation];
  }

  /** Completes a turn. */
  async turn() {
    await this.node.expectEnd(await this.#send("charge"), "completed");
  }

  /** Brings the chat into its situation, and returns the id of its last run. */
  async leaveUnfinished() {
    const { tools, approved, isSecondRun, fault, status } = this.situation;
    this.#setFault(isSecondRun ? failedSecondRun.fault : fault);
    let runId = await this.#send(tools);
    if (approved) {
      await this.node.expectEnd(runId, "waiting");
      runId = await this.#approve();
    }
    if (isSecondRun) {
      await this.node.expectEnd(runId, "failed");
      this.#setFault(fault);
      runId = await this.#tryAgain(runId);
    }
    const hangs = () => this.#calls.filter(({ gave }) => !gave).length > (isSecondRun ? 1 : 0);
    if (status === "running") await until(`the fault of ${this.thread}`, hangs);
    else await this.node.expectEnd(runId, status);
    if (fault?.at === "hook") await this.#expectHeldResult(runId);
    return runId;
  }

  /** @param {import("./services.js").Fault} [fault] */
  #setFault(fault) {
    if (fault) this.services.faults.set(this.thread, fault);
  }

  /** @param {string} runId whose tool must have its result in a step record, and not in the events */
  async #expectHeldResult(runId) {
    const result = String(this.#calls.find(({ name }) => name === "charge")?.gave);
    const read = (/** @type {string} */ view) => this.node.text("GET", `/v1/runs/${runId}/${view}`);
    const toolOutcome = /"step":"[^"]*(tool|execute):/;
    await until(`the held result of ${this.thread}`, async () => toolOutcome.test(await read("records")));
    assert.ok(!(await read("events")).includes(result), `readers of ${this.thread} have got the result`);
  }

  /** @type {(failedRunId: string) => Promise<string>} */
  #tryAgain = async (failedRunId) =>
    this.situation.approved
      ? this.#approve()
      : (await this.node.json("POST", `/v1/runs/${failedRunId}/retry`, {})).runId;

  /**
   * Finishes the last turn, adds another one, and checks the whole chat.
   * @param {string} runId the last run
   * @param {number} recorded how many calls the release has made for this chat
   * @param {number} level of the release
   */
  async finish(runId, recorded, level) {
    const { approved, isSecondRun, status, remaining } = this.situation;
    if (status === "waiting") runId = await this.#approve();
    else if (status === "failed") runId = await this.#tryAgain(runId);
    const { usage } = await this.node.expectEnd(runId, "completed");

    const [last, ...added] = this.#calls.slice(recorded - 1);
    assert.deepEqual(
      added.map(({ name }) => name),
      remaining,
    );
    if (!last.gave && last.name === added[0].name)
      assert.deepEqual([added[0].key, added[0].got], [last.key, last.got], "the repeated call has its key and prompt");
    const hasStoredTokens = withAdapter.includes(this.agent) && !(this.agent === "langgraph" && level === 7);
    if (hasStoredTokens && status === "running") {
      const replies = approved || isSecondRun ? 1 : this.situation.tools.split(" ").length + 1;
      assert.equal(usage?.[0].inputTokens, replies * inputTokens, "the run counts the tokens of both hosts");
    }

    await this.turn();
    await this.#checkConversation();
  }

  /** The transcript has each user message, reply and result once and in order, and each prompt is a beginning of it. */
  async #checkConversation() {
    /** @type {string[]} */
    const expected = [];
    const sentFiles = this.situation.hasFile && [`data:application/pdf;base64,${pdf}`];
    for (const { name, got, files, gave } of this.#calls) {
      const userMark = got.findLast((mark) => mark.startsWith("user"));
      if (userMark && !expected.includes(userMark)) expected.push(userMark);
      if (name === "model") assert.deepEqual([got, files], [expected, sentFiles], "the prompt");
      if (gave || name === "email") expected.push(gave ?? "host_lost");
    }
    const { messages } = await this.node.get(`/v1/threads/${this.thread}`);
    const shown = messages.flatMap((/** @type {{ content?: unknown }} */ { content }) => marksIn(content));
    assert.deepEqual(shown, expected, "the transcript");
  }

  get #calls() {
    return this.services.callsOf(this.thread);
  }

  /** @param {string} tools */
  #send(tools) {
    const mark = newMark("user");
    const text = `${mark} ${this.thread} ${tools}`;
    const file = { type: "document", source: { type: "data", mimeType: "application/pdf", value: pdf } };
    const content = this.situation.hasFile && this.#calls.length === 0 ? [{ type: "text", text }, file] : text;
    return this.#ask({ messages: [{ id: mark.slice(-6), role: "user", content }] });
  }

  async #approve() {
    const { interrupts } = await this.node.get(`/v1/threads/${this.thread}`);
    assert.equal(interrupts.length, 1);
    const [{ interruptId }] = interrupts;
    return this.#ask({ messages: [], resume: [{ interruptId, status: "resolved", payload: { approved: true } }] });
  }

  /** @type {(input: object) => Promise<string>} */
  #ask = async (input) =>
    (await this.node.json("POST", "/v1/runs", { threadId: this.thread, input, takeoverMs: 86_400_000 })).runId;
}

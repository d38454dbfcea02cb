// Jobs with loops, retries, decisions and private lists. A release leaves them unfinished, and today's packages continue
// them. Each ends with the tool "ship", which must get the result of each earlier tool.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";

/** @typedef {"start" | "approve" | "retry"} Request */

/**
 * @typedef {object} Situation
 * @property {string[]} agents
 * @property {string[]} tools whose results "ship" gets, in this order
 * @property {Array<[Request, string]>} requests each with the status in which its run stops
 * @property {string} [at] the tool that fails or hangs. The default is "ship"
 * @property {Request} [continuedBy] if the last run has ended
 * @property {string[]} [remaining] the only calls that a new host may make. The default is "ship"
 */

/** @type {(kind: string, languages?: string[]) => string[]} */
const agentsOf = (kind, languages = ["js", "python", "go"]) => languages.map((language) => `${language}-${kind}`);

const fruits = ["apple", "pear", "plum"];
const job = { agents: agentsOf("job"), tools: ["pack", "pack", "reserve"] };
const loop = { agents: agentsOf("loop"), tools: fruits };
// In Go, parallel steps with one name fail on a new host.
const parallel = { agents: agentsOf("parallel", ["js", "python"]), tools: fruits };
const refund = { agents: agentsOf("refund"), tools: ["pay"] };

/** @type {(...requests: string[]) => Situation["requests"]} */
const requests = (...list) => list.map((request) => /** @type {[Request, string]} */ (request.split(": ")));

/** @type {Record<string, Situation>} */
const situations = {
  "open-retry": { ...job, requests: requests("start: failed", "retry: running") },
  "failed-retry": {
    ...job,
    requests: requests("start: failed", "retry: failed"),
    continuedBy: "retry",
    remaining: ["reserve", "ship"], // no step has finished after the failure of "reserve"
  },

  "cut-off-loop": { ...loop, requests: requests("start: running"), at: "pear", remaining: ["pear", "plum", "ship"] },
  "finished-loop": { ...loop, requests: requests("start: running") },
  "failed-loop": {
    ...loop,
    requests: requests("start: failed"),
    at: "pear",
    continuedBy: "retry",
    remaining: ["pear", "plum", "ship"],
  },
  "cut-off-branch": { ...parallel, requests: requests("start: running"), at: "pear", remaining: ["pear", "ship"] },
  "finished-branches": { ...parallel, requests: requests("start: running") },

  reopened: { ...refund, requests: requests("start: waiting", "approve: failed"), continuedBy: "approve" },
  "open-second-run": { ...refund, requests: requests("start: waiting", "approve: failed", "approve: running") },
  "failed-second-run": {
    ...refund,
    requests: requests("start: waiting", "approve: failed", "approve: failed"),
    continuedBy: "approve",
  },

  "list-with-a-file": {
    agents: agentsOf("list", ["js", "python"]),
    tools: ["scan"],
    requests: requests("start: completed", "start: running"),
  },
};

/** The thread of a workflow is AGENT.SITUATION. */
export const workflowThreads = Object.entries(situations).flatMap(([situation, { agents }]) =>
  agents.map((agent) => `${agent}.${situation}`),
);

export class Workflow {
  /**
   * @param {import("./nodes.js").Node} node
   * @param {import("./services.js").Services} services with all calls so far
   * @param {string} thread
   */
  constructor(node, services, thread) {
    this.node = node;
    this.services = services;
    this.thread = thread;
    this.situation = { at: "ship", remaining: ["ship"], ...situations[thread.split(".")[1]] };
  }

  /** Brings the workflow into its situation, and returns the id of its last run. */
  async leaveUnfinished() {
    const { node, services, thread, situation } = this;
    let runId = "";
    for (const [request, status] of situation.requests) {
      services.faults.set(thread, { at: situation.at, fault: status === "running" ? "hang" : "fail" });
      const before = this.#calls.length;
      runId = await this.#send(request, runId);
      if (status === "running") await until(`the fault of ${thread}`, () => this.#isStuck(runId, before));
      else await node.expectEnd(runId, status);
    }
    return runId;
  }

  /**
   * Completes the workflow, and checks its calls.
   * @param {string} runId the last run
   * @param {number} recorded how many calls the release has made for this workflow
   */
  async finish(runId, recorded) {
    const { tools, at, continuedBy, remaining } = this.situation;
    await this.node.expectEnd(continuedBy ? await this.#send(continuedBy, runId) : runId, "completed");

    const calls = this.#calls;
    assert.deepEqual(
      calls.slice(recorded).map(({ name }) => name),
      remaining,
    );
    const keys = calls.filter(({ name }) => name === at).map(({ key }) => key);
    assert.equal(new Set(keys).size, 1, "the repeated call has its key");
    const shipped = calls[calls.length - 1].got;
    assert.deepEqual(
      shipped.map((mark) => mark.split("~")[0]),
      tools,
      "each step has its own result",
    );
    const newestByKey = new Map(calls.filter(({ name }) => name !== "ship").map(({ key, gave }) => [key, gave]));
    assert.deepEqual(shipped.toSorted(), [...newestByKey.values()].toSorted());
  }

  /**
   * Reports whether a tool of a run hangs, and all others have their results in the log.
   * @param {string} runId
   * @param {number} before how many calls the earlier runs have made
   */
  async #isStuck(runId, before) {
    const { tools, remaining } = this.situation;
    const own = this.#calls.slice(before);
    const haveBegun = tools.every((tool) => remaining.includes(tool) || this.#calls.some(({ name }) => name === tool));
    if (!haveBegun || own.every(({ gave }) => gave)) return false;
    const records = await this.node.text("GET", `/v1/runs/${runId}/records`);
    return own.every(({ gave }) => !gave || records.includes(gave));
  }

  get #calls() {
    return this.services.callsOf(this.thread);
  }

  /**
   * Returns the id of the new run.
   * @param {Request} request
   * @param {string} lastRunId
   * @returns {Promise<string>}
   */
  async #send(request, lastRunId) {
    if (request === "retry") return (await this.node.json("POST", `/v1/runs/${lastRunId}/retry`, {})).runId;
    const resume = [{ interruptId: "ok", status: "resolved", payload: { approved: true } }];
    const input = { messages: [], waitsFor: "tool", ...(request === "approve" && { resume }) };
    return (await this.node.json("POST", "/v1/runs", { threadId: this.thread, input, takeoverMs: 86_400_000 })).runId;
  }
}

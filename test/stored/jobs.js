// A job of each package has finished some steps, and then waits. Today's packages continue it.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { newMark } from "./services.js";

/** The thread of a job is AGENT.WAIT, and its run has the same id. */
export const jobThreads = [
  ...["js-job", "python-job", "go-job"].flatMap((agent) =>
    ["tool", "time", "message", "child"].map((wait) => `${agent}.${wait}`),
  ),
  "js-events.tool",
];

export class Job {
  /**
   * @param {import("./nodes.js").Node} node
   * @param {import("./services.js").Services} services with all calls so far
   * @param {string} thread
   */
  constructor(node, services, thread) {
    this.node = node;
    this.services = services;
    this.thread = thread;
    this.waitsFor = thread.split(".")[1];
  }

  /** Starts the job, and returns when it waits. A wait for a time or a message lasts 8 s, so kill the host soon. */
  async leaveUnfinished() {
    const { node, services, thread, waitsFor } = this;
    const hangingTool = { tool: "ship", child: "label" }[waitsFor];
    if (hangingTool) services.faults.set(thread, { at: hangingTool, fault: "hang" });
    const input = { messages: [], waitsFor };
    await node.text("POST", "/v1/runs", { runId: thread, input, takeoverMs: 86_400_000 });
    await until(`the wait of ${thread}`, async () =>
      hangingTool
        ? services.callsOf(thread).some(({ gave }) => !gave)
        : (await node.get(`/v1/runs/${thread}`)).lease?.state === "released",
    );
  }

  /** Queues a message, if the job waits for one. Call it when the host is dead. */
  async sendMessage() {
    if (this.waitsFor !== "message") return;
    const gave = newMark("user");
    const input = { messages: [{ id: "news", role: "user", content: gave }] };
    await this.node.text("POST", "/v1/runs", { threadId: this.thread, input, onBusy: "enqueue" });
    this.services.calls.push({ thread: this.thread, name: "user", got: [], gave });
  }

  /**
   * Checks that the job completes, and that its last step gets the results and the error of the stored steps.
   * @param {number} recorded how many calls the release has made for this job
   */
  async finish(recorded) {
    await this.node.expectEnd(this.thread, "completed");
    const calls = this.services.callsOf(this.thread);
    const [last, ...added] = calls.slice(recorded - 1);
    assert.deepEqual(
      added.map(({ name }) => name),
      this.waitsFor === "child" ? ["label", "ship"] : ["ship"],
    );
    if (!last.gave) assert.equal(added[0].key, last.key, "the repeated call has its key");
    const results = calls.slice(0, -1).flatMap(({ gave }) => gave ?? []);
    assert.deepEqual(added.at(-1)?.got.toSorted(), results.toSorted());
  }
}

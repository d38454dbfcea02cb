// The state of one `invoke`, which runs TanStack's agent loop, `chat`, with steps. It reads the chunks (AG-UI events)
// that `chat` yields, and stores each with the right step. So the log has only what the middleware of `chat` lets
// through.
import { withNeeds } from "../conversation/interrupts-and-decisions.js";
import { resultEvent } from "../events.js";
import { errorOf } from "./adapter-stream.js";
import { isApprovalRequest } from "./approval-decisions.js";
import { DurableModel } from "./durable-model.js";
import { DurableTools } from "./durable-tools.js";
import { approvalCheck } from "./restricted-approvals.js";
import { resultOf } from "./result-chunks.js";
/** @import { AgentLoopSteps } from "../steps/agent-loop-steps.js" */
/** @import { Execution, History, Json } from "../types.js" */

/** Follows one call of `chat`, from its first chunk to the end of the run. */
export class InvokeState {
  #steps;
  /** Whether an earlier host or a failed run has done a part of this loop. */
  #hasEarlierWork;
  #text = "";
  /**
   * The permission that an approver needs, if any.
   * @type {"write" | undefined}
   */
  #approverNeeds;
  /**
   * The last RUN_FINISHED. Each call of the model has one.
   * @type {any}
   */
  #lastFinish;
  /**
   * The RUN_ERROR, if any.
   * @type {any}
   */
  #error;

  /**
   * @param {AgentLoopSteps} steps
   * @param {Execution} execution
   * @param {boolean} hasEarlierWork
   * @param {Json} options
   * @param {string[]} noRepeat the names of the tools that must not run again after a crash
   */
  constructor(steps, execution, hasEarlierWork, options, noRepeat) {
    this.#steps = steps;
    this.#hasEarlierWork = hasEarlierWork;
    this.tools = new DurableTools(steps, execution, options, noRepeat);
    this.model = new DurableModel(steps, this.tools.results.begunIds);
    /** The options of `chat` that use steps. */
    this.options = { adapter: this.model.adapter(options.adapter), ...this.tools.options };
  }

  /**
   * Sets who may approve calls: those that this run executes, and those for which it raises an interrupt.
   * @param {"write" | undefined} needs
   * @param {History["interrupts"]} interrupts
   * @param {string} runId
   */
  restrictApprovals(needs, interrupts, runId) {
    this.#approverNeeds = needs;
    this.tools.isApproved = approvalCheck(needs, interrupts, runId);
  }

  /**
   * Stores and returns the results of denied tool calls, which never run. This happens before the loop, so these are
   * steps of the scope around it.
   * @param {string[]} ids
   */
  async deny(ids) {
    const results = ids.map((id) => resultEvent(id, { status: "denied" }, { denied: true }));
    for (const result of results)
      await this.#steps.scope.step(`result:${result.toolCallId}`, (attempt) => attempt.emit(result));
    return results;
  }

  /**
   * Reads a chat to its end, and returns the text of the model.
   * @param {() => AsyncIterable<any>} start
   */
  async follow(start) {
    const { signal } = this.#steps;
    signal.throwIfAborted();
    try {
      for await (const chunk of start()) await this.#handleChunk(chunk);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    signal.throwIfAborted();
    return this.#end();
  }

  /**
   * Stores a chunk that `chat` has yielded, unless the log has its content already.
   * @param {any} chunk
   */
  async #handleChunk(chunk) {
    const { type } = chunk;
    this.#trackOutcome(chunk);
    if (type.startsWith("RUN_") || type === "MESSAGES_SNAPSHOT") return; // the log has the messages
    // All that `chat` yields while it reads a model's reply belongs to the step of that model call.
    if (this.model.isReadingReply) {
      this.#addToReply(chunk);
    } else if (type === "TOOL_CALL_RESULT") {
      await this.tools.results.publish(chunk);
    } else if (!type.startsWith("TOOL_CALL_") && !this.#isReplaying) {
      this.#steps.scope.stream(chunk); // it belongs to no step. Tool calls count only inside a model's reply
    }
  }

  /**
   * Keeps what `#end` needs of a chunk.
   * @param {any} chunk
   */
  #trackOutcome(chunk) {
    if (chunk.type === "RUN_FINISHED") this.#lastFinish = chunk;
    if (chunk.type === "RUN_ERROR") this.#error = chunk;
    if (chunk.type === "TEXT_MESSAGE_CONTENT") this.#text += chunk.delta;
  }

  /**
   * Stores a chunk with the step of the current model call.
   * @param {any} chunk
   */
  #addToReply(chunk) {
    const { type, toolCallId } = chunk;
    if (type === "TOOL_CALL_START") this.tools.results.beginCall(toolCallId, chunk.metadata);
    if (type === "TOOL_CALL_RESULT") this.tools.results.storedIds.add(toolCallId);
    this.model.record(type === "TOOL_CALL_RESULT" ? resultOf(chunk) : chunk);
  }

  /**
   * Whether the loop repeats what an earlier host has done. The log has the events of this part. It ends when this host
   * really calls the model or runs a tool: `DurableModel` or `DurableTools` then sets its `hasRun`.
   */
  get #isReplaying() {
    return this.#hasEarlierWork && !this.model.hasRun && !this.tools.hasRun;
  }

  /** Records how the run ends, and returns the text of the model. */
  #end() {
    if (this.#error) throw errorOf(this.#error);
    const { outcome, metadata } = this.#lastFinish ?? {};
    // A note is added to the run's RUN_FINISHED. With an interrupt in it, the run ends as `waiting`.
    for (const interrupt of outcome?.interrupts ?? [])
      this.#steps.scope.note({
        interrupt: isApprovalRequest(interrupt) ? withNeeds(interrupt, this.#approverNeeds) : interrupt,
      });
    const { usage: _, ...tanstack } = metadata?.tanstack ?? {}; // drop the usage, which covers only the last model call
    // runlog spells finish reasons with a hyphen: "tool_calls" becomes "tool-calls".
    this.#steps.scope.note({
      metadata: { ...metadata, tanstack, finishReason: tanstack.finishReason?.replace("_", "-") },
    });
    return this.#text;
  }
}

// If a hook of the AI SDK can mask the output of a tool, the step of that tool publishes nothing. This file publishes
// the outcome that the SDK's stream has for the call, when result-hooks.js says that it is final.
import { cutOffMetadata } from "../../conversation/cut-off-calls.js";
import { interruptedResult, resultEvent, timeoutCode, withheldResult } from "../../events.js";
import { failedResultEvent } from "../../records/failed-tool-results.js";
import { StepFailed, StepInterrupted, textOf } from "../../steps/errors.js";
import { HeldResults } from "../../steps/held-results.js";
import { outputMetadata } from "../messages/tool-result-metadata.js";
import { ResultHooks } from "./result-hooks.js";
/** @import { Attempt, Execution, Scope } from "../../types.js" */

/** @typedef {NonNullable<Parameters<Scope["step"]>[2]> & { edit?: object[] }} Settings of the step of a call */

/** The calls of one loop whose results are held back. */
export class HeldCalls {
  #steps;
  #results;
  #onWrite;
  /**
   * The calls whose results are not published yet.
   * @type {Map<string, Settings>}
   */
  #calls = new Map();
  /**
   * Resolves when their tools have ended.
   * @type {Promise<unknown>}
   */
  #toolsEnded = Promise.resolve();
  hooks = new ResultHooks((part, hookEnded) => this.#publishPart(part, hookEnded));

  /**
   * @param {import("../../steps/agent-loop-steps.js").AgentLoopSteps} steps
   * @param {Execution} execution
   * @param {(write: Promise<unknown>) => void} onWrite gets each write that the loop must wait for
   */
  constructor(steps, execution, onWrite) {
    this.#steps = steps;
    this.#results = new HeldResults(steps, execution);
    this.#onWrite = onWrite;
  }

  /**
   * Reports whether the result of a call must be held back. It follows an earlier host that has begun the tool.
   * @param {string} id
   */
  mustHold(id) {
    if (this.#results.hasBegun(`execute:${id}`)) return true;
    return this.hooks.exist && !this.#results.hasBegun(`tool:${id}`);
  }

  /**
   * Runs a tool, and returns its output.
   * @param {string} id
   * @param {(attempt: Attempt) => Promise<unknown>} callTool
   * @param {Settings} settings
   */
  execute(id, callTool, settings) {
    const { edit, ...options } = settings;
    this.#calls.set(id, settings);
    this.hooks.unmaskedIds.delete(id); // a model can reuse the id of an earlier call
    const work = async (/** @type {Attempt} */ attempt) => ({ output: (await callTool(attempt)) ?? null });
    const output = this.#results.execute(id, work, options, { isKnown: true, edit }).then(
      (outcome) => outcome.output,
      (error) => this.#rethrow(id, error),
    );
    this.#toolsEnded = Promise.allSettled([this.#toolsEnded, output]);
    return output;
  }

  /**
   * Takes over a call that an earlier loop has executed, if that loop has not published its result.
   * @param {string} id
   * @param {Settings} settings
   */
  adopt(id, settings) {
    if (this.#results.lacksResult(id)) this.#calls.set(id, settings);
  }

  /** @param {any} part with the outcome of a tool */
  report(part) {
    if (this.#calls.has(part.toolCallId)) this.hooks.add(part);
  }

  /** Begins the last writes, after the SDK's stream has ended. */
  async end() {
    this.hooks.stepHookEnded();
    if (this.#steps.signal.aborted) await this.#toolsEnded;
  }

  /**
   * Publishes at once that a tool was cut off or has timed out. It has no output to mask, and an aborted SDK reports
   * nothing. If the end of the loop has cut it off, a retry runs it again, and publishes another result.
   * @param {string} id
   * @param {unknown} error
   * @returns {never}
   */
  #rethrow(id, error) {
    const isInterrupted = error instanceof StepInterrupted;
    if (!isInterrupted && !(error instanceof StepFailed && error.code === timeoutCode)) throw error;
    const { edit = [], marksCutOff } = this.#take(id);
    const result = isInterrupted
      ? resultEvent(id, interruptedResult(error.code), cutOffMetadata(marksCutOff))
      : failedResultEvent(id, error);
    const method = this.#steps.signal.aborted ? "publishWithoutStep" : "publish";
    this.#onWrite(this.#results[method](id, [...edit, result]));
    throw error;
  }

  /**
   * If the log rejects the result, the call keeps its fallback result.
   * @param {any} part
   * @param {unknown} [hookEnded] settles when no hook can change the part any more
   */
  #publishPart(part, hookEnded) {
    const id = part.toolCallId;
    const { edit = [], exact } = this.#take(id);
    const write = () => {
      const isUnmasked = this.hooks.unmaskedIds.has(id);
      const { type, output, error } = part;
      if (type === "tool-error")
        return this.#results.publish(id, [...edit, failedResultEvent(id, error)], textOf(error));
      if (isUnmasked) return this.#results.publish(id, [...edit, resultEvent(id, withheldResult)]);
      return this.#results.publish(id, [...edit, resultEvent(id, output, outputMetadata(output), exact)]);
    };
    this.#onWrite(Promise.allSettled([hookEnded]).then(write));
  }

  /**
   * Stops holding a call, and returns its settings.
   * @param {string} id
   */
  #take(id) {
    const settings = this.#calls.get(id) ?? {};
    this.#calls.delete(id);
    return settings;
  }
}

// The hooks of a framework can mask the result of a tool. If a program has such a hook, a tool call has two steps:
//
//   execute:ID   runs the tool, and keeps its output for the next host. Readers see nothing of it
//   result:ID    publishes the result as the hooks have left it
//
// In between, the call has a fallback result, which it gets if the run ends (fallback-results.js).
import { stepRecord, timeoutCode } from "../events.js";
import { StepFailed, StepInterrupted } from "./errors.js";
/** @import { ToolOutcome } from "./approved-call-outcomes.js" */
/** @import { Attempt, Execution, Json, Scope } from "../types.js" */

/** Runs these steps for one agent loop. */
export class HeldResults {
  #steps;
  #execution;
  #fallbacks;

  /**
   * @param {import("./agent-loop-steps.js").AgentLoopSteps} steps
   * @param {Execution} execution
   */
  constructor(steps, execution) {
    this.#steps = steps;
    this.#execution = execution;
    this.#fallbacks = execution.fallbackResults;
  }

  /**
   * Runs a tool in the step `execute:ID`.
   * @param {string} id
   * @param {(attempt: Attempt) => Promise<ToolOutcome>} work
   * @param {Parameters<Scope["step"]>[2]} options
   * @param {{ isKnown: boolean, edit?: object[] }} call whether readers know it, and the events of an approver's edit
   */
  async execute(id, work, options, { isKnown, edit }) {
    const { scope } = this.#steps;
    const isPublished = scope.past.recordOf(scope.nextName(`result:${id}`)) !== undefined;
    const fallbacks = isKnown && !isPublished ? this.#fallbacks : undefined;
    const noteEnd = (/** @type {ToolOutcome} */ { question } = {}) => {
      if (question)
        fallbacks?.delete(id); // the tool waits for input, so its call stays open
      else fallbacks?.setFinished(id, edit);
    };
    // A cancel can arrive while the step's record is stored. So the function itself notes its end, too.
    const trackedWork = (/** @type {Attempt} */ attempt) => {
      fallbacks?.setRunning(id, options?.marksCutOff);
      const noteUnlessCutOff = (/** @type {ToolOutcome} */ outcome = {}) => {
        if (!attempt.step.signal.aborted) noteEnd(outcome);
      };
      const running = work(attempt);
      void running.then(noteUnlessCutOff, () => noteUnlessCutOff());
      return running;
    };
    try {
      const outcome = await this.#steps.step(`execute:${id}`, trackedWork, { ...options, callId: id });
      noteEnd(outcome);
      return outcome;
    } catch (error) {
      if (isErrorOfTool(error)) noteEnd();
      throw error;
    }
  }

  /**
   * Publishes a result in the step `result:ID`.
   * @param {string} id
   * @param {Json[]} events the last one is the result
   * @param {string} [toolError] what the model has got, if the result hides that
   */
  async publish(id, events, toolError) {
    const emit = (/** @type {Attempt} */ attempt) => {
      attempt.emit(...events);
      attempt.toolError = toolError;
      // After a cancel, it is unknown whether these events are stored. A second edit would look like a new call.
      this.#fallbacks.dropEdit(id);
    };
    // A failed run has stored its failure under the name of the next model call. Its retry can add no step before that.
    if (this.hasBegun("model") && !this.hasBegun(`result:${id}`)) return this.publishWithoutStep(id, events, toolError);
    await this.#steps.step(`result:${id}`, emit);
    this.#fallbacks.delete(id);
  }

  /**
   * Publishes a result in the same way, but leaves no finished step that a retry would keep.
   * @param {string} id
   * @param {Json[]} events
   * @param {string} [toolError]
   */
  async publishWithoutStep(id, events, toolError) {
    const key = `result ${id} before ${this.#steps.scope.nextName("model")}`;
    await this.#execution.storeOnce(key, toolError === undefined ? events : [...events, stepRecord({ toolError })]);
    this.#fallbacks.delete(id);
  }

  /**
   * Reports whether an earlier host or a failed run has begun the next step with a name.
   * @param {string} name
   */
  hasBegun(name) {
    const { scope } = this.#steps;
    return scope.past.attemptsOf(scope.nextName(name)) > 0;
  }

  /**
   * Reports whether an earlier loop of this scope has executed a call, and has failed before it published the result.
   * @param {string} id
   */
  lacksResult(id) {
    const { scope } = this.#steps;
    return scope.countOf(`execute:${id}`) > scope.countOf(`result:${id}`);
  }
}

/**
 * Reports whether a step has failed because its tool has thrown, and not because the tool was cut off.
 * @param {unknown} error
 */
const isErrorOfTool = (error) =>
  error instanceof StepFailed && !(error instanceof StepInterrupted) && error.code !== timeoutCode;

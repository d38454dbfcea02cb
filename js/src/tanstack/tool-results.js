// Publishes the tool results that the step of the tool does not store. Each gets a step `result:ID`, as soon as the
// program's middleware can no longer change or reject it:
//
//   - after the last `onAfterToolCall` for its call, or
//   - when `chat` yields it, if middleware has `onChunk` or `onToolPhaseComplete`. `chat` calls these hooks only after
//     all tools of the reply.
//
// Until then, the call has a fallback result, which it gets if the run ends (steps/fallback-results.js).
import { mayHaveBegun, mayRunMark } from "../conversation/cut-off-calls.js";
import { HeldResults } from "../steps/held-results.js";
import { providerResultEvent } from "./provider-call-results.js";
import { chunkOf, resultOf, withoutException } from "./result-chunks.js";
/** @import { ToolOutcome } from "../steps/approved-call-outcomes.js" */
/** @import { Attempt, Execution, Json, Scope } from "../types.js" */

/** The tool results of one `chat`. */
export class ToolResults {
  #steps;
  #execution;
  #fallbacks;
  /** Whether middleware sees the results again after all tools of a reply. */
  #hasLateChecks;
  /**
   * The calls with a step `execute:ID` whose results are not published yet.
   * @type {Set<string>}
   */
  #heldIds = new Set();
  /**
   * What the program's code has thrown, by the ids of the calls.
   * @type {Map<string, unknown>}
   */
  #exceptions = new Map();
  /**
   * The steps `result:ID` that have begun before `chat` has yielded their results.
   * @type {Map<string, Promise<void>>}
   */
  #earlySteps = new Map();
  /**
   * The calls whose result the step of a tool or of the model stores.
   * @type {Set<string>}
   */
  storedIds = new Set();
  /**
   * For each call that an approver has edited, the events that give it the new arguments. invoke.js sets this. They are
   * stored with the call's result.
   * @type {Map<string, object[]>}
   */
  edits = new Map();
  /**
   * The calls that this run denies. invoke.js sets this, because `chat` marks a denial only from its version 1 on.
   * @type {Set<string>}
   */
  deniedIds = new Set();
  /**
   * The calls for which the model gets a warning if they are cut off, whatever their metadata in `chat` says. invoke.js
   * adds those of earlier runs.
   * @type {Set<string>}
   */
  begunIds = new Set();
  /**
   * For each call of this loop, whether it has the mark of conversation/cut-off-calls.js.
   * @type {Map<string, boolean>}
   */
  #hasMark = new Map();
  /** Whether the loop has called the model. Before that, it executes only the calls of earlier runs. */
  isAfterModelCall = false;

  /**
   * @param {import("../steps/agent-loop-steps.js").AgentLoopSteps} steps
   * @param {Execution} execution
   * @param {Json[]} middleware of the program
   */
  constructor(steps, execution, middleware) {
    this.#steps = steps;
    this.#execution = execution;
    this.held = new HeldResults(steps, execution);
    this.#fallbacks = execution.fallbackResults;
    this.#hasLateChecks = middleware.some(({ onChunk, onToolPhaseComplete }) => onChunk || onToolPhaseComplete);
  }

  /**
   * Runs a tool in the step `execute:ID`, which holds its result back.
   * @param {string} id
   * @param {(attempt: Attempt) => Promise<ToolOutcome>} work
   * @param {Parameters<Scope["step"]>[2]} options
   */
  hold(id, work, options) {
    this.#heldIds.add(id);
    // Middleware can hide a whole call from readers.
    const isKnown = !this.isAfterModelCall || this.#execution.hasCall(id);
    return this.held.execute(id, work, options, { isKnown, edit: this.edits.get(id) });
  }

  /**
   * Notes that the program's code has thrown for a call, so that its result hides the exception.
   * @param {string} id
   * @param {unknown} error
   */
  noteException(id, error) {
    this.#exceptions.set(id, error);
  }

  /**
   * The last `onAfterToolCall` of the chat. It publishes a held result, unless a check is left.
   * @param {{ signal?: AbortSignal }} context
   * @param {Json} info has the result as the program's middleware has left it
   */
  async afterToolCall({ signal }, info) {
    const { toolCallId: id } = info;
    if (this.#hasLateChecks || !this.#heldIds.has(id)) return;
    const { isBehind } = this.#steps.scope.order;
    // Middleware can reject a result with `abort`. Before version 1, `chat` passes the loop's own signal, which does
    // not show that. The result then waits until `chat` yields it.
    const mayBeRejected = signal?.aborted || signal === this.#steps.controller.signal;
    // A replay must add no step before those that are recorded.
    if (!this.held.hasBegun(`result:${id}`) && (mayBeRejected || isBehind)) return;
    const chunk = chunkOf(info);
    if (!chunk) return;
    const step = this.#store(chunk);
    this.#earlySteps.set(id, step);
    const ended = step.catch(() => {}); // `publish` throws the error
    // Old records have this step after all tools of the reply. To wait for it would block the next tool.
    if (!isBehind) await ended;
  }

  /**
   * Stores a result that `chat` has yielded, unless another step does so.
   * @param {Json} chunk
   */
  async publish(chunk) {
    const { toolCallId: id } = chunk;
    if (this.storedIds.has(id)) return;
    await (this.#earlySteps.get(id) ?? this.#store(chunk));
  }

  /**
   * Notes a new call, and forgets the earlier one with its id. Some models use an id again.
   * @param {string} id
   * @param {Json | undefined} metadata of the new call
   */
  beginCall(id, metadata) {
    this.#hasMark.set(id, mayHaveBegun(metadata, true));
    this.storedIds.delete(id);
    this.deniedIds.delete(id);
    this.#heldIds.delete(id);
    this.#earlySteps.delete(id);
    this.#exceptions.delete(id);
    this.#fallbacks.delete(id);
    if (!metadata?.providerExecuted) return;
    // The log has the call only when its reply is complete. Until then, reply-recorder.js handles a cancel.
    const lacksResult = () => this.#execution.hasCall(id) && !this.storedIds.has(id);
    this.#fallbacks.setRunByProvider(id, () => (lacksResult() ? [providerResultEvent(id, metadata)] : []));
  }

  /**
   * Reports whether a call has the mark. The calls of runs from before level 18 lack it.
   * @param {string} id
   */
  isMarked(id) {
    return this.#hasMark.get(id) ?? this.begunIds.has(id);
  }

  /**
   * Makes the model get a warning about a call without the mark, which was cut off.
   * @param {string} id
   */
  markCutOff(id) {
    this.begunIds.add(id);
    this.#hasMark.set(id, false);
  }

  /** @param {Json} chunk */
  async #store(chunk) {
    const { toolCallId: id } = chunk;
    const needsMark = this.begunIds.has(id) && !this.isMarked(id);
    const marked = needsMark ? { ...chunk, metadata: { ...chunk.metadata, ...mayRunMark(false) } } : chunk;
    const result = resultOf(marked, this.deniedIds.has(id));
    const shown = this.#exceptions.has(id) ? withoutException(result, this.#exceptions.get(id)) : result;
    const toolError = shown === result ? undefined : result.content;
    await this.held.publish(id, [...(this.edits.get(id) ?? []), shown], toolError);
    this.#heldIds.delete(id);
  }
}

// Some mistakes of an agent do harm only after a crash, so its author would not notice them. This file detects two:
// parallel branches that share a step name, and an interrupt about a tool call that was never made. An error would
// break programs that work, so the host only warns.
import { runPath } from "../cluster/api-paths.js";
import { warnOnce } from "../warnings.js";
/** @import { HeldRun, Nodes, Note, StepCall } from "../types.js" */

/** @type {((callback: () => void) => void) | undefined} */
const nextTick =
  /** @type {any} */ (globalThis).process?.versions?.node && /** @type {any} */ (globalThis).process.nextTick;

/**
 * Warns of steps that share a name, although a new host may call them in another order. For example, two branches each
 * await a plain `fetch`, and then call the step "save". Steps are numbered in the order of their calls: `save#1` and
 * `save#2`. If the other `fetch` ends first on a new host, the branches get each other's results.
 *
 * A new host repeats the order of step results, and so of the calls that follow directly from a result. It cannot
 * repeat when a timer or a request outside steps ends.
 */
export class SharedNameWarning {
  /**
   * The current burst: the promise reactions that run before the event loop continues. It `isOrdered` if the result of
   * a step has started it, because a new host then makes its calls in the same order.
   * @type {{ isOrdered: boolean } | undefined}
   */
  #burst;
  /**
   * The newest open step with each name, and the burst in which it was called.
   * @type {Map<string, { burst: object }>}
   */
  #open = new Map();

  /**
   * Records the call of a step. Call it before the agent gets `outcome`, so that this class sees the result first.
   * @param {StepCall} stepCall
   * @param {Promise<unknown>} outcome
   */
  watch({ name: numbered, streams }, outcome) {
    // Without `process.nextTick`, the end of a burst cannot be detected.
    if (!nextTick) return;
    const name = numbered.slice(0, numbered.lastIndexOf("#"));
    const call = { burst: this.#currentBurst() };
    const other = this.#open.get(name);
    // A step with this name is open, and this call comes from another burst, which no step result has started. So a
    // timer or a request has decided their order. Model calls that stream get no warning.
    if (other && other.burst !== call.burst && !call.burst.isOrdered && !streams) {
      warnOnce(
        `branches without a fixed order share the step name ${name}, so they can get each other's results on a new host. Use different names, or put their timers and requests into steps.`,
        "a shared name",
      );
    }
    this.#open.set(name, call);
    const ended = () => {
      this.#currentBurst().isOrdered = true;
      if (this.#open.get(name) === call) this.#open.delete(name);
    };
    outcome.then(ended, ended);
  }

  /** Records that a step has returned a stored result. The host that ran the step has checked its name already. */
  gotResult() {
    if (this.#open.size > 0) this.#currentBurst().isOrdered = true;
  }

  /** Returns the current burst. It ends with a `nextTick` from a microtask, which runs after all other reactions. */
  #currentBurst() {
    if (!this.#burst) {
      this.#burst = { isOrdered: false };
      const endBurst = () => {
        this.#burst = undefined;
      };
      queueMicrotask(() => nextTick?.(endBurst));
    }
    return this.#burst;
  }
}

/**
 * Warns if an interrupt names a call that the conversation lacks. It reads the conversation only for a call that the
 * run has not made.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Note[]} notes what the agent adds to its terminal event, including the interrupts
 * @param {Set<string>} made the ids of the tool calls that the run has made
 */
export async function warnOfUnknownCalls(nodes, heldRun, notes, made) {
  const aboutOtherCalls = notes.flatMap(({ interrupt }) =>
    interrupt?.toolCallId && !made.has(String(interrupt.toolCallId)) ? [interrupt] : [],
  );
  if (aboutOtherCalls.length === 0) return;
  const path = runPath(heldRun.runId, "/transcript?scope=branch&consistency=linearizable");
  /** @type {{ messages: Array<{ toolCalls?: Array<{ id: string }> }> } | undefined} */
  // A warning is not worth a failure or a delay. So errors are ignored, and `patienceMs: 0` leaves no time for retries.
  const branch = await nodes.json(path, { signal: heldRun.signal, patienceMs: 0 }).catch(() => undefined);
  if (!branch) return;
  const isInBranch = (/** @type {unknown} */ callId) =>
    branch.messages.some(({ toolCalls }) => toolCalls?.some(({ id }) => id === callId));
  const unknown = aboutOtherCalls.find(({ toolCallId }) => !isInBranch(toolCallId));
  if (!unknown) return;
  warnOnce(
    `the interrupt ${unknown.id} names the tool call ${unknown.toolCallId}, which was not made. The tool can have its effect twice if the interrupt opens again. Call step.toolCall before you ask.`,
    "an unknown call",
  );
}

// Steps with one name are numbered in the order of their calls. Say two branches each await a plain `fetch`, and then
// call the step "invoice". If the other `fetch` ends first on a new host, each branch gets the other's stored result, or
// its idempotency key. Such steps are *unordered*.
//
// That does no harm on the first host, which only marks the start record of the later step. A host that must replay
// steps with this name fails the run instead. So does a host that finds out itself that recorded steps are unordered.
import { RunlogError } from "../errors.js";
import { isModelCall } from "../records/dropped-model-calls.js";
import { withoutNumber } from "../records/step-record.js";
import { CallChains, followsCalls, racesWith } from "../runtime/call-chains.js";
/** @import { Burst } from "../runtime/call-chains.js" */
/** @import { Journal, StepCall } from "../types.js" */

/** Finds the unordered steps of one scope, which is the agent or the function of a step. */
export class UnorderedSteps {
  #chains = new CallChains();
  /**
   * For each name, the burst of its last call, and the first step with that name in the burst.
   * @type {Map<string, { burst: Burst, step: string }>}
   */
  #lastCalls = new Map();
  #openCalls = 0;
  #openStreams = 0;

  /**
   * Follows a step from its call on. It sets `racesWith` if the step is unordered.
   * @param {StepCall} stepCall
   * @param {boolean} returnsDirectly whether it gets a stored result before any other step is due
   */
  begin(stepCall, returnsDirectly) {
    // Most steps of a replay overlap with no other one. To follow them would make it a third slower.
    if ((returnsDirectly && this.#openCalls === 0) || !followsCalls()) return;
    const { name: step, streams } = stepCall;
    const link = this.#chains.add();
    stepCall.link = link;
    this.#openCalls++;
    if (streams) this.#openStreams++;
    // The callbacks of a stream can call steps. They have the order of the stream, which no async context shows.
    if (this.#openStreams > 0) return;
    const name = withoutNumber(step);
    const last = this.#lastCalls.get(name);
    if (last?.burst === link.burst) return;
    if (last && racesWith(link, last.burst) && !isNamedAfterInput(step)) stepCall.racesWith = last.step;
    this.#lastCalls.set(name, { burst: link.burst, step });
  }

  /**
   * Call this before the code learns of the step's end.
   * @param {StepCall} stepCall
   */
  end({ name, link, streams }) {
    if (!link) return this.forgetCalls();
    this.#chains.end(link);
    this.#openCalls--;
    if (streams) this.#openStreams--;
    // A library can take some turns of the event loop to pass a model's reply on.
    if (this.#openCalls === 0 || streams || isModelCall(name)) this.forgetCalls();
  }

  /** Says that the next calls may follow from a result, although they come in a later turn of the event loop. */
  forgetCalls() {
    if (this.#lastCalls.size > 0) this.#lastCalls.clear();
  }
}

/**
 * Reports whether the name of a step has a digest of its input, as those of the durable fetch and of durable tools
 * have. Such steps do the same work, so their order does not matter.
 * @param {string} step
 */
const isNamedAfterInput = (step) => isModelCall(step) || /(^|\/)call:[^/]*:[0-9a-f]{8}(:unsure)?#\d+$/.test(step);

/**
 * Reports whether a step could get the stored result or the idempotency key of another one.
 * @param {Journal} journal
 * @param {StepCall} stepCall
 */
export function mayGetOtherResult({ earlier }, { name, scope: { past }, racesWith: other }) {
  if (past.isUnordered(name) || earlier.isUnordered(name)) return true;
  return other !== undefined && (past.attemptsOf(other) > 0 || earlier.step(other) !== undefined);
}

/** @param {StepCall} stepCall */
export const unorderedError = ({ name }) =>
  new RunlogError(
    "steps_unordered",
    `Parallel steps share the name ${withoutNumber(name)} and have no fixed order, so a replay could give them each other's results. ` +
      "Give each step its own name, such as one with the id of its item, and start a new run.",
  );

// Computes `input` and `firstInput` of an agent's context. They differ if the run resumes an interrupt. Then its input
// has the decision, and the first input is that of the run that began the work.
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, fallback } from "../errors.js";
/** @import { HeldRun, Json, Nodes } from "../types.js" */

const whyUnknown = "the run that began this work is deleted, or this credential may not read it";

/**
 * Returns both properties. If the first input is not known, only an agent that reads it fails.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Json} input what the run was created with
 * @param {boolean} [declared] whether the agent has an input type from `defineAgent`. It then relies on the fields of
 *   that type, so the input of a resuming run also gets the fields of the first input
 * @returns {Promise<object>}
 */
export async function inputsOf(nodes, { runId, signal }, input, declared) {
  if (!(input.resume?.length > 0)) return { input, firstInput: input };
  const { input: firstInput } = await nodes
    .json(runPath(runId, "/first-input"), { signal, patienceMs: Infinity })
    .catch(fallback({}, "forbidden"));
  if (firstInput) return { input: declared ? withFirstInput(input, firstInput) : input, firstInput };
  if (declared) console.warn(`runlog: the input of run ${runId} has only the fields of the decision: ${whyUnknown}.`);
  // The getter is not enumerable, so that the context can be copied.
  return Object.defineProperty({ input }, "firstInput", {
    get() {
      throw new RunlogError("no_first_input", whyUnknown);
    },
  });
}

/**
 * Returns the input of a resuming run, with the fields of the first input that it lacks. It leaves out `messages`,
 * which the conversation already has.
 * @param {Json} input
 * @param {Json} first
 */
export const withFirstInput = (input, first) => ({
  ...structuredClone(Object.fromEntries(Object.entries(first).filter(([name]) => name !== "messages"))),
  ...input,
});

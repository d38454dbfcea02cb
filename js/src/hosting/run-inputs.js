// The members `input` and `firstInput` of an agent's context.
import { runPath } from "../cluster/nodes.js";
import { RunlogError, fallback } from "../errors.js";
/** @import { Hold, Json, Nodes } from "../types.js" */

const whyUnknown = "the run that began this work is deleted, this credential may not read it, or the node is too old";

/**
 * Returns both members. If the first input is not known, only an agent that reads it fails.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @param {Json} input what the run was created with
 * @param {boolean} [declared] whether the type of the agent's input promises the members of the first one
 * @returns {Promise<object>}
 */
export async function inputsOf(nodes, { runId, signal }, input, declared) {
  if (!(input.resume?.length > 0)) return { input, firstInput: input };
  const { input: firstInput } = await nodes
    .json(runPath(runId, "/first-input"), { signal, patienceMs: Infinity })
    .catch(fallback({}, "not_found", "forbidden"));
  if (firstInput) return { input: declared ? completed(input, firstInput) : input, firstInput };
  if (declared) console.warn(`runlog: the input of run ${runId} has only the fields of the decision: ${whyUnknown}.`);
  return Object.defineProperty({ input }, "firstInput", {
    // not enumerable, so that the context can be copied
    get() {
      throw new RunlogError("no_first_input", whyUnknown);
    },
  });
}

/**
 * Returns an answer with the members of the first input that it lacks. The conversation already has the messages.
 * @param {Json} answer
 * @param {Json} first
 */
export const completed = (answer, first) => ({
  ...structuredClone(Object.fromEntries(Object.entries(first).filter(([name]) => name !== "messages"))),
  ...answer,
});

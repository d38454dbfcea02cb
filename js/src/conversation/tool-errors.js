// The conversation has a fixed text for the exception of a tool (records/failed-tool-results.js). The model needs the
// original, also in later turns. An adapter that converts messages itself reads the originals here.
/** @import { Execution } from "../types.js" */

/**
 * Returns the originals in the branch of a run, by the ids of their calls. It returns none if this host may not read
 * step records. They are only for a model: nothing that readers get may have them.
 * @param {Execution} execution
 * @returns {Promise<Map<string, string>>}
 */
export async function readToolErrors(execution) {
  const { errors } = await execution.keep(() => execution.earlierRecords.read(execution.runId, "/tool-errors?"));
  return new Map(Object.entries(errors ?? {}));
}

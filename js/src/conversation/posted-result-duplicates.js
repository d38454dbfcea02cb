// If a chat is open in two tabs, both run the frontend's tool, and both post its result. The first result starts a run.
// This file finds that run for the second tab, so that no further run starts.
import { withoutReuseSuffix } from "./tool-call-ids.js";
import { hasMessage, lastTurnOf } from "./turns.js";
/** @import { List, ThreadState } from "./posted-messages-plan.js" */

/**
 * Returns the run that already continues after the result at the end of a list, if there is one.
 * @param {List} list if it ends with a result, `sending` is empty, and that result is the last of `earlier`
 * @param {ThreadState} state `newest.logged` has the messages of the thread's newest branch
 */
export function runWithResult({ sending, earlier, resume, shownRunId }, { thread, newest }) {
  const [run] = thread.runs; // the newest one
  const { toolCallId } = earlier.at(-1) ?? {};
  const sendsOnlyResult = sending.length === 0 && !resume?.length && toolCallId;
  const hasMissedRun = shownRunId && run && run.runId !== shownRunId;
  if (!sendsOnlyResult || !hasMissedRun) return undefined;
  // The newest turn must be the one of the list, and have that result.
  const turn = lastTurnOf(newest.logged);
  const isLogged =
    hasMessage(earlier, turn[0]?.id) &&
    turn.some((message) => withoutReuseSuffix(message.toolCallId ?? "") === withoutReuseSuffix(toolCallId));
  // After a run that has failed, was cancelled or was lost, the result starts a new run.
  return isLogged && ["running", "waiting", "completed"].includes(run.status) ? run.runId : undefined;
}

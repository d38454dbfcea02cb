// An agent that runs inside a tool often inherits the client of the outer agent, which has `fetchFor(run)`. Its request
// then belongs to the run, and not to the tool. So its reply is in the chat. And a new host, which skips the finished
// tool, does not repeat the request, so the run diverges. Any other step has the second problem, too.
//
// Only the async context shows this mistake, and behind a shared queue that context can be wrong. So the request never
// moves to another owner. The run fails only if a tool's reply would reach the chat through the fetch of the run, which
// the manual also keeps out of limiters. In the other cases, the host warns.
import { warnOnce } from "../warnings.js";
import { failRun } from "./failure-reporting.js";
import { isInTool } from "./run-binding.js";
/** @import { Caller } from "./run-binding.js" */

/**
 * Checks whether a model request comes from a running step inside the run or the step that owns the request. It returns
 * the error with which it has failed the run, if it has done so.
 * @param {Caller} owner
 * @param {Caller | "ended" | undefined} sender where the async context says that `fetch` was called
 * @param {{ silent: boolean }} settings of the fetch
 */
export function checkOwner(owner, sender, { silent }) {
  if (typeof sender !== "object" || sender.execution !== owner.execution) return undefined;
  const { outer, prefix, ended } = sender.scope;
  const isInsideOwner = prefix !== owner.scope.prefix && prefix.startsWith(owner.scope.prefix);
  // A queue or a connection can keep the context of a step after its end.
  if (!isInsideOwner || ended) return undefined;
  if (!silent && !owner.scope.outer && isInTool(sender.scope)) return failRun(sender.scope, "wrong_client", leakText);
  warnOnce(
    `a model was called inside the step ${outer?.name}, but its fetch belongs to ${owner.scope}. So the reply can be in the chat, and a takeover can fail with steps_diverged. Give that model fetchFor(step). The option silent only keeps the reply out of the chat`,
    "fetch of an outer scope",
  );
  return undefined;
}

const leakText =
  "A tool has called a model with fetchFor(run), so the reply would be in the chat. Give that model fetchFor(step). If the call is a job of the run in a shared queue, wrap it in bindToRun(job, run).";

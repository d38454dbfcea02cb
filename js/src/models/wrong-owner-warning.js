// An agent that runs inside a tool often inherits the client of the outer agent, which has `fetchFor(run)`. Its request
// then belongs to the run, and not to the tool. So its reply is in the chat. And a new host, which skips the finished
// tool, does not repeat the request, so the run diverges. Any other step has the second problem, too.
//
// Only the async context shows this mistake, and behind a shared queue that context can be wrong. So the request stays
// with its owner, and the host only warns.
import { warnOnce } from "../warnings.js";
/** @import { Caller } from "./run-binding.js" */

/**
 * Warns if a model request comes from a running step inside the run or the step that owns the request.
 * @param {Caller} owner
 * @param {Caller | "ended" | undefined} sender where the async context says that `fetch` was called
 */
export function warnIfSentFromInnerStep(owner, sender) {
  if (typeof sender !== "object" || sender.execution !== owner.execution) return;
  const { outer, prefix, ended } = sender.scope;
  const isInsideOwner = prefix !== owner.scope.prefix && prefix.startsWith(owner.scope.prefix);
  // A queue or a connection can keep the context of a step after its end.
  if (!isInsideOwner || ended) return;
  warnOnce(
    `a model was called inside the step ${outer?.name}, but its fetch belongs to ${owner.scope}. So the reply can be in the chat, and a takeover can fail with steps_diverged. Give that model fetchFor(step). The option silent only keeps the reply out of the chat`,
    "fetch of an outer scope",
  );
}

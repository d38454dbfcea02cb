// A request of a chat can edit or regenerate earlier messages. So it needs a plan, which says which messages of the log
// stay and which are new. The rules are those of posted-messages-plan.js, and this file applies them to UI messages of
// the AI SDK.
import { readPlan } from "../client/posted-messages-requests.js";
import { readBranch } from "../cluster/history.js";
import { BranchRewrite } from "./branch-rewrite.js";
import { markOf } from "./event-metadata.js";
import { fromUserMessage } from "./from-ui-messages.js";
import { outputsIn } from "./frontend-decisions.js";
import { chosenReplyIds } from "./reply-identity.js";
/** @import { Client, Thread } from "../types.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */

/** @typedef {import("../conversation/posted-messages-plan.js").Plan<BranchRewrite>} Plan */

/**
 * Plans how the request changes the thread.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 */
export async function planFor({ _nodes: nodes }, { messages, shown = messages, loaded, edit, endIn, oldChat }, thread) {
  const last = messages.at(-1);
  /** @type {import("../conversation/posted-messages-plan.js").List} */
  const list = {
    sending: last.role === "assistant" ? [] : [last],
    earlier: messages.slice(0, -1),
    oldChat,
    endIn: (logged) => endIn?.(logged),
    // Compares the last message with its copy in the queue. `answerId`, in the copy's `metadata["ai-sdk"]`, is the id
    // that was chosen for the reply.
    compare(queued) {
      if (JSON.stringify(queued.content) !== JSON.stringify(fromUserMessage(last).content)) return "edited";
      return markOf(queued).answerId === chosenReplyIds.get(last) ? "same" : "resent";
    },
    // Only the last logged reply can get tool outputs.
    resultsFor: ({ logged }) =>
      logged.slice(-1).flatMap((caller) => outputsIn(shown, caller).map((result) => ({ caller, result }))),
  };
  return readPlan(
    nodes,
    list,
    // Logged turns after the end of the list are removed only if the caller can find that end. Any open call may get an
    // output, and a user message cancels all open interrupts.
    { removesTurns: endIn ? "always" : "never", resultsForCalls: "open", dismissesInterrupts: true },
    {
      thread,
      newest: await (loaded?.read(thread) ?? readBranch(nodes, thread)),
      convert: (branch) => new BranchRewrite(nodes, thread, branch),
      edit: (rewrite) => edit(rewrite.logged, thread, rewrite),
    },
  );
}

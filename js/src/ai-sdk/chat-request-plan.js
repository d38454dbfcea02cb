// A request of a chat can edit or regenerate earlier messages. So it needs a plan, which says which messages of the log
// stay and which are new. The rules are those of posted-messages-plan.js, and this file applies them to UI messages of
// the AI SDK.
//
// In this file, `logged` is a branch of the log as UI messages. A `BranchRewrite` has them, and finds where a new
// branch must begin.
import { readPlan } from "../client/posted-messages-plan-reads.js";
import { readBranch } from "../cluster/thread-and-branch-reads.js";
import { BranchRewrite } from "./branch-rewrite.js";
import { markOf } from "./event-metadata.js";
import { fromUserMessage } from "./from-ui-messages.js";
import { outputsIn } from "./frontend-decisions.js";
import { chosenReplyIds } from "./reply-identity.js";
/** @import { Client, Thread } from "../types.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */

/** @typedef {import("../conversation/posted-messages-plan.js").Plan<BranchRewrite>} Plan */

/**
 * Plans how the request changes the thread. The plan compares the frontend's `messages` with the newest branch.
 *
 * The request's other fields:
 * - `shown`: all messages of the frontend, even if it has posted only the last one.
 * - `loaded`: the part of the thread that the frontend has loaded.
 * - `edit(logged)`: returns the logged messages with the frontend's edits.
 * - `endIn(logged)`: returns the index in `logged` after the frontend's last message. It is optional.
 * - `oldChat()`: returns the messages of an existing chat, which an empty thread imports.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 */
export async function planFor({ _nodes: nodes }, { messages, shown = messages, loaded, edit, endIn, oldChat }, thread) {
  const last = messages.at(-1);
  /** @type {import("../conversation/posted-messages-plan.js").List} */
  const list = {
    // If the list ends with a reply, the user sends no new message.
    sending: last.role === "assistant" ? [] : [last],
    earlier: messages.slice(0, -1),
    oldChat,
    endIn: (logged) => endIn?.(logged),
    // The last message can already be in the thread's queue, where messages wait while a run is active. This compares
    // the two. `answerId`, in the queued copy's `metadata["ai-sdk"]`, is the id that was chosen for the reply.
    compare(queued) {
      if (JSON.stringify(queued.content) !== JSON.stringify(fromUserMessage(last).content)) return "edited";
      return markOf(queued).answerId === chosenReplyIds.get(last) ? "same" : "resent";
    },
    // Returns the outputs of the frontend's tools, each with the reply that has made the call (`caller`). Only the
    // last logged reply can get outputs.
    resultsFor: ({ logged }) =>
      logged.slice(-1).flatMap((caller) => outputsIn(shown, caller).map((result) => ({ caller, result }))),
  };
  return readPlan(
    nodes,
    list,
    // Logged turns after the end of the list are removed only if the request has `endIn`, which finds that end. Any
    // open tool call may get an output, and a user message cancels all open interrupts.
    { removesTurns: endIn ? "always" : "never", resultsForCalls: "open", dismissesInterrupts: true },
    {
      thread,
      newest: await (loaded?.read(thread) ?? readBranch(nodes, thread)),
      convert: (branch) => new BranchRewrite(nodes, thread, branch),
      edit: (rewrite) => edit(rewrite.logged, thread, rewrite),
    },
  );
}

// Compares a request of an AI SDK chat with its thread, and plans which messages of the log stay and which are new. For
// example, the log has the turns u1 a1 u2 a2, and the frontend posts u1 a1 and an edited u2. The plan keeps u1 a1, and
// replaces the second turn.
//
// All frontends share the rules for that (posted-messages-plan.js). This file only tells these rules how to read the
// SDK's UI messages. `logged` is a branch of the log in that form.
import { readPlan } from "../../client/posted-messages-plan-reads.js";
import { readBranch, readThread } from "../../cluster/thread-and-branch-reads.js";
import { BranchRewrite } from "./branch-rewrite.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
import { fromUserMessage } from "../messages/from-ui-messages.js";
import { lastStepOf } from "../messages/ui-message-parts.js";
import { outputsIn } from "./frontend-decisions.js";
import { chosenReplyIds } from "../replies/reply-identity.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */

/** @typedef {import("../../conversation/posted-messages-plan.js").Plan<BranchRewrite>} Plan */

/**
 * Plans how the request changes the thread. `ChatRequest` describes the fields of the request.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 */
export async function planFor({ _nodes: nodes }, request, thread) {
  const { messages, shown = messages, loadedHistory, edit, endIn, oldChat, isNoResultError } = request;
  const last = messages.at(-1);
  /** @type {import("../../conversation/posted-messages-plan.js").List} */
  const list = {
    // If the list ends with a reply, the user sends no new message.
    sending: last.role === "assistant" ? [] : [last],
    earlier: messages.slice(0, -1),
    oldChat,
    endIn: (logged) => endIn?.(logged),
    // The last message can already wait in the thread's queue. It is "resent" if only the id for its reply differs.
    compare(queued) {
      if (JSON.stringify(queued.content) !== JSON.stringify(fromUserMessage(last).content)) return "edited";
      return sdkFieldsOf(queued).answerId === chosenReplyIds.get(last) ? "same" : "resent";
    },
    // If a request ends with a reply, reply-continuation-input.js reads the outputs for the last model call itself.
    resultsFor: ({ logged }) =>
      postedOutputs(shown, logged).filter(({ result, isLate }) =>
        isLate ? !isNoResultError?.(result) : last.role !== "assistant",
      ),
  };
  return readPlan(
    nodes,
    list,
    {
      // Only `endIn` can tell that the log has turns after the end of the frontend's list.
      removesTurns: endIn ? "always" : "never",
      resultsForCalls: "open",
      dismissesInterrupts: true, // a user message cancels all open interrupts
    },
    {
      thread,
      // A frontend that has loaded only the last turns is compared with those.
      newest: await (loadedHistory?.read(thread) ?? readBranch(nodes, thread)),
      convert: (branch) => new BranchRewrite(nodes, thread, branch),
      edit: (rewrite) => edit(rewrite.logged, thread, rewrite),
    },
  );
}

/**
 * Returns the outputs that the frontend has for the open calls of the log.
 * @param {any[]} shown
 * @param {any[]} logged
 */
function postedOutputs(shown, logged) {
  const newestIds = lastStepOf(logged.at(-1)?.parts ?? []).map(({ toolCallId }) => toolCallId);
  return logged.flatMap((caller) =>
    outputsIn(shown, caller).map((result) => ({ caller, result, isLate: !newestIds.includes(result.toolCallId) })),
  );
}

/** @type {(log: Client, request: ChatRequest) => Promise<Thread>} */
export const threadOf = (log, { chatId }) => readThread(log._nodes, log._tenant.inCluster(chatId));

// Rejects approvals from a stale tab. A tab can still show an approval request after the conversation has gone on. Its
// message does not name the interrupted run, so the calls themselves are compared.
import { readThread } from "../../cluster/thread-and-branch-reads.js";
import { verdictOf } from "../../conversation/verdicts.js";
import { RunlogError } from "../../errors.js";
import { canonicalJson } from "../../json.js";
import { sameCall } from "./frontend-decisions.js";
/** @import { Branch, Client } from "../../types.js" */

/**
 * Throws if a frontend approves an open interrupt that is now about another call than the frontend shows.
 * @param {{ id: string, parts: any[] }} replyMessage of the frontend
 * @param {any[]} logged the UI messages of the branch
 * @param {Branch} branch
 */
export function checkShownCalls(replyMessage, logged, { interrupts }) {
  const last = logged.at(-1);
  for (const shown of approvedCalls(replyMessage)) {
    const entry = interrupts.find(({ interruptId }) => interruptId === shown.approval.id);
    // An interrupt that is not open cannot be resumed, so no call can run because of it.
    if (entry?.status !== "pending") continue;
    if (last?.id !== replyMessage.id) throw outdated("the conversation has gone on without it");
    // `sameCall` finds the part with the interrupt's `toolCallId`.
    const call = entry.interrupt.toolCallId && sameCall(last.parts, entry.interrupt);
    if (call && !isShownAs(call, shown)) throw outdated("another call has replaced it");
  }
}

/**
 * Checks a request whose decisions have started no run. That is fine if its calls were approved already, for example in
 * another tab. It throws if the interrupt of an approved call has expired, was denied, or has no decision.
 * @param {Client} log
 * @param {string} chatId
 * @param {{ parts: any[] }} replyMessage of the frontend
 */
export async function checkAlreadyApproved(log, chatId, replyMessage) {
  const ids = approvedCalls(replyMessage).map(({ approval }) => approval.id);
  if (ids.length === 0) return;
  const { interrupts } = await readThread(log._nodes, log._tenant.inCluster(chatId));
  for (const { status, response } of interrupts.filter(({ interruptId }) => ids.includes(interruptId))) {
    if (status === "expired") throw outdated("its interrupt has expired");
    if (status !== "resolved") throw outdated("the conversation has gone on without it");
    if (verdictOf({ payload: response }) === "denied") throw outdated("it was already denied");
  }
}

/** @param {{ parts: any[] }} reply */
const approvedCalls = ({ parts }) =>
  parts.filter(({ state, approval }) => state === "approval-responded" && approval?.approved === true);

/**
 * Reports whether two parts have the same tool and input. A tool's schema can transform the model's arguments. `input`
 * then has them after that change, and `inputSchemaInput` before it. A frontend can show either, so either may match.
 * @param {any} call of the log
 * @param {any} shown
 */
function isShownAs(call, shown) {
  const inputsOf = (/** @type {any} */ { input = {}, approval }) =>
    [input, approval?.inputSchemaInput].flatMap((one) => (one === undefined ? [] : canonicalJson(one)));
  const toolOf = (/** @type {any} */ { type, toolName }) => toolName ?? type.slice("tool-".length);
  return toolOf(call) === toolOf(shown) && inputsOf(shown).some((input) => inputsOf(call).includes(input));
}

/** @param {string} cause */
const outdated = (cause) =>
  new RunlogError("interrupt_outdated", `The approved call cannot run, because ${cause}. Reload the chat.`);

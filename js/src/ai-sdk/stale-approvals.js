// A tab can still show a request for approval after the conversation has gone on. Its message does not name the run
// that asked.
import { readThread } from "../cluster/history.js";
import { denies } from "../conversation/interrupt-options.js";
import { RunlogError } from "../errors.js";
import { canonicalJson } from "../json.js";
import { sameCall } from "./ui-messages.js";
/** @import { Branch, Client } from "../types.js" */

/**
 * Throws if a page approves an open interrupt that is now about another call than the page shows.
 * @param {{ id: string, parts: any[] }} answer of the page
 * @param {any[]} logged the UI messages of the branch
 * @param {Branch} branch
 */
export function checkShownCalls(answer, logged, { interrupts }) {
  const last = logged.at(-1);
  for (const shown of approvedCalls(answer)) {
    const asked = interrupts.find(({ interruptId }) => interruptId === shown.approval.id);
    if (asked?.status !== "pending") continue;
    if (last?.id !== answer.id) throw outdated("the conversation has gone on without it");
    const call = asked.interrupt.toolCallId && sameCall(last.parts, asked.interrupt);
    if (call && !isShownAs(call, shown)) throw outdated("another call has replaced it");
  }
}

/**
 * checkAlreadyApproved is for a request that has started no run. It throws unless another client has given the same
 * approvals.
 * @param {Client} log
 * @param {string} chatId
 * @param {{ parts: any[] }} answer of the page
 */
export async function checkAlreadyApproved(log, chatId, answer) {
  const ids = approvedCalls(answer).map(({ approval }) => approval.id);
  if (ids.length === 0) return;
  const { interrupts } = await readThread(log._nodes, log._tenant.inCluster(chatId));
  for (const { status, response } of interrupts.filter(({ interruptId }) => ids.includes(interruptId))) {
    if (status === "expired") throw outdated("its interrupt has expired");
    if (status !== "resolved") throw outdated("the conversation has gone on without it");
    if (denies(response)) throw outdated("it was already denied");
  }
}

/** @param {{ parts: any[] }} answer */
const approvedCalls = ({ parts }) =>
  parts.filter(({ state, approval }) => state === "approval-responded" && approval?.approved === true);

/**
 * Compares the tools and inputs of two parts. A page has the input from before or after the tool's schema.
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

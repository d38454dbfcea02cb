// An approved call runs in the run with the answer. If that run does not finish, the cluster opens the interrupt again.
import { interruptedResult, resultEvent } from "../steps/events.js";

/**
 * closeCutOff keeps `chat` from running the tools again that an earlier run may have run. It stores a result for each such
 * call that has none. It returns the messages with these results, and the ids of the interrupts that no longer need an answer.
 * @param {import("../steps/scope.js").Scope} scope
 * @param {import("../../index.js").History} history
 */
export async function closeCutOff(scope, { messages, interrupts }) {
  const asked = interrupts.filter(({ runId }) => runId === interrupts.at(-1)?.runId); // older calls can have the same ids
  const isOfPage = (/** @type {any} */ { interrupt }) => interrupt.metadata?.kind === "client_tool";
  const callOf = (/** @type {any} */ { interrupt }) => interrupt.toolCallId;
  const cutOff = new Set(asked.filter((one) => one.cutOff && !isOfPage(one)).map(callOf));
  const at = messages.findLastIndex(({ toolCalls = [] }) => toolCalls.some((/** @type {any} */ { id }) => cutOff.has(id)));
  if (at < 0) return { messages, settled: [] };

  // The other tools of that turn have waited for the approval, too.
  const ofPage = new Set(asked.filter(isOfPage).map(callOf));
  /** @type {string[]} */
  const calls = messages[at].toolCalls.flatMap((/** @type {any} */ { id, metadata }) => (ofPage.has(id) || metadata?.providerExecuted ? [] : [id]));
  const answered = new Set(messages.slice(at).map(({ toolCallId }) => toolCallId));
  const results = [];
  for (const toolCallId of calls.filter((id) => !answered.has(id))) {
    const { type, messageId, ...result } = resultEvent(toolCallId, interruptedResult, { interrupted: true });
    await scope.step(`interrupted:${toolCallId}`, (attempt) => attempt.emit({ type, messageId, ...result }));
    results.push({ id: messageId, ...result });
  }
  return {
    messages: [...messages.slice(0, at + 1), ...results, ...messages.slice(at + 1)],
    settled: asked.filter((one) => calls.includes(callOf(one))).map(({ interruptId }) => interruptId),
  };
}

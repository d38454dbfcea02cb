// An app's old messages can end with an approval that no run has asked for. A page could have made up such a call, so
// it does not run. It leaves the conversation, and the model can make it again.
import { earlierChunks } from "./ui-chunks.js";
import { answeredAs, sameCall } from "./ui-messages.js";

/**
 * Returns the conversation without these calls, and the chunks that remove them from the page.
 * It returns nothing if there are none.
 * @param {any[]} messages that end with the answer
 * @param {any} answer as the page has it
 * @param {import("../types.js").Thread} thread
 */
export function withoutOldApprovals(messages, answer, { interrupts }) {
  const last = messages.at(-1);
  const question = messages.at(-2);
  if (last?.id !== answer.id || !question) return undefined;
  const wasAsked = (/** @type {any} */ { approval }) =>
    interrupts.some(({ interruptId }) => interruptId === approval?.id);
  const isOld = (/** @type {any} */ part) => {
    // An import denies open calls.
    const own = ["approval-responded", "output-denied"].includes(part.state) && sameCall(answer.parts, part);
    return own?.state === "approval-responded" && own.approval?.approved === true && !wasAsked(own) && !wasAsked(part);
  };
  const start = last.parts.findLastIndex((/** @type {any} */ { type }) => type === "step-start") + 1;
  const others = last.parts.slice(start).filter((/** @type {any} */ part) => !isOld(part));
  if (start + others.length === last.parts.length) return undefined;
  // A prompt must not end with the model's text.
  const kept = others.some((/** @type {any} */ { toolCallId }) => toolCallId) ? others : [];
  const parts = [...last.parts.slice(0, start), ...kept];
  const end = parts.some(({ type }) => type !== "step-start")
    ? [question, { ...last, parts }]
    : [answeredAs(question, last.id)];
  return {
    messages: [...messages.slice(0, -2), ...end],
    parts,
    first: [{ type: "reset-step" }, ...earlierChunks(kept)],
  };
}

// The imported messages of an app can end with an approval that no run has requested. A frontend could have made up
// such a call, so it does not run. It is removed from the conversation, and the model can make it again.
import { earlierChunks } from "./ui-chunks.js";
import { withReplyId, sameCall } from "./ui-messages.js";

/**
 * Returns the conversation without these calls, and the chunks that remove them from the frontend.
 * It returns nothing if there are none.
 * @param {any[]} messages that end with the reply
 * @param {any} replyMessage as the frontend has it
 * @param {import("../types.js").Thread} thread
 */
export function withoutOldApprovals(messages, replyMessage, { interrupts }) {
  const last = messages.at(-1);
  const userMessage = messages.at(-2);
  if (last?.id !== replyMessage.id || !userMessage) return undefined;
  const hasInterrupt = (/** @type {any} */ { approval }) =>
    interrupts.some(({ interruptId }) => interruptId === approval?.id);
  const isOld = (/** @type {any} */ part) => {
    // An import denies open calls, so the state of such a call can also be `output-denied`.
    const frontendPart =
      ["approval-responded", "output-denied"].includes(part.state) && sameCall(replyMessage.parts, part);
    return (
      frontendPart?.state === "approval-responded" &&
      frontendPart.approval?.approved === true &&
      !hasInterrupt(frontendPart) &&
      !hasInterrupt(part)
    );
  };
  const start = last.parts.findLastIndex((/** @type {any} */ { type }) => type === "step-start") + 1;
  const others = last.parts.slice(start).filter((/** @type {any} */ part) => !isOld(part));
  if (start + others.length === last.parts.length) return undefined;
  // A prompt must not end with the model's text.
  const kept = others.some((/** @type {any} */ { toolCallId }) => toolCallId) ? others : [];
  const parts = [...last.parts.slice(0, start), ...kept];
  const end = parts.some(({ type }) => type !== "step-start")
    ? [userMessage, { ...last, parts }]
    : [withReplyId(userMessage, last.id)];
  return {
    messages: [...messages.slice(0, -2), ...end],
    parts,
    first: [{ type: "reset-step" }, ...earlierChunks(kept)],
  };
}

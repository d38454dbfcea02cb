// When an app moves an existing chat to runlog, the imported messages can end with an approval request that no run has
// raised. The log has no interrupt for it, so a frontend could have forged the tool call. If the user approves such a
// call, it does not run. It is removed from the conversation, and the model can make it again.
import { sameCall } from "./frontend-decisions.js";
import { earlierChunks } from "../replies/parts-to-chunks.js";
import { withReplyId } from "../replies/reply-identity.js";
import { startOfLastStep } from "../messages/ui-message-parts.js";

/**
 * Removes the approved calls without an interrupt from the last reply. It returns the new conversation, the reply's
 * remaining `parts`, and the chunks that make the same change in the frontend. If there are no such calls, it returns
 * undefined.
 *
 * For example, if the last model call has a text and the calls c1 and c2, and only c1 is such a call, the text and c2
 * stay. If it has only the text and c1, both are removed.
 * @param {any[]} messages that end with the reply
 * @param {any} replyMessage as the frontend has it
 * @param {import("../../types.js").Thread} thread
 */
export function withoutImportedApprovals(messages, replyMessage, { interrupts }) {
  const last = messages.at(-1);
  const userMessage = messages.at(-2);
  if (last?.id !== replyMessage.id || !userMessage) return undefined;
  const hasInterrupt = (/** @type {any} */ { approval }) =>
    interrupts.some(({ interruptId }) => interruptId === approval?.id);
  const isApprovedWithoutInterrupt = (/** @type {any} */ part) => {
    // An import denies open calls, so the state of `part` can also be `output-denied`.
    const frontendPart =
      ["approval-responded", "output-denied"].includes(part.state) && sameCall(replyMessage.parts, part);
    return (
      frontendPart?.state === "approval-responded" &&
      frontendPart.approval?.approved === true &&
      !hasInterrupt(frontendPart) &&
      !hasInterrupt(part)
    );
  };

  // Only the last model call of the reply can have open approvals. Its parts follow the last `step-start`.
  const start = startOfLastStep(last.parts);
  const others = last.parts.slice(start).filter((/** @type {any} */ part) => !isApprovedWithoutInterrupt(part));
  if (start + others.length === last.parts.length) return undefined;
  // A prompt must not end with the model's text. So if no tool call remains, the whole last model call is removed.
  const kept = others.some((/** @type {any} */ { toolCallId }) => toolCallId) ? others : [];
  const parts = [...last.parts.slice(0, start), ...kept];
  // If the reply is now empty, it is dropped, and the user message stores its id for the new reply.
  const lastTurn = parts.some(({ type }) => type !== "step-start")
    ? [userMessage, { ...last, parts }]
    : [withReplyId(userMessage, last.id)];
  return {
    messages: [...messages.slice(0, -2), ...lastTurn],
    parts,
    // The frontend drops the parts of the last model call, and then gets those again that stay.
    correctionChunks: [{ type: "reset-step" }, ...earlierChunks(kept)],
  };
}

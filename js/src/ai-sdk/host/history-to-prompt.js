// If a program gives `invoke` no messages, the prompt is the history of the run. This file builds that prompt. The
// difficulty is tool calls without a result, because a user message normally closes such calls with an error.
//
// For example, the history is: user message u1, a reply whose calls c1 and c2 need approval, user message u2. This run
// has approved c1, and nobody has decided on c2. Then c1 must stay open, so that the SDK executes it, and c2 counts as
// denied, because the user has gone on. The prompt is: u1, the reply, the approval of c1 and the denial of c2, u2.
import { withoutOverruledDenials } from "../../conversation/overruled-denials.js";
import { openCallIds } from "../../conversation/tool-call-ids.js";
import { resultEvent } from "../../events.js";
import { withResults } from "../../records/steps-of-earlier-resumes.js";
import { endOfReply, isApprovedIn, runsElsewhere } from "./approved-calls-in-prompt.js";
import { toModelMessages } from "../messages/to-model-messages.js";
import { implicitlyDeniedCalls } from "../messages/to-ui-messages.js";
/** @import { ApprovedCall, ApprovedCalls } from "../../steps/approved-call-checks.js" */
/** @import { History } from "../../types.js" */
/** @import { Steering } from "./steering.js" */

/**
 * Returns the conversation for the prompt, and two lists of its calls without a result:
 *   - `deniedIds`: those that count as denied, like c2.
 *   - `openIds()`: those that stay open after this run, because it neither denies them nor has a decision on them.
 * @param {{ runId: string }} run
 * @param {History} history
 * @param {Steering} steering has the messages that an earlier `invoke` of this run has taken from the inbox
 */
export function conversationOf({ runId }, history, { taken }) {
  // A failed run can have stored a denial for a call that this run approves.
  const { messages, interrupts } = withoutOverruledDenials(history, runId);
  const conversation = { messages: [...messages, ...taken], interrupts };
  const deniedIds = implicitlyDeniedCalls(conversation);
  const decidedIds = interrupts.filter(({ byRunId }) => byRunId === runId).map(({ interrupt }) => interrupt.toolCallId);
  return { conversation, deniedIds, openIds: () => openCallIds(messages, [...deniedIds, ...decidedIds]) };
}

/**
 * Returns the model messages of a conversation in which this run has approved `calls`. To keep these open, it converts
 * two halves: up to the end of the last reply, and the rest.
 * @param {ApprovedCalls} tracker its `reject` fails the run, even if the agent catches the error
 * @param {ApprovedCall[]} calls
 * @param {History} conversation
 * @param {NonNullable<Parameters<typeof toModelMessages>[1]>} options
 */
export async function promptOf(tracker, calls, conversation, options) {
  if (calls.length === 0) return toModelMessages(conversation, options);
  const { messages, interrupts } = conversation;
  const end = endOfReply(messages);
  // The first half lacks u2, so it needs an explicit result that denies c2.
  const denials = implicitlyDeniedCalls(conversation).map((id) =>
    resultEvent(id, { status: "denied" }, { denied: true }),
  );
  const upToReply = withResults(messages.slice(0, end), denials);
  const prompt = await toModelMessages({ messages: upToReply, interrupts }, options);

  // A later turn can have closed an approved call already.
  const closedCall = calls.find((call) => !isApprovedIn(prompt, call));
  if (closedCall) throw tracker.reject(closedCall);

  // The halves are needed only so that the SDK executes a call. If the browser or the provider executes all of them, no
  // result will come before the later messages, so the conversation is converted as a whole.
  const executesNone = calls.every(({ name }) => runsElsewhere(options.tools?.[name]));
  if (executesNone) return toModelMessages(conversation, options);

  const laterMessages = await toModelMessages(messages.slice(end), options);
  return [...prompt, ...laterMessages];
}

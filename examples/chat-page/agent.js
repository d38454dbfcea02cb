// An agent that follows a script. Replace it with yours: any async iterable of AG-UI events.
import { setTimeout as sleep } from "node:timers/promises";

/**
 * Replies to the input of a run. Its ids and texts depend only on the run, so that another process can send the same
 * run again.
 */
export async function* agent({ runId, input, signal }) {
  const decisions = input.resume ?? [];
  const question = input.messages?.at(-1)?.content ?? "";
  for (const decision of decisions) {
    yield {
      type: "TOOL_CALL_RESULT",
      messageId: decision.interruptId + "-result",
      toolCallId: decision.interruptId,
      ...(approves(decision) ? { content: "ordered" } : { content: "refused", metadata: { denied: true } }),
    };
  }
  // A message comes together with the cancel of the open requests, and gets the reply.
  if (decisions.length > 0 && !question) {
    yield* say(runId, decisions.some(approves) ? "The pizza is on its way." : "Then no pizza.", signal);
  } else if (/pizza/i.test(question)) {
    yield* say(runId, "I can order one.", signal);
    const toolCallId = runId + "-order";
    yield { type: "TOOL_CALL_START", toolCallId, toolCallName: "order" };
    yield { type: "TOOL_CALL_ARGS", toolCallId, delta: '{"dish":"pizza"}' };
    yield { type: "TOOL_CALL_END", toolCallId };
    const approval = {
      id: toolCallId,
      toolCallId,
      reason: "approval",
      message: "Order a pizza for 12 €?",
      metadata: { "runlog.expects": "approval" },
    };
    yield { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts: [approval] } };
  } else {
    const length = Number(/\d+/.exec(question)?.[0] ?? 40);
    const numbers = Array.from({ length }, (_, i) => i).join(" ");
    yield* say(runId, `You said “${question}”. I count: ${numbers}. Ask me for a pizza.`, signal);
  }
}

const approves = ({ status, payload }) => status === "resolved" && payload?.approved === true;

async function* say(runId, text, signal) {
  const messageId = runId + "-answer";
  yield { type: "TEXT_MESSAGE_START", messageId };
  for (const delta of text.match(/\S+\s*/g)) {
    await sleep(50, undefined, { signal });
    yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta };
  }
  yield { type: "TEXT_MESSAGE_END", messageId };
}

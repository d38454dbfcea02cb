// An entry is an interrupt with what a person needs to decide on it. This file builds entries, and describes one: its
// key, its text, and where it comes from.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { ago } from "../text/format.js";
import { agentLink } from "../wait-status.js";
import { reviewedCalls } from "./langchain-review-parser.js";

/** @import { Interrupt, InterruptEntry, Message } from "../types.d.ts" */

/**
 * Adds the thread id and the tool call to the interrupts of a thread. GET /v1/interrupts already includes both.
 * @param {Interrupt[]} interrupts
 * @param {string} threadId
 * @param {Message[]} messages
 * @returns {InterruptEntry[]}
 */
export const interruptEntries = (interrupts, threadId, messages) =>
  interrupts.map((entry) => ({
    toolCall: messages.flatMap((m) => m.toolCalls ?? []).findLast((c) => c.id === entry.interrupt.toolCallId)?.function,
    ...entry,
    threadId,
  }));

/**
 * A key that identifies an interrupt across all runs.
 * @param {Interrupt} entry
 */
export const keyOf = ({ runId, interruptId }) => JSON.stringify([runId, interruptId]);

/**
 * A key that also changes when the interrupt reopens. A person's choice counts only for what the person has seen.
 * @param {Interrupt} entry
 */
export const revisionKeyOf = ({ runId, interruptId, earlierDecisions = [] }) =>
  JSON.stringify([runId, interruptId, earlierDecisions.length]);

/**
 * The text of an interrupt. The message of a LangChain interrupt is JSON with tool calls, so its text names those. So does
 * that of an approval without a message.
 * @param {Interrupt & Pick<InterruptEntry, "toolCall">} entry
 */
export function interruptText(entry) {
  const { interrupt, interruptId } = entry;
  const names = reviewedCalls(entry).map(({ name }) => name);
  if (names.length > 0)
    return names.length > 1 ? `Run all ${names.length} calls: ${names.join(", ")}?` : `Run ${names[0]}?`;
  if (!interrupt.message && entry.toolCall?.name && /approval|^tool_call$/.test(String(interrupt.reason)))
    return `Run ${entry.toolCall.name}?`;
  return String(interrupt.message ?? interrupt.reason ?? interruptId);
}

/**
 * Where an interrupt comes from. Only entries from the list of all interrupts show this. They alone have `askedAt`.
 * @param {InterruptEntry} entry
 */
export function origin({ threadId, runId, agent, askedAt }) {
  if (askedAt === undefined) return nothing;
  return html`<header>
  <a class="id" href="/ui/threads/${encodeURIComponent(threadId)}" aria-label="Thread ${threadId}">${threadId}</a>
  <a class="thread" href="/ui/runs/${encodeURIComponent(runId)}">run ${runId}</a>${agentLink({ agent })}<span
    class="space"></span>${ago(askedAt)}</header>`;
}

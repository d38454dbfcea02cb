// Draws a transcript: the messages of a run or a thread, with their tool calls.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { isSummary } from "../thread-branch.js";
import { stoppedNote } from "../stopped-turns.js";
import { clock, count, exactClock } from "../text/format.js";
import { toolCall } from "./tool-call.js";
import { contentText } from "../text/message-content.js";
import { earlierCall, resultLink } from "./calls-across-runs.js";
import { TranscriptNotes } from "./transcript-notes.js";
import { messageBody } from "./message-body.js";

/** @import { Call, CallStatus, Drawn, Message, MessageTiming, Run } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */

/**
 * @typedef {object} TranscriptProps
 * @property {Message[]} messages
 * @property {number} omitted how many older messages there are
 * @property {Call[]} tools
 * @property {Call[]} [shownCalls] only for a run: its calls and those that it continues, with what other runs have done
 * @property {Map<string, CallStatus>} statuses of the calls, by id
 * @property {Run} run
 * @property {number} now the time of the shown moment
 * @property {Outline} [outline] when each message was written, and by which host. A thread has none
 * @property {string} [find] shows only messages with this text
 * @property {(m: Message) => Drawn} [above] draws what a thread shows above a message, such as a failed turn
 * @property {Map<string, string>} [runIds] only for a thread: the id of each message's run, by the message's id
 * @property {() => void} more loads older messages
 */

/** @param {TranscriptProps} props */
export function transcript(props) {
  const { messages, omitted, tools, statuses, run, now, outline, find = "", above, runIds, more } = props;
  const results = new Map(messages.filter((m) => m.role === "tool").map((m) => [m.toolCallId, m]));
  const callsById = new Map(tools.map((t) => [t.toolCallId, t]));
  const earlierCalls = props.shownCalls?.filter((call) => call.runId);
  const standalone = withoutResults(messages, omitted);
  const wanted = find.toLowerCase();
  const visibleMessages = wanted ? standalone.filter((m) => searchableText(m, results).includes(wanted)) : standalone;
  const notes = outline && !wanted ? new TranscriptNotes(outline, run.tail, omitted > 0) : undefined;

  /** @param {Message} m */
  const drawMessage = (m) => {
    const { startedOffset, marks } = timingOf(m, outline?.message(m.id, run.tail), callsById, run.tail, now);
    const toolCalls = m.toolCalls?.map((c) => {
      const call = toolCall(c, callsById.get(c.id), results.get(c.id), run, now, statuses.get(c.id));
      return html`${call}${resultLink(
        props.shownCalls?.findLast((shown) => shown.toolCallId === c.id),
        run.runId,
      )}`;
    });
    return html`${notes?.before(startedOffset)}${above?.(m)}<article class="message" data-message-id=${m.id} data-role=${m.role}>
      <header><span class="who">${who(m, earlierCalls)}</span>${marks}${linkToRun(m, runIds?.get(m.id))}</header>
      ${messageBody(m)}
      ${toolCalls}</article>`;
  };
  // `notes.before` gives out each note only once, so the messages must be drawn now, from the oldest to the newest.
  const drawnMessages = visibleMessages.map((m) => ({ id: m.id, drawn: drawMessage(m) }));
  const emptyText = wanted ? "No message or tool call contains this." : "Nothing was said yet.";
  const messageList = repeat(
    drawnMessages,
    ({ id }) => id,
    ({ drawn }) => drawn,
  );
  const earlierButton =
    omitted > 0 ? html`<button class="earlier" @click=${more}>${count(omitted, "earlier message")}</button>` : nothing;
  return html`
    ${earlierButton}
    ${messageList}
    ${notes?.before(Infinity)}
    ${run.status === "cancelled" && visibleMessages.length > 0 ? stoppedNote(run) : nothing}
    ${visibleMessages.length > 0 ? nothing : html`<p class="empty">${emptyText}</p>`}`;
}

/**
 * Leaves out the results of tools, because each is shown inside its call. A result without a call stays as a message of
 * its own, but only if no older messages are omitted. Otherwise its call is probably among those.
 * @param {Message[]} messages
 * @param {number} omitted how many older messages are not loaded
 */
function withoutResults(messages, omitted) {
  const called = new Set(messages.flatMap((m) => m.toolCalls?.map((c) => c.id) ?? []));
  return messages.filter((m) => m.role !== "tool" || (!called.has(m.toolCallId ?? "") && omitted === 0));
}

/**
 * Returns where a message began, and the marks in its header that say when it was written. A message that the outline
 * does not have gets the time of its first tool call.
 * @param {Message} m
 * @param {MessageTiming | undefined} written what the outline knows about the message
 * @param {Map<string, Call>} callsById
 * @param {number} tail the number of events at the shown moment
 * @param {number} now
 */
function timingOf(m, written, callsById, tail, now) {
  const firstCall = callsById.get(m.toolCalls?.[0]?.id ?? "");
  const lastOffset = written?.lastOffset ?? firstCall?.startedOffset;
  const time = written ? Math.min(written.lastAt, now) : firstCall?.startedAt;
  // The user looks at the past, and an event after the shown moment removes this message from the transcript.
  const withdrawnMark =
    written?.withdrawn && written.lastOffset >= tail ? html`<span class="later">withdrawn later</span>` : nothing;
  const timeLink =
    lastOffset === undefined || time === undefined
      ? nothing
      : html`<a class="time" href="?at=${Math.min(tail, lastOffset + 1)}"
        title="Show the run at this moment: ${exactClock(time)}">${clock(time)}</a>`;
  return {
    startedOffset: written?.startedOffset ?? firstCall?.startedOffset,
    marks: html`${withdrawnMark}${timeLink}`,
  };
}

/**
 * @param {Message} m
 * @param {Call[]} earlierCalls
 */
function who(m, earlierCalls = []) {
  const call = m.toolCallId && earlierCall(earlierCalls, m.toolCallId);
  if (call) return `result of ${call.name}`;
  if (isSummary(m)) return "summary for the model";
  const author = m.name ?? m.role;
  return m.subagentRunId ? `${author} in subagent ${m.subagentRunId}` : author;
}

/**
 * @param {Message} m
 * @param {string | undefined} runId
 */
const linkToRun = (m, runId) =>
  !runId
    ? nothing
    : html`<a class="time" href="/ui/runs/${encodeURIComponent(runId)}" title=${runId}
      aria-label="The run of this message from ${m.role}">run</a>`;

/**
 * Everything in a message that a user can search.
 * @param {Message} m
 * @param {Map<string | undefined, Message>} results
 */
const searchableText = (m, results) =>
  [
    m.role,
    contentText(m.content),
    ...(m.toolCalls ?? []).flatMap((c) => [
      c.function.name,
      c.function.arguments,
      contentText(results.get(c.id)?.content),
    ]),
  ]
    .join("\n")
    .toLowerCase();

// Draws a transcript: the messages with their tool calls. A line between them marks where the run waited, where another
// host took over, or where a reply was withdrawn.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { isSummary } from "../thread-branch.js";
import { markdown, output, plain } from "../text/markup.js";
import { clock, count, duration, epochColour, exactClock } from "../text/format.js";
import { awaited } from "../wait-status.js";
import { contentText, toolCall } from "./tool-call.js";

/** @import { Call, CallStatus, Drawn, Epoch, Message, Run, MessageTiming } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */

/**
 * @typedef {object} TranscriptProps
 * @property {Message[]} messages
 * @property {number} omitted how many older messages there are
 * @property {Call[]} tools
 * @property {Map<string, CallStatus | undefined>} statuses of the calls, as far as the interrupts and the other runs
 *   tell them
 * @property {Run} run
 * @property {number} now the time of the shown moment
 * @property {Outline} [outline] absent for a thread
 * @property {string} [find] shows only messages with this text
 * @property {(m: Message) => Drawn} [above] the lines of a thread before a message
 * @property {Map<string, string>} [runIds] of a thread, by message
 * @property {() => void} more loads older messages
 */

/** @param {TranscriptProps} shown */
export function transcript({ messages, omitted, tools, statuses, run, now, outline, find = "", above, runIds, more }) {
  const results = new Map(messages.filter((m) => m.role === "tool").map((m) => [m.toolCallId, m]));
  const called = new Set(messages.flatMap((m) => m.toolCalls?.map((c) => c.id) ?? []));
  const known = new Map(tools.map((t) => [t.toolCallId, t]));
  // A result is shown inside its call. If the call is among the older messages, so is its result.
  const standalone = messages.filter((m) => m.role !== "tool" || (!called.has(m.toolCallId ?? "") && omitted === 0));
  const wanted = find.toLowerCase();
  const visibleMessages = wanted ? standalone.filter((m) => searchableText(m, results).includes(wanted)) : standalone;
  const notes = outline && !wanted ? new Notes(outline, run.tail, omitted > 0) : undefined;

  /** @param {Message} m */
  const message = (m) => {
    const written = outline?.message(m.id, run.tail);
    const first = known.get(m.toolCalls?.[0]?.id ?? "");
    const from = written?.startedOffset ?? first?.startedOffset;
    const to = written?.lastOffset ?? first?.startedOffset;
    const time = written ? Math.min(written.lastAt, now) : first?.startedAt;
    const withdrawnMark =
      written?.withdrawn && written.lastOffset >= run.tail ? html`<span class="later">withdrawn later</span>` : nothing;
    const timeLink =
      to === undefined || time === undefined
        ? nothing
        : html`<a class="time" href="?at=${Math.min(run.tail, to + 1)}"
          title="Show the run at this moment: ${exactClock(time)}">${clock(time)}</a>`;
    const toolCalls = m.toolCalls?.map((c) =>
      toolCall(c, known.get(c.id), results.get(c.id), run, now, statuses.get(c.id)),
    );
    return html`${notes?.before(from)}${above?.(m)}<article class="message" data-message-id=${m.id} data-role=${m.role}>
      <header><span class="who">${who(m)}</span>${withdrawnMark}${timeLink}${linkToRun(m, runIds?.get(m.id))}</header>
      ${picture(m) ?? body(m)}
      ${toolCalls}</article>`;
  };
  // In this order, for the notes between them.
  const drawn = visibleMessages.map((m) => ({ id: m.id, drawn: message(m) }));
  const emptyText = wanted ? "No message or tool call contains this." : "Nothing was said yet.";
  const messageList = repeat(
    drawn,
    ({ id }) => id,
    ({ drawn }) => drawn,
  );
  return html`
    ${
      omitted > 0
        ? html`<button class="earlier"
      @click=${more}>${count(omitted, "earlier message")}</button>`
        : nothing
    }
    ${messageList}
    ${notes?.before(Infinity)}
    ${visibleMessages.length > 0 ? nothing : html`<p class="empty">${emptyText}</p>`}`;
}

/** @param {Message} m */
function who(m) {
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
 * A picture that a model has made. Only its own bytes are shown, so an agent cannot make the browser send a request.
 * @param {Message} m
 */
function picture({ activityType, content }) {
  const url = activityType === "file" && Object(content).url;
  return typeof url === "string" && /^data:image\/(png|jpeg|gif|webp|avif);base64,/.test(url)
    ? html`<img class="picture" src=${url} alt="A picture that the model has made">`
    : undefined;
}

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

/** @typedef {{before: Epoch, after: Epoch}} Wake an epoch that ended with a wait, and the next one */
/** @typedef {{at: number, wake?: Wake, draw?: () => Drawn}} Note it has either wake or draw */

/** The lines between the messages: where a later epoch began to write, and where a withdrawn message was. */
class Notes {
  /**
   * @param {Outline} outline
   * @param {number} offset the shown moment
   * @param {boolean} hasOlderMessages there are older messages
   */
  constructor(outline, offset, hasOlderMessages) {
    /** @type {Note[]} */
    const starts = outline.epochs
      .slice(1)
      .map((e, i) => {
        const before = outline.epochs[i];
        return before.waitsFor
          ? { at: e.startedOffset, wake: { before, after: e } }
          : { at: e.startedOffset, draw: () => takeover(e, outline) };
      })
      .filter(({ at }, i) => at < offset && outline.epochs[i].epoch > 0); // the first host takes nothing over
    const withdrawals = outline.messages
      .filter((m) => m.withdrawn && m.lastOffset < offset)
      .map((m) => ({ at: m.startedOffset, draw: () => withdrawal(m) }));
    /** @type {Note[]} */
    this.left = [...starts, ...withdrawals].sort((a, b) => a.at - b.at);
    this.begun = hasOlderMessages;
  }

  /**
   * Draws and removes the notes that belong before the message at an offset.
   * @param {number | undefined} offset
   */
  before(offset) {
    if (offset === undefined) return nothing;
    const here = this.left.filter((note) => note.at <= offset);
    this.left = this.left.slice(here.length);
    const skip = this.begun; // they are among the older messages
    this.begun = false;
    if (skip) return nothing;
    /** @type {Wake[]} A run can wake for each of its children. Such wakes share one line. */
    let wakes = [];
    return here.map(({ wake, draw }, i) => {
      if (!wake) return draw?.();
      wakes.push(wake);
      if (here[i + 1]?.wake?.before.waitsFor === wake.before.waitsFor) return nothing;
      const line = waited(wakes);
      wakes = [];
      return line;
    });
  }
}

/** @param {Wake[]} wakes after waits for the same thing */
function waited(wakes) {
  const { before, after } = wakes[wakes.length - 1];
  const ms = wakes.reduce((sum, w) => sum + w.after.startedAt - (w.before.waitAt ?? 0), 0);
  const reason = before.waitsFor ?? "";
  return html`<p class="waited" role="note" data-wait=${reason}>
    ${reason === "time" ? `Slept for ${duration(ms)}` : `Waited ${duration(ms)} for ${awaited(reason)}`}
    <a href="?at=${(before.waitOffset ?? 0) + 1}">${clock(after.startedAt)}</a></p>`;
}

/**
 * @param {Epoch} epoch
 * @param {Outline} outline
 */
function takeover(epoch, outline) {
  const silence = outline.silenceBefore(epoch);
  const afterSilence = silence > 1000 ? ` after ${duration(silence)} of silence` : "";
  return html`<p class="takeover" role="note" data-takeover-epoch=${epoch.epoch}
    data-colour=${epochColour(epoch.epoch)}>
    <b>${epoch.holder ?? "Another host"}</b> took over at epoch ${epoch.epoch}${afterSilence}
    <a href="?at=${epoch.startedOffset}">${clock(epoch.startedAt)}</a></p>`;
}

/**
 * The link leads to the last moment at which the message was there.
 * @param {MessageTiming} m
 */
function withdrawal(m) {
  return html`<p class="withdrawn" role="note" data-withdrawn-id=${m.messageId}>
    ${m.role === "reasoning" ? "Reasoning" : "A reply"} was withdrawn at ${clock(m.lastAt)} <a
      href="?at=${m.lastOffset}">Show it</a></p>`;
}

/**
 * A cache of formatted message texts. A text is formatted again only if it has changed.
 * @type {Map<string, {text: string, drawn: Drawn}>}
 */
const formatted = new Map();

/** @param {Message} m */
function body(m) {
  const text = m.error ?? contentText(isSummary(m) ? Object(m.content).text : m.content);
  if (!text) return nothing;
  let known = formatted.get(m.role + m.id);
  if (known?.text !== text) {
    if (formatted.size > 5000) formatted.clear();
    known = { text, drawn: format(m.role, text) };
    formatted.set(m.role + m.id, known);
  }
  return known?.drawn;
}

/**
 * @param {string} role
 * @param {string} text
 */
function format(role, text) {
  if (role === "assistant" || role === "reasoning") return markdown(text);
  if (role === "tool" || role === "activity") return output(text);
  return plain(text);
}

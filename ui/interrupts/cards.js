// The cards on which a person approves, denies or cancels an interrupt. A decision is sent as a new run of the thread,
// in the `resume` field of its input. If several people decide, the first decision counts.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { copyCurl, curl } from "../copy-button.js";
import { may } from "../api/permissions.js";
import { get, Problem, post, threadPath } from "../api/request.js";
import { isCut, output } from "../text/markup.js";
import { ago, count, roughly } from "../text/format.js";
import { agentLink } from "../wait-status.js";
import { reviewedCalls, visibleCalls } from "./langchain-review.js";

/** @import { Frame, Interrupt, Message, InterruptEntry } from "../types.d.ts" */

/**
 * A choice on a card. The payload is JSON text, so that large numbers keep their digits.
 * @typedef {{name: string, status: "resolved" | "cancelled", payload?: string}} Decision
 */

/** How long the new run waits for a host, in ms. Then the cluster ends it, and the interrupt is open again. */
const takeoverMs = 60_000;

/**
 * When an interrupt moves to the position of another one, clicks are ignored for this many ms. They may be meant for
 * the old interrupt.
 */
const clickGuardMs = 1000;

/**
 * Reports whether the keyboard caused a click. The focus moves with its button, so such a click cannot hit the wrong
 * one.
 * @param {MouseEvent} click
 */
const isByKey = (click) => click.detail === 0 && click.target === document.activeElement;

/** @satisfies {{[name: string]: Decision}} */
const decisions = {
  approve: { name: "Approve", status: "resolved", payload: '{"approved":true}' },
  deny: { name: "Deny", status: "resolved", payload: '{"approved":false}' },
  withdraw: { name: "Withdraw", status: "cancelled" },
};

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
 * The text of an interrupt.
 * @param {Interrupt} entry
 */
export function interruptText(entry) {
  const { interrupt, interruptId } = entry;
  const names = reviewedCalls(entry).map(({ name }) => name);
  if (names.length > 0)
    return names.length > 1 ? `Run all ${names.length} calls: ${names.join(", ")}?` : `Run ${names[0]}?`;
  return String(interrupt.message ?? interrupt.reason ?? interruptId);
}

/**
 * Says why one approval cannot cover the calls of an interrupt, if that is so.
 * @param {Interrupt} entry
 */
function approvalObstacle(entry) {
  const calls = reviewedCalls(entry);
  const barred = calls.find((call) => !call.allowsApproval);
  if (barred) return `${barred.name} allows no approval.`;
  return calls.some((call) => isCut(call.arguments))
    ? "A call is too long to show, so it cannot be approved here."
    : undefined;
}

/**
 * Says why one denial cannot cover the calls of an interrupt, if that is so.
 * @param {Interrupt} entry
 */
function denialObstacle(entry) {
  const barred = reviewedCalls(entry).find((call) => !call.allowsDenial);
  return barred && `${barred.name} allows no denial.`;
}

/** @param {import("./langchain-review.js").VisibleCall} call */
function callPreview({ name, arguments: args = "", description }) {
  return html`<div class="wanted"><span class="name">${name}</span>${output(args)}
  ${description ? html`<p class="below" dir="auto">${description}</p>` : nothing}</div>`;
}

/**
 * When an interrupt expires, in ms since 1970. NaN: never.
 * @param {Interrupt} asked
 */
const expiry = ({ interrupt }) => (typeof interrupt.expiresAt === "string" ? Date.parse(interrupt.expiresAt) : NaN);

/**
 * Says that an interrupt has expired, or when it will.
 * @param {Interrupt} entry
 */
function expiryLabel(entry) {
  if (entry.status === "expired") return html`<span class="pill">expired</span>`;
  const leftMs = expiry(entry) - Date.now();
  return leftMs > 0 ? html`<span>expires in ${roughly(leftMs)}</span>` : nothing;
}

/** @param {Interrupt} entry */
const needsWrite = (entry) => entry.interrupt.metadata?.["runlog.needs"] === "write";

/**
 * A key that identifies an interrupt across all runs.
 * @param {Interrupt} asked
 */
export const keyOf = ({ runId, interruptId }) => JSON.stringify([runId, interruptId]);

/**
 * The body of the request that resumes interrupts of one run.
 * @param {InterruptEntry} asked one of them
 * @param {[string, Decision][]} chosenById by the id of the interrupt
 */
function requestOf({ threadId, runId }, chosenById) {
  const metadata = JSON.stringify({ "runlog.askedBy": runId });
  const resume = chosenById.map(([id, { status, payload }]) => {
    const payloadField = payload === undefined ? "" : `,"payload":${payload}`;
    return `{"interruptId":${JSON.stringify(id)},"status":"${status}"${payloadField},"metadata":${metadata}}`;
  });
  return `{"threadId":${JSON.stringify(threadId)},"takeoverMs":${takeoverMs},"input":{"resume":[${resume}]}}`;
}

/** @param {unknown} error */
function errorText(error) {
  if (!(error instanceof Problem)) return "The node does not respond at the moment. Your decision may have arrived.";
  if (error.body?.interruptStatus === "replaced") {
    return error.body.toolCallId
      ? "A later turn has replaced this call, so it cannot be approved."
      : "A later turn has replaced this interrupt. Read it again.";
  }
  if (error.code === "interrupt_not_pending")
    return error.body?.interruptStatus === "expired"
      ? "This interrupt has expired."
      : "This interrupt was already decided.";
  return error.status === 403 ? "Your key or ticket may not decide on this interrupt." : error.message;
}

/**
 * Draws the cards, and collects the decisions. An agent expects the decisions on all interrupts of a run together, so
 * they are sent when the user has chosen the last one.
 */
export class InterruptCards {
  /** @type {Map<string, Decision>} decisions that are not sent yet */
  #chosen = new Map();
  #sending = false;
  /** The interrupts of the last drawing, and when the buttons work again. */
  #lastDrawing = { keys: /** @type {string[]} */ ([]), stillUntil: 0 };

  /**
   * @param {Frame} frame
   * @param {() => void} again loads the interrupts again
   * @param {(runId: string) => void} [onDecided] gets the new run. By default, its page is opened
   */
  constructor(frame, again, onDecided = (runId) => location.assign(`/ui/runs/${encodeURIComponent(runId)}`)) {
    this.frame = frame;
    this.again = again;
    this.onDecided = onDecided;
  }

  /** @param {InterruptEntry[]} entries that are pending or expired */
  draw(entries) {
    const keys = entries.map(keyOf);
    const moved = keys.some((key, i) => i < this.#lastDrawing.keys.length && key !== this.#lastDrawing.keys[i]);
    this.#lastDrawing = { keys, stillUntil: moved ? performance.now() + clickGuardMs : this.#lastDrawing.stillUntil };
    if (moved) setTimeout(this.frame.draw, clickGuardMs + 20);
    const runs = [...new Set(entries.map((item) => item.runId))].map((runId) =>
      entries.filter((item) => item.runId === runId),
    );
    return repeat(
      runs,
      (ofRun) => ofRun[0].runId,
      (ofRun) => this.#runSection(ofRun),
    );
  }

  /** @param {InterruptEntry[]} ofRun */
  #runSection(ofRun) {
    const pendingCount = this.#pending(ofRun).length;
    const togetherNote =
      pendingCount > 1
        ? html`<p
          class="dim together">These ${count(pendingCount, "decision")} are sent together when you have chosen the last one.</p>`
        : nothing;
    return html`<section class="questions" data-open=${String(pendingCount > 0)}>
      ${origin(ofRun[0])}${repeat(ofRun, keyOf, (entry) => this.#card(entry, ofRun))}
      ${togetherNote}</section>`;
  }

  /** Whether clicks are ignored now. The buttons are never `disabled`, because they would lose the focus. */
  get #ignoresClicks() {
    return performance.now() < this.#lastDrawing.stillUntil;
  }

  /**
   * The interrupts that need a choice.
   * @param {InterruptEntry[]} ofRun
   */
  #pending(ofRun) {
    return ofRun.filter((item) => item.status === "pending");
  }

  /**
   * @param {InterruptEntry} entry
   * @param {InterruptEntry[]} ofRun
   */
  #card(entry, ofRun) {
    const controls = may("create", { threadId: entry.threadId })
      ? this.#buttons(entry, ofRun)
      : html`<p class="dim">Your key or ticket may not decide on interrupts.</p>`;
    return html`<div class="question" role="group" data-interrupt-id=${entry.interruptId} data-status=${entry.status}
      aria-label="Interrupt">
      <p class="asked" dir="auto">${interruptText(entry)}</p>
      <p class="terms">${needsWrite(entry) ? html`<span class="pill">needs write</span>` : nothing}
        ${expiryLabel(entry)}</p>
      ${visibleCalls(entry).map(callPreview)}
      ${controls}</div>`;
  }

  /**
   * @param {InterruptEntry} entry
   * @param {InterruptEntry[]} ofRun
   */
  #buttons(entry, ofRun) {
    const chosen = this.#chosen.get(keyOf(entry));
    const several = this.#pending(ofRun).length > 1;
    const button = (/** @type {Decision} */ decision, name = decision.name) => {
      const onClick = (/** @type {MouseEvent} */ e) => {
        if (!this.#ignoresClicks || isByKey(e)) this.#choose(entry, decision, ofRun);
      };
      return html`<button type="button" class=${decision === decisions.approve && !several ? "primary" : ""}
        aria-disabled=${String(this.#sending || this.#ignoresClicks)}
          aria-pressed=${several ? String(chosen === decision) : nothing}
        @click=${onClick}>${name}</button>`;
    };
    const withdraw = button(decisions.withdraw, "Cancel the interrupt");
    if (entry.status === "expired") {
      const action = this.#pending(ofRun).length > 0 ? nothing : withdraw;
      return html`<div class="bar"><span class="dim">Nobody can decide on it any more.</span>${action}</div>`;
    }
    if (needsWrite(entry) && !may("write", { threadId: entry.threadId }))
      return html`<div class="bar"><span
        class="dim">Only a key or ticket with <code>write</code> can decide on it.</span>${withdraw}</div>`;
    /** @param {SubmitEvent} e */
    const submitCustomDecision = (e) => {
      e.preventDefault();
      const payload = String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get("answer"));
      try {
        JSON.parse(payload);
      } catch (error) {
        return this.frame.notice(`This is not JSON: ${/** @type {Error} */ (error).message}`);
      }
      this.#choose(entry, { name: "Send", status: "resolved", payload }, ofRun);
    };
    /**
     * @param {Decision} decision
     * @param {string | undefined} obstacle
     */
    const offer = (decision, obstacle) => (obstacle ? html`<span class="dim">${obstacle}</span>` : button(decision));
    /**
     * The decision that the curl command and the form propose. They must not approve what the card cannot approve.
     * @param {InterruptEntry} item
     */
    const proposal = (item) => (approvalObstacle(item) ? decisions.deny : decisions.approve);
    const command = () => {
      /** @type {[string, Decision][]} */
      const proposed = this.#pending(ofRun).map((item) => [
        item.interruptId,
        this.#chosen.get(keyOf(item)) ?? proposal(item),
      ]);
      return curl("/v1/runs", requestOf(entry, proposed));
    };
    const approveButton = offer(decisions.approve, approvalObstacle(entry));
    const denyButton = offer(decisions.deny, denialObstacle(entry));
    const example = `{"approved": ${proposal(entry) === decisions.approve}}`;
    return html`<div class="bar">${approveButton}${denyButton}
      ${copyCurl(command)}
      <details><summary>Another decision</summary><form @submit=${submitCustomDecision}>
        <textarea name="answer" aria-label="Decision as JSON" rows="3" spellcheck="false"
          .defaultValue=${example}></textarea>
        <button aria-disabled=${String(this.#sending)}
          aria-pressed=${several ? String(chosen?.name === "Send") : nothing}>Send</button> ${withdraw}</form></details></div>`;
  }

  /**
   * @param {InterruptEntry} entry
   * @param {Decision} decision
   * @param {InterruptEntry[]} ofRun
   */
  async #choose(entry, decision, ofRun) {
    if (this.#sending) return;
    this.#chosen.set(keyOf(entry), decision);
    this.frame.draw();
    if (!this.#pending(ofRun).every((item) => this.#chosen.has(keyOf(item)))) return;
    this.#sending = true;
    try {
      const chosenById = new Map(
        [...this.#pending(ofRun), entry].map((item) => [
          item.interruptId,
          /** @type {Decision} */ (this.#chosen.get(keyOf(item))),
        ]),
      );
      for (const id of await this.#expired(entry, ofRun))
        if (!chosenById.has(id)) chosenById.set(id, decisions.withdraw);
      const created = await post("/v1/runs", requestOf(entry, [...chosenById]));
      this.onDecided(created.runId);
    } catch (e) {
      this.frame.notice(errorText(e));
    }
    for (const item of ofRun) this.#chosen.delete(keyOf(item));
    this.#sending = false;
    this.again();
    this.frame.draw();
  }

  /**
   * Returns the ids of a run's expired interrupts. An entry with `askedAt` comes from GET /v1/interrupts, which lists
   * only one status. In that case, the expired ones are loaded from the thread.
   * @param {InterruptEntry} asked
   * @param {InterruptEntry[]} ofRun
   */
  async #expired({ threadId, runId, askedAt }, ofRun) {
    /** @type {Interrupt[]} */
    const all =
      askedAt === undefined ? ofRun : (await get(`${threadPath(threadId)}?messages=false&limit=1`)).interrupts;
    return all.filter((item) => item.runId === runId && item.status === "expired").map((item) => item.interruptId);
  }
}

/**
 * Where an interrupt comes from. Only the list of all interrupts has these facts.
 * @param {InterruptEntry} asked
 */
export function origin({ threadId, runId, agent, askedAt }) {
  if (askedAt === undefined) return nothing;
  return html`<header>
  <a class="id" href="/ui/threads/${encodeURIComponent(threadId)}" aria-label="Thread ${threadId}">${threadId}</a>
  <a class="thread" href="/ui/runs/${encodeURIComponent(runId)}">run ${runId}</a>${agentLink({ agent })}<span
    class="space"></span>${ago(askedAt)}</header>`;
}

// The cards on which a person approves, denies or cancels an interrupt. A decision is sent as a new run of the thread,
// in the `resume` field of its input. If several people decide, the first decision counts.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { copyCurl, curl } from "../copy-button.js";
import { may } from "../api/permissions.js";
import { get, Problem, post, threadPath } from "../api/request.js";
import { isCut, output } from "../text/markup.js";
import { ago, count, roughly } from "../text/format.js";
import { agentLink } from "../waiting-runs.js";
import { reviewedCalls, shownCalls } from "./langchain-review.js";

/** @import { Frame, Interrupt, Message, Question } from "../types.d.ts" */

/**
 * A choice on a card. The payload is JSON text, so that large numbers keep their digits.
 * @typedef {{name: string, status: "resolved" | "cancelled", payload?: string}} Answer
 */

/** How long the new run waits for a host, in ms. Then the cluster ends it, and the interrupt is open again. */
const takeoverMs = 60_000;

/**
 * When an interrupt moves to the position of another one, clicks are ignored for this many ms. They may be meant for
 * the old interrupt.
 */
const settleMs = 1000;

/**
 * Reports whether the keyboard caused a click. The focus moves with its button, so such a click cannot hit the wrong
 * one.
 * @param {MouseEvent} click
 */
const isByKey = (click) => click.detail === 0 && click.target === document.activeElement;

/** @satisfies {{[name: string]: Answer}} */
const answers = {
  approve: { name: "Approve", status: "resolved", payload: '{"approved":true}' },
  deny: { name: "Deny", status: "resolved", payload: '{"approved":false}' },
  withdraw: { name: "Withdraw", status: "cancelled" },
};

/**
 * Adds the thread id and the tool call to the interrupts of a thread. GET /v1/interrupts already includes both.
 * @param {Interrupt[]} interrupts
 * @param {string} threadId
 * @param {Message[]} messages
 * @returns {Question[]}
 */
export const questionsOf = (interrupts, threadId, messages) =>
  interrupts.map((asked) => ({
    toolCall: messages.flatMap((m) => m.toolCalls ?? []).findLast((c) => c.id === asked.interrupt.toolCallId)?.function,
    ...asked,
    threadId,
  }));

/**
 * The text of an interrupt.
 * @param {Interrupt} asked
 */
export function wording(asked) {
  const { interrupt, interruptId } = asked;
  const names = reviewedCalls(asked).map(({ name }) => name);
  if (names.length > 0)
    return names.length > 1 ? `Run all ${names.length} calls: ${names.join(", ")}?` : `Run ${names[0]}?`;
  return String(interrupt.message ?? interrupt.reason ?? interruptId);
}

/**
 * Says why one approval cannot cover the calls of an interrupt, if that is so.
 * @param {Interrupt} asked
 */
function approvalObstacle(asked) {
  const calls = reviewedCalls(asked);
  const barred = calls.find((call) => !call.allowsApproval);
  if (barred) return `${barred.name} allows no approval.`;
  return calls.some((call) => isCut(call.arguments))
    ? "A call is too long to show, so it cannot be approved here."
    : undefined;
}

/**
 * Says why one denial cannot cover the calls of an interrupt, if that is so.
 * @param {Interrupt} asked
 */
function denialObstacle(asked) {
  const barred = reviewedCalls(asked).find((call) => !call.allowsDenial);
  return barred && `${barred.name} allows no denial.`;
}

/** @param {import("./langchain-review.js").ShownCall} call */
function wanted({ name, arguments: args = "", description }) {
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
 * @param {Interrupt} asked
 */
function expiryLabel(asked) {
  if (asked.status === "expired") return html`<span class="pill">expired</span>`;
  const leftMs = expiry(asked) - Date.now();
  return leftMs > 0 ? html`<span>expires in ${roughly(leftMs)}</span>` : nothing;
}

/** @param {Interrupt} asked */
const needsWrite = (asked) => asked.interrupt.metadata?.["runlog.needs"] === "write";

/**
 * A key that identifies an interrupt across all runs.
 * @param {Interrupt} asked
 */
export const keyOf = ({ runId, interruptId }) => JSON.stringify([runId, interruptId]);

/**
 * The body of the request that resumes interrupts of one run.
 * @param {Question} asked one of them
 * @param {[string, Answer][]} given by the id of the interrupt
 */
function requestOf({ threadId, runId }, given) {
  const metadata = JSON.stringify({ "runlog.askedBy": runId });
  const resume = given.map(([id, { status, payload }]) => {
    const payloadField = payload === undefined ? "" : `,"payload":${payload}`;
    return `{"interruptId":${JSON.stringify(id)},"status":"${status}"${payloadField},"metadata":${metadata}}`;
  });
  return `{"threadId":${JSON.stringify(threadId)},"takeoverMs":${takeoverMs},"input":{"resume":[${resume}]}}`;
}

/** @param {unknown} error */
function refusal(error) {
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
export class Cards {
  /** @type {Map<string, Answer>} decisions that are not sent yet */
  #chosen = new Map();
  #sending = false;
  /** The interrupts of the last drawing, and when the buttons work again. */
  #shown = { keys: /** @type {string[]} */ ([]), stillUntil: 0 };

  /**
   * @param {Frame} frame
   * @param {() => void} again loads the interrupts again
   * @param {(runId: string) => void} [answered] gets the new run. By default, its page is opened
   */
  constructor(frame, again, answered = (runId) => location.assign(`/ui/runs/${encodeURIComponent(runId)}`)) {
    this.frame = frame;
    this.again = again;
    this.answered = answered;
  }

  /** @param {Question[]} questions that are pending or expired */
  draw(questions) {
    const keys = questions.map(keyOf);
    const moved = keys.some((key, i) => i < this.#shown.keys.length && key !== this.#shown.keys[i]);
    this.#shown = { keys, stillUntil: moved ? performance.now() + settleMs : this.#shown.stillUntil };
    if (moved) setTimeout(this.frame.draw, settleMs + 20);
    const runs = [...new Set(questions.map((q) => q.runId))].map((runId) => questions.filter((q) => q.runId === runId));
    return repeat(
      runs,
      (ofRun) => ofRun[0].runId,
      (ofRun) => this.#runSection(ofRun),
    );
  }

  /** @param {Question[]} ofRun */
  #runSection(ofRun) {
    const pendingCount = this.#together(ofRun).length;
    const togetherNote =
      pendingCount > 1
        ? html`<p class="dim together">These ${count(pendingCount, "decision")} are sent together when you have chosen the last one.</p>`
        : nothing;
    return html`<section class="questions" data-open=${String(pendingCount > 0)}>
      ${origin(ofRun[0])}${repeat(ofRun, keyOf, (asked) => this.#card(asked, ofRun))}
      ${togetherNote}</section>`;
  }

  /** Whether clicks are ignored now. The buttons are never `disabled`, because they would lose the focus. */
  get #settling() {
    return performance.now() < this.#shown.stillUntil;
  }

  /**
   * The interrupts that need a choice.
   * @param {Question[]} ofRun
   */
  #together(ofRun) {
    return ofRun.filter((q) => q.status === "pending");
  }

  /**
   * @param {Question} asked
   * @param {Question[]} ofRun
   */
  #card(asked, ofRun) {
    const controls = may("create", { threadId: asked.threadId })
      ? this.#buttons(asked, ofRun)
      : html`<p class="dim">Your key or ticket may not decide on interrupts.</p>`;
    return html`<div class="question" role="group" data-interrupt-id=${asked.interruptId} data-status=${asked.status} aria-label="Interrupt">
      <p class="asked" dir="auto">${wording(asked)}</p>
      <p class="terms">${needsWrite(asked) ? html`<span class="pill">needs write</span>` : nothing}
        ${expiryLabel(asked)}</p>
      ${shownCalls(asked).map(wanted)}
      ${controls}</div>`;
  }

  /**
   * @param {Question} asked
   * @param {Question[]} ofRun
   */
  #buttons(asked, ofRun) {
    const chosen = this.#chosen.get(keyOf(asked));
    const several = this.#together(ofRun).length > 1;
    const button = (/** @type {Answer} */ answer, name = answer.name) => {
      const onClick = (/** @type {MouseEvent} */ e) => {
        if (!this.#settling || isByKey(e)) this.#choose(asked, answer, ofRun);
      };
      return html`<button type="button" class=${answer === answers.approve && !several ? "primary" : ""}
        aria-disabled=${String(this.#sending || this.#settling)} aria-pressed=${several ? String(chosen === answer) : nothing}
        @click=${onClick}>${name}</button>`;
    };
    const withdraw = button(answers.withdraw, "Cancel the interrupt");
    if (asked.status === "expired") {
      const action = this.#together(ofRun).length > 0 ? nothing : withdraw;
      return html`<div class="bar"><span class="dim">Nobody can decide on it any more.</span>${action}</div>`;
    }
    if (needsWrite(asked) && !may("write", { threadId: asked.threadId }))
      return html`<div class="bar"><span class="dim">Only a key or ticket with <code>write</code> can decide on it.</span>${withdraw}</div>`;
    /** @param {SubmitEvent} e */
    const other = (e) => {
      e.preventDefault();
      const payload = String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get("answer"));
      try {
        JSON.parse(payload);
      } catch (error) {
        return this.frame.notice(`This is not JSON: ${/** @type {Error} */ (error).message}`);
      }
      this.#choose(asked, { name: "Send", status: "resolved", payload }, ofRun);
    };
    /**
     * @param {Answer} answer
     * @param {string | undefined} obstacle
     */
    const offer = (answer, obstacle) => (obstacle ? html`<span class="dim">${obstacle}</span>` : button(answer));
    /**
     * The decision that the curl command and the form propose. They must not approve what the card cannot approve.
     * @param {Question} q
     */
    const proposal = (q) => (approvalObstacle(q) ? answers.deny : answers.approve);
    const command = () => {
      /** @type {[string, Answer][]} */
      const proposed = this.#together(ofRun).map((q) => [q.interruptId, this.#chosen.get(keyOf(q)) ?? proposal(q)]);
      return curl("/v1/runs", requestOf(asked, proposed));
    };
    const approveButton = offer(answers.approve, approvalObstacle(asked));
    const denyButton = offer(answers.deny, denialObstacle(asked));
    const example = `{"approved": ${proposal(asked) === answers.approve}}`;
    return html`<div class="bar">${approveButton}${denyButton}
      ${copyCurl(command)}
      <details><summary>Another decision</summary><form @submit=${other}>
        <textarea name="answer" aria-label="Decision as JSON" rows="3" spellcheck="false" .defaultValue=${example}></textarea>
        <button aria-disabled=${String(this.#sending)} aria-pressed=${several ? String(chosen?.name === "Send") : nothing}>Send</button> ${withdraw}</form></details></div>`;
  }

  /**
   * @param {Question} asked
   * @param {Answer} answer
   * @param {Question[]} ofRun
   */
  async #choose(asked, answer, ofRun) {
    if (this.#sending) return;
    this.#chosen.set(keyOf(asked), answer);
    this.frame.draw();
    if (!this.#together(ofRun).every((q) => this.#chosen.has(keyOf(q)))) return;
    this.#sending = true;
    try {
      const given = new Map(
        [...this.#together(ofRun), asked].map((q) => [
          q.interruptId,
          /** @type {Answer} */ (this.#chosen.get(keyOf(q))),
        ]),
      );
      for (const id of await this.#expired(asked, ofRun)) if (!given.has(id)) given.set(id, answers.withdraw);
      const created = await post("/v1/runs", requestOf(asked, [...given]));
      this.answered(created.runId);
    } catch (e) {
      this.frame.notice(refusal(e));
    }
    for (const q of ofRun) this.#chosen.delete(keyOf(q));
    this.#sending = false;
    this.again();
    this.frame.draw();
  }

  /**
   * Returns the ids of a run's expired interrupts. An entry with `askedAt` comes from GET /v1/interrupts, which lists
   * only one status. In that case, the expired ones are loaded from the thread.
   * @param {Question} asked
   * @param {Question[]} ofRun
   */
  async #expired({ threadId, runId, askedAt }, ofRun) {
    /** @type {Interrupt[]} */
    const all =
      askedAt === undefined ? ofRun : (await get(`${threadPath(threadId)}?messages=false&limit=1`)).interrupts;
    return all.filter((q) => q.runId === runId && q.status === "expired").map((q) => q.interruptId);
  }
}

/**
 * Where an interrupt comes from. Only the list of all interrupts has these facts.
 * @param {Question} asked
 */
export function origin({ threadId, runId, agent, askedAt }) {
  if (askedAt === undefined) return nothing;
  return html`<header>
  <a class="id" href="/ui/threads/${encodeURIComponent(threadId)}" aria-label="Thread ${threadId}">${threadId}</a>
  <a class="thread" href="/ui/runs/${encodeURIComponent(runId)}">run ${runId}</a>${agentLink({ agent })}<span class="space"></span>${ago(askedAt)}</header>`;
}

// Shows the status of a run, why it waits if it has no host, and the queue of a thread.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { contentText } from "./text/message-content.js";
import { plain } from "./text/safe-html.js";
import { ago, count, counting, dateAndTime, pill } from "./text/format.js";

/** @import { Queued, Run } from "./types.d.ts" */

/**
 * What a run can wait for, by the values of `wait.for`.
 * @type {Record<string, string>}
 */
export const waits = {
  host: "a host",
  thread: "its turn",
  time: "a time",
  limit: "a limit",
  pause: "a resume",
  message: "a message",
  calls: "its children",
  caller: "its caller",
};

/**
 * Names what a run waits for, as in "waits for a message".
 * @param {string} reason
 */
export const awaited = (reason) => (Object.hasOwn(waits, reason) ? waits[reason] : reason);

/**
 * Names alternatives, as in "failed or lost".
 * @param {string[]} words
 */
export const either = (words) => new Intl.ListFormat("en-GB", { type: "disjunction" }).format(words);

/** A run that waits for one of these has left its host on purpose, perhaps inside a tool. */
export const plannedWaits = ["time", "message", "calls"];

/**
 * Reports whether the host of an open run is gone: its lease has expired, or it has released the run without a planned
 * wait. Nobody works on the run's calls then.
 * @param {Run} run
 */
export const hasLostHost = ({ lease, wait }) =>
  lease?.state === "lapsed" || (lease?.state === "released" && !plannedWaits.includes(wait?.for ?? ""));

/**
 * Draws the status of a run as a pill. Two statuses of the API would mislead, so they get other words:
 *   - A "running" run can be without a host. Then the pill says so, or what the run waits for.
 *   - A run that has ended with interrupts stays "waiting" after they are closed. Then it says "interrupt closed".
 * @param {Run} run
 */
export function status(run) {
  const { status, ended, wait, skipped, takenBy, pendingInterrupts, stoppedBy } = run;
  if (status === "failed" && stoppedBy === "timeout")
    return html`<span class="pill" data-status="failed">timed out</span>`;
  if (status === "waiting" && pendingInterrupts === 0)
    return html`<span class="pill" data-status="closed"
      title="Its interrupts were resolved or cancelled, or have expired. It waits for nothing">interrupt closed</span>`;
  if (status === "waiting") return html`<span class="pill" data-status="waiting">waits for a decision</span>`;
  if (!ended && !wait && hasLostHost(run)) return html`<span class="pill" data-wait="host">has no host</span>`;
  if (ended || !wait) {
    // `takenBy`: the run was queued, and another run of its thread has taken over its messages.
    if (takenBy) return pill("taken");
    return pill(skipped ? "skipped" : status);
  }
  return html`<span class="pill" data-wait=${wait.for}>waits for ${awaited(wait.for)}</span>`;
}

/**
 * Says in a few words what exactly a run waits for. It is empty if the status says all.
 * @param {Run} run
 */
export function waitDetail({ wait, limit, epoch, deferOn, lease, ended }) {
  if (!ended && lease?.state === "lapsed") return "its host is silent";
  // A deferred child runs only if its caller ends with one of the statuses in `deferOn`.
  if (wait?.for === "caller" && deferOn) return `runs if ${either(deferOn)}`;
  if (wait?.until) {
    let prefix = "at most";
    // At epoch 0, no host has had the run yet.
    if (wait.for === "time") prefix = epoch > 0 ? "continues in" : "starts in";
    return `${prefix} ${counting(wait.until - Date.now())}`;
  }
  return wait?.for === "limit" && limit ? `${limit.key}, at most ${limit.max}` : "";
}

/**
 * The name of a run's agent. It leads to all runs with this name.
 * @param {{agent?: string}} run
 */
export const agentLink = ({ agent }) =>
  agent
    ? html`<a class="thread agent" href="/ui/?${new URLSearchParams({ agent })}"
      title="All runs of this agent">agent ${agent}</a>`
    : nothing;

/**
 * Says in a sentence why a run waits.
 * @param {Run} run
 */
export function whyItWaits({ wait, limit, agent, epoch }) {
  const when = wait?.until ? `in ${counting(wait.until - Date.now())}, on ${dateAndTime(wait.until)}` : "";
  const latest = when && ` Continues at the latest ${when}.`;
  switch (wait?.for) {
    case "thread":
      return "Waits until the older runs of its thread have ended.";
    case "time":
      if (!when) return "Waits for its time.";
      return epoch > 0 ? `Sleeps, and continues ${when}.` : `Starts ${when}.`;
    case "message":
      return `Waits for a message in its thread.${latest}`;
    case "calls":
      return `Waits for its child runs.${latest}`;
    case "caller":
      return "Waits until its caller has ended.";
    case "pause":
      return "Waits until its agent is resumed.";
    case "limit": {
      if (!limit) return "Waits for a slot, because its agent has as many runs on hosts as its concurrency allows.";
      const otherCause = "The concurrency of its agent can hold it back, too.";
      return `Waits for a slot in the limit ${limit.key}, which allows ${count(limit.max, "run")} at once. ${otherCause}`;
    }
    case "host":
      return agent ? `Is ready, and waits for a host of the agent ${agent}.` : "Is ready, and waits for a host.";
    default:
      return `Waits for ${wait?.for}.`;
  }
}

/**
 * The lines about a job's options. With `keepWaiting`, a run has no takeover window, which is the time without a host
 * after which the cluster ends it as lost.
 * @param {Run} run
 */
export const jobFacts = ({ scheduledAt, priority, keepWaiting, ended }) =>
  [
    scheduledAt && html`<p>Scheduled for <b>${dateAndTime(scheduledAt)}</b></p>`,
    priority && html`<p>Priority <b>${priority}</b></p>`,
    keepWaiting && !ended && html`<p title="It never ends as lost">Waits for hosts <b>without a window</b></p>`,
  ].filter(Boolean);

/**
 * The messages that wait for their turn, in the order in which they are executed.
 * @param {Queued[]} queued
 */
export const queue = (queued) =>
  queued.length === 0
    ? nothing
    : html`<section class="queue" aria-label="Queue">
  <h2>${count(queued.length, "queued run")}</h2>
  ${repeat(
    queued,
    (r) => r.runId,
    (r, n) => html`<article class="message" data-queued-run-id=${r.runId}>
    <header><span class="who">${n + 1}. <a class="id"
      href="/ui/runs/${encodeURIComponent(r.runId)}">${r.runId}</a></span><span>${ago(r.startedAt)}</span></header>
    ${r.messages?.map((m) => plain(contentText(m.content)))}</article>`,
  )}</section>`;

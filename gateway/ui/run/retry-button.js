// The buttons that continue a failed or lost run, or the link to the run that does so.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { may } from "../api/permissions.js";
import { LatestRequest } from "../api/latest-request.js";
import { get, post, Problem, runPath } from "../api/request.js";
import { keptFailuresPanel, keptFailuresWarning, loadKeptFailures } from "./kept-failures.js";
import { withoutHashes } from "./step-names.js";

/** @import { Frame, Run, Step, StepNames } from "../types.d.ts" */

/** Why the cluster does not retry a run, and what to do, by the `reason` of its response. */
const reasons = new Map([
  [
    "thread_moved_on",
    "The thread has gone on after this run. Retry its newest run, or start a new one. If the later runs did no work, use runlog retry --force.",
  ],
  ["no_steps", "This run has called tools without steps. A retry would call them again. Start a new run."],
  ["incomplete", "An earlier attempt of this run was deleted, so its finished steps are not known. Start a new run."],
]);

/**
 * What a person must know before a retry with force, by the `reason` of the refusal.
 * @type {Map<string, (step?: string) => string>}
 */
const risks = new Map([
  [
    "later_step",
    (/** @type {string | undefined} */ step) =>
      `After the failure, the agent began the step ${step ?? "that only writers may see"}. It may have undone earlier work, for example with a refund.`,
  ],
  ["cleaned_up", () => "A deferred child has started. The stored results may describe things that are gone."],
  ["child", () => "The child that has failed this run cannot be retried, so the call may fail again."],
]);

export class RetryButton {
  #sending = false;
  /** Why the cluster has refused a retry that force would allow. */
  #risk = "";

  /**
   * @param {Frame} frame
   * @param {Run} run
   */
  constructor(frame, { runId, threadId }) {
    this.frame = frame;
    this.runId = runId;
    this.threadId = threadId;
    /** Loads the run that retries this one. Its value is undefined until it is loaded, and null if there is none. */
    this.next = new LatestRequest(frame, (/** @type {string} */ _) => findRetry(runId, threadId));
    this.kept = new LatestRequest(frame, loadKeptFailures);
  }

  /** @param {Run} run as it is now */
  draw(run) {
    if (run.status !== "failed" && run.status !== "lost") return nothing;
    // `want` returns the loaded value, and starts the load at its first call. Its key is not needed here.
    const next = this.next.want("");
    if (next)
      return html`<a class="retried" href="/ui/runs/${encodeURIComponent(next.runId)}">Retried as ${next.runId}</a>`;
    if (next === undefined || !may("create", { threadId: run.threadId })) return nothing;
    return this.#risk && may("write", { threadId: run.threadId })
      ? html`<button class="danger" ?disabled=${this.#sending} title=${this.#risk}
        @click=${() => this.#force()}>Retry with force…</button>`
      : html`<button class="primary" ?disabled=${this.#sending}
        title="Continues in a new run. Finished steps do not run again" @click=${() => this.#send({})}>Retry</button>`;
  }

  /**
   * Draws the kept failures of a failed retry, with the button that tries them again.
   * @param {Run} run as it is now
   */
  keptFailures(run) {
    const kept = run.retryOf && run.status === "failed" && this.kept.want(run.runId);
    if (!kept) return nothing;
    const thread = { threadId: run.threadId };
    if (!may("create", thread) || !may("write", thread)) return keptFailuresPanel(kept);
    return keptFailuresPanel(
      kept,
      html`<button class="danger" ?disabled=${this.#sending}
      @click=${() => this.#retryKept(kept)}>Try them again…</button>`,
    );
  }

  /**
   * Draws the button "Retry from here" for a top-level step of a failed or lost run.
   * @param {Run} run as it is now
   * @param {Step} step
   * @param {(name: string) => string} label names a step for people
   */
  from(run, { name, parent }, label) {
    // The steps that runlog's client libraries add by themselves have names that begin with "%". A user's name can
    // begin with %23, %25 or %2F, which are the escapes of "#", "%" and "/".
    const isInternal = /^%(?!2[35F])/.test(name);
    const hasFailed = run.status === "failed" || run.status === "lost";
    if (parent || isInternal || !hasFailed) return nothing;
    const thread = { threadId: run.threadId };
    if (!may("create", thread) || !may("write", thread)) return nothing;
    return html`<button class="from" ?disabled=${this.#sending}
      title="Runs this step again in a new run, and all that came after it"
      @click=${() => this.#send({ from: name }, label)}>Retry from here</button>`;
  }

  /** Follows the chain of retries from this run to the newest one. Only that one can be retried from a step. */
  async #lastOfChain() {
    let last = this.runId;
    for (;;) {
      const next = await findRetry(last, this.threadId);
      if (!next) return last;
      last = next.runId;
    }
  }

  async #force() {
    if (confirm(`${this.#risk}\n\nRetry the run ${this.runId} anyway? Finished steps do not run again.`))
      await this.#send({ force: true });
  }

  /** @param {StepNames} kept */
  async #retryKept(kept) {
    if (confirm(keptFailuresWarning(kept))) await this.#send({ retryKept: true });
  }

  /**
   * @param {{force?: true, from?: string, retryKept?: true}} options
   * @param {(name: string) => string} [label]
   */
  async #send(options, label = String) {
    this.#sending = true;
    this.frame.draw();
    try {
      const failedRunId = options.from ? await this.#lastOfChain() : this.runId;
      const { runId } = await post(`${runPath(failedRunId)}/retry`, JSON.stringify(options));
      location.assign(`/ui/runs/${encodeURIComponent(runId)}`);
    } catch (e) {
      if (!(e instanceof Problem)) {
        this.frame.notice(/** @type {Error} */ (e).message);
      } else if (e.body?.again) {
        // The node has refused a retry from a step, and `again` lists the steps that would run again with force.
        if (confirm(rerunWarning(e, label))) await this.#send({ ...options, force: true });
      } else if (options.retryKept && !options.force && riskOf(e)) {
        // The button "Retry with force" would keep the failures again.
        if (confirm(`${riskOf(e)}\n\nRetry the run ${this.runId} anyway?`))
          await this.#send({ ...options, force: true });
      } else {
        this.#risk = riskOf(e);
        this.frame.notice(this.#risk || (reasons.get(e.body?.reason) ?? e.message));
      }
    }
    this.#sending = false;
    this.next.reload();
  }
}

/**
 * Explains a refusal that a retry with force overrides. It returns "" for any other refusal.
 * @param {Problem} refusal
 */
function riskOf({ body }) {
  const risk = risks.get(body?.reason)?.(body?.step && withoutHashes(body.step)) ?? "";
  return risk && body?.childRunId ? `This concerns the child ${body.childRunId}. ${risk}` : risk;
}

/**
 * The text that the user must confirm before a retry from a step is forced.
 * @param {Problem} refusal
 * @param {(name: string) => string} label
 */
function rerunWarning(refusal, label) {
  /** @type {StepNames} */
  const { names, omitted } = refusal.body?.again ?? {};
  return [
    ...(refusal.body?.reason === "cleaned_up" ? [riskOf(refusal)] : []),
    "These steps may run again, whether they have finished or not:",
    ...names.map((name) => `• ${label(name)}`),
    ...(omitted > 0 ? [`and ${omitted} more`] : []),
    "Nothing is undone. The new calls of a model get new keys, so a payment can happen twice. Retry anyway?",
  ].join("\n");
}

/**
 * Returns the run that retries a run, or null. Its field `retryOf` names the failed run.
 * @param {string} runId
 * @param {string} threadId
 * @returns {Promise<Run | null>}
 */
async function findRetry(runId, threadId) {
  try {
    const { runs } = await get(`/v1/runs?${new URLSearchParams({ threadId, parentRunId: runId })}`);
    return runs.find((/** @type {Run} */ r) => r.retryOf === runId) ?? null;
  } catch (e) {
    if (e instanceof Problem && e.status === 403) return null; // this user can see the run, but not its thread
    throw e;
  }
}

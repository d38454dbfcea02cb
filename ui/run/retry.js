// The button that continues a failed or lost run, or the link to the run that does so.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { isUpgraded, may } from "../node/caller.js";
import { Latest } from "../node/latest.js";
import { get, post, Problem, runPath } from "../node/request.js";

/** @import { Frame, Run } from "../types.d.ts" */

/** Why the cluster does not retry a run, by the `reason` of its answer. */
const reasons = new Map([
  ["thread_moved_on", "The thread has gone on, so this run cannot be continued."],
  ["no_steps", "This run has called tools without steps. A retry would call them again."],
  ["incomplete", "An earlier attempt of this run was deleted, so its finished steps are not known."],
]);

/** What a person must know before a retry with force, by the `reason` of the refusal. @type {Map<string, (step?: string) => string>} */
const risks = new Map([
  ["later_step", (/** @type {string | undefined} */ step) => `After the failure, the agent began the step ${step ?? "that only writers may see"}. It may have undone earlier work, for example with a refund.`],
  ["cleaned_up", () => "A deferred child has started. The stored results may describe things that are gone."],
  ["child", () => "The child that has failed this run cannot be retried, so the call may fail again."],
]);

export class Retry {
  #sending = false;
  /** Why the cluster has refused a retry that force would allow. */
  #risk = "";

  /** @param {Frame} frame @param {Run} run */
  constructor(frame, { runId, threadId }) {
    this.frame = frame;
    this.runId = runId;
    this.next = new Latest((/** @type {string} */ _) => retryOf(runId, threadId), frame.draw, frame.fail);
  }

  /** @param {Run} run as it is now */
  draw(run) {
    if (run.status !== "failed" && run.status !== "lost" || !isUpgraded()) return nothing;
    const next = this.next.want("");
    if (next) return html`<a class="retried" href="/ui/runs/${encodeURIComponent(next.runId)}">Retried as ${next.runId}</a>`;
    if (next === undefined || !may("create", { threadId: run.threadId })) return nothing;
    return this.#risk && may("write", { threadId: run.threadId })
      ? html`<button class="danger" ?disabled=${this.#sending} title=${this.#risk} @click=${() => this.#force()}>Retry with force…</button>`
      : html`<button class="primary" ?disabled=${this.#sending} title="Continues in a new run. Finished steps do not run again" @click=${() => this.#send({})}>Retry</button>`;
  }

  async #force() {
    if (confirm(`${this.#risk}\n\nRetry the run ${this.runId} anyway? Finished steps do not run again.`)) await this.#send({ force: true });
  }

  /** @param {{force?: true}} options */
  async #send(options) {
    this.#sending = true;
    this.frame.draw();
    try {
      const { runId } = await post(`${runPath(this.runId)}/retry`, JSON.stringify(options));
      location.assign(`/ui/runs/${encodeURIComponent(runId)}`);
    } catch (e) {
      if (e instanceof Problem) this.#risk = riskOf(e);
      this.frame.notice(e instanceof Problem ? this.#risk || (reasons.get(e.body?.reason) ?? e.message) : "The node does not answer at the moment. Try it again.");
    }
    this.#sending = false;
    this.next.again();
  }
}

/** Explains a refusal that force passes. It is empty for all others. @param {Problem} refusal */
function riskOf({ body }) {
  const risk = risks.get(body?.reason)?.(body?.step) ?? "";
  return risk && body?.childRunId ? `This concerns the child ${body.childRunId}. ${risk}` : risk;
}

/** Returns the retry of a run, or null. @param {string} runId @param {string} threadId @returns {Promise<Run | null>} */
async function retryOf(runId, threadId) {
  try {
    const { runs } = await get(`/v1/runs?${new URLSearchParams({ threadId, parentRunId: runId })}`);
    return runs.find((/** @type {Run} */ r) => r.retryOf === runId) ?? null;
  } catch (e) {
    if (e instanceof Problem && e.status === 403) return null; // this reader can see the run, but not its thread
    throw e;
  }
}

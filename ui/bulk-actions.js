// The dialog that cancels or retries all runs of a filter. It counts the runs, lets the user confirm, and shows the
// progress.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { canCancelInterrupts, isUpgraded, mayAnywhere } from "./api/permissions.js";
import { get, isArchiveError, isTemporary, Problem, runPath, send, withCursor } from "./api/request.js";
import { count, number } from "./text/format.js";

/** @import { Frame, Run } from "./types.d.ts" */

/**
 * @typedef {Pick<Run, "runId" | "pendingInterrupts" | "startedAt" | "wait" | "callerRunId" | "deferOn" | "retryOf">}
 *   ListedRun
 */

/**
 * @typedef {object} Action
 * @property {string} verb
 * @property {string} done the word for a run that it has changed
 * @property {string} needless the words for a run that did not need it
 * @property {string} effect
 * @property {boolean} [leavesInterrupts] unless the user includes them
 * @property {string[]} statuses of the runs that it can change
 * @property {(runs: ListedRun[], query: URLSearchParams) => ListedRun[][]} rounds selects the runs to change, and
 *   groups
 *   them into rounds. A round ends before the next begins
 * @property {(runId: string, withInterrupts: boolean) => Promise<boolean>} send reports whether it has changed the run.
 *   It
 *   is safe to retry
 */

/** A browser has six connections to a node, and the list needs two. */
const concurrency = 4;
/** The dialog names this many rejected runs. */
const maxListedRejections = 20;

const retryMs = 1000;

/**
 * @param {string} runId
 * @param {string} what
 * @param {object} body
 */
async function request(runId, what, body) {
  const response = await send(`${runPath(runId)}/${what}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  await response.text();
  return response.status;
}

/** @type {Action[]} */
const actions = [
  {
    verb: "Cancel",
    done: "cancelled",
    needless: "had ended",
    statuses: ["running"],
    leavesInterrupts: true,
    effect:
      "Waiting runs end at once, and hosts are asked to end theirs. A cancel also reaches the children of a run. Deferred children still run, because they clean up.",
    rounds(runs) {
      // The end of one run must not start work in another. It could free a thread or a concurrency slot, or fail the
      // call of its caller. So runs that wait are cancelled first, and children after their callers.
      const chosen = runs.filter((r) => !r.deferOn);
      const ids = new Set(chosen.map((r) => r.runId));
      const roundOf = (/** @type {ListedRun} */ run) => {
        if (ids.has(run.callerRunId ?? "")) return 3;
        if (!run.wait) return 2;
        return run.wait.for === "thread" ? 0 : 1;
      };
      return [0, 1, 2, 3].map((round) => chosen.filter((r) => roundOf(r) === round));
    },
    send: (runId, withInterrupts) =>
      request(runId, "cancel", { reason: "cancelled on the web page", questions: withInterrupts || undefined }).then(
        () => true,
        (e) => {
          if (e instanceof Problem && ["run_ended", "run_deleted", "run_not_found"].includes(e.code ?? ""))
            return false;
          throw e;
        },
      ),
  },
  {
    verb: "Retry",
    done: "retried",
    needless: "retried before",
    statuses: ["failed", "lost"],
    effect:
      "Each failed or lost run continues in a new run. Finished steps do not run again. Children continue with the retry of their caller.",
    rounds(runs, query) {
      const continued = new Set(runs.map((r) => r.retryOf));
      return [
        runs
          .filter((r) => !continued.has(r.runId) && (!r.callerRunId || query.has("callerRunId")))
          .sort((a, b) => a.startedAt - b.startedAt),
      ];
    },
    send: async (runId) => (await request(runId, "retry", {})) === 201,
  },
];

/**
 * The statuses of an action that a filter lets through. Only an open run waits.
 * @param {Action} action
 * @param {URLSearchParams} query
 */
const statusesOf = (action, query) =>
  action.statuses.filter((s) => (query.get("status") ?? s) === s && (s === "running" || !query.has("wait")));

/**
 * One action for the runs that a filter selects now. Runs that come later do not change, because nobody has confirmed
 * them.
 */
class Batch {
  /** @type {"counting" | "asking" | "working" | "over"} */
  phase = "counting";
  total = 0;
  done = 0;
  needless = 0;
  /** @type {{runId: string, why: string}[]} */
  refused = [];
  /** Whether the last request got no response. */
  stalled = false;
  stopped = false;
  /**
   * How many interrupts of the filter the action leaves open, if that is known.
   * @type {number | undefined}
   */
  openInterrupts = 0;
  withInterrupts = false;
  /** @type {ListedRun[]} */
  #runs = [];
  /**
   * The interrupted runs that have raised those interrupts.
   * @type {ListedRun[]}
   */
  #interruptedRuns = [];
  /** @type {ListedRun[][]} */
  #rounds = [];

  /**
   * @param {Action} action
   * @param {URLSearchParams} query
   * @param {() => void} changed
   */
  constructor(action, query, changed) {
    this.action = action;
    this.query = query;
    this.changed = changed;
  }

  async select() {
    for (const status of statusesOf(this.action, this.query)) {
      for await (const page of this.#pages(status)) {
        this.#runs.push(...page);
        this.total = this.#runs.length;
        this.changed();
      }
    }
    await this.#countInterrupts();
    this.phase = "asking";
    this.includeInterrupts(false);
  }

  /** @param {boolean} included */
  includeInterrupts(included) {
    this.withInterrupts = included;
    this.#rounds = this.action.rounds(included ? [...this.#interruptedRuns, ...this.#runs] : this.#runs, this.query);
    this.total = this.#rounds.flat().length;
    this.changed();
  }

  /**
   * @param {string} status
   * @returns {AsyncGenerator<ListedRun[]>}
   */
  async *#pages(status) {
    const query = new URLSearchParams({
      ...Object.fromEntries(this.query),
      status,
      limit: "1000",
      consistency: "linearizable",
    });
    /** @type {string | undefined} */
    let path = `/v1/runs?${query}`;
    while (path && !this.stopped) {
      /** @type {{runs: Run[], nextCursor?: string}} */
      const page = await get(path);
      yield page.runs.map(({ runId, startedAt, wait, callerRunId, deferOn, retryOf, pendingInterrupts }) => ({
        runId,
        startedAt,
        wait,
        callerRunId,
        deferOn,
        retryOf,
        pendingInterrupts,
      }));
      path = withCursor(path, page.nextCursor);
    }
  }

  /** Counts open interrupts. Children of the selected runs do not count, because cancelling a caller closes theirs. */
  async #countInterrupts() {
    if (!this.action.leavesInterrupts || this.query.has("wait")) return;
    const interruptedRuns = [];
    const selected = new Set(this.#runs.map((r) => r.runId));
    try {
      for await (const page of this.#pages("waiting"))
        interruptedRuns.push(
          ...page.filter((r) => r.pendingInterrupts && !r.deferOn && !selected.has(r.callerRunId ?? "")),
        );
      this.openInterrupts = this.stopped
        ? undefined
        : interruptedRuns.reduce((sum, r) => sum + (r.pendingInterrupts ?? 0), 0);
    } catch {
      this.openInterrupts = undefined; // the user can still cancel the open runs
    }
    this.#interruptedRuns = interruptedRuns;
  }

  async work() {
    if (this.phase !== "asking") return; // a double click
    this.phase = "working";
    this.changed();
    for (const round of this.#rounds) {
      // The workers share one iterator, so each run is changed once.
      const left = round.values();
      await Promise.all(
        Array.from({ length: concurrency }, async () => {
          for (const { runId } of left) await this.#change(runId);
        }),
      );
    }
    await this.#countInterrupts();
    this.phase = "over";
    this.changed();
  }

  /**
   * Repeats the request until the cluster has decided, or the user stops.
   * @param {string} runId
   */
  async #change(runId) {
    while (!this.stopped) {
      try {
        const hasChanged = await this.action.send(runId, this.withInterrupts);
        if (hasChanged) this.done++;
        else this.needless++;
        this.stalled = false;
      } catch (e) {
        this.stalled = isTemporary(e) && !isArchiveError(e) && /** @type {Problem} */ (e).code !== "queue_full";
        if (!this.stalled) this.refused.push({ runId, why: /** @type {Problem} */ (e).message });
      }
      this.changed();
      if (!this.stalled) return;
      await new Promise((again) => setTimeout(again, retryMs));
    }
  }
}

export class BulkActions {
  /** @type {Batch | undefined} */
  #batch;

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    addEventListener("beforeunload", (e) => {
      if (this.#batch?.phase === "working") e.preventDefault();
    });
  }

  /**
   * The buttons for the actions that can apply to the runs of a filter.
   * @param {() => URLSearchParams} filter returns the query of the list
   */
  buttons(filter) {
    if (!isUpgraded() || !mayAnywhere("create")) return nothing;
    return actions
      .filter((action) => statusesOf(action, filter()).length > 0)
      .map(
        (action) =>
          html`<button aria-haspopup="dialog"
            @click=${() => this.#begin(action, filter())}>${action.verb} all…</button>`,
      );
  }

  /**
   * @param {Action} action
   * @param {URLSearchParams} query
   */
  #begin(action, query) {
    const batch = new Batch(action, query, this.frame.draw);
    this.#batch = batch;
    batch.select().catch((e) => {
      if (this.#batch === batch) this.#close();
      this.frame.fail(e);
    });
    this.frame.draw();
  }

  #close() {
    if (this.#batch) this.#batch.stopped = true;
    this.#batch = undefined;
    this.frame.draw();
  }

  /**
   * The first call stops the work, so that the user sees how far it came. The next one closes the dialog.
   * @param {Event} e
   */
  #leave(e) {
    e.preventDefault();
    if (this.#batch?.phase === "working") this.#batch.stopped = true;
    else this.#close();
  }

  dialog() {
    const batch = this.#batch;
    const leave = (/** @type {Event} */ e) => this.#leave(e);
    const content = batch ? dialogContent(batch, leave) : nothing;
    return html`<dialog class="bulk" aria-labelledby="bulk-title" data-phase=${batch?.phase ?? nothing}
      @cancel=${leave}>${content}</dialog>`;
  }

  /** Call it after each drawing. */
  drawn() {
    const dialog = /** @type {HTMLDialogElement | null} */ (document.querySelector("dialog.bulk"));
    if (!this.#batch) dialog?.close();
    else if (dialog && !dialog.open) dialog.showModal();
  }
}

/**
 * @param {Batch} batch
 * @param {(e: Event) => void} leave stops the work, or closes the dialog
 */
function dialogContent(batch, leave) {
  const startButton =
    batch.phase === "asking" && batch.total > 0
      ? html`<button class="primary"
        @click=${() => batch.work()}>${batch.action.verb} ${count(batch.total, "run")}</button>`
      : nothing;
  return html`
      ${batch.phase === "counting" || batch.phase === "asking" ? confirmation(batch) : progress(batch)}
      <p class="buttons"><button autofocus @click=${leave}>${batch.phase === "working" ? "Stop" : "Close"}</button>
        ${startButton}</p>`;
}

/** @param {Batch} batch */
function confirmationTitle({ phase, action, total, openInterrupts }) {
  if (phase === "counting") return `Counting… ${count(total, "run")} so far`;
  if (total > 0) return `${action.verb} ${count(total, "run")}?`;
  return openInterrupts ? "No run of this filter is open" : `No run of this filter can be ${action.done}`;
}

/** @param {Batch} batch */
function confirmation(batch) {
  const { phase, action } = batch;
  const title = confirmationTitle(batch);
  const choice = phase === "asking" && action.leavesInterrupts ? interruptsChoice(batch) : nothing;
  return html`<h2 id="bulk-title" aria-live="polite">${title}</h2><p>${action.effect}</p>${choice}`;
}

/** @param {Batch} batch */
function interruptsChoice(batch) {
  const include = (/** @type {Event} */ e) =>
    batch.includeInterrupts(/** @type {HTMLInputElement} */ (e.target).checked);
  const checkbox = canCancelInterrupts()
    ? html`<p><label><input type="checkbox" @change=${include}> Cancel open interrupts, too</label></p>`
    : nothing;
  return html`${checkbox}
    ${batch.withInterrupts ? nothing : openInterruptsWarning(batch.openInterrupts)}`;
}

/** @param {number | undefined} n */
function openInterruptsWarning(n) {
  const fact =
    n === undefined ? "Interrupts can still be open" : `${count(n, "interrupt")} ${n === 1 ? "stays" : "stay"} open`;
  return n === 0 ? nothing : html`<p class="warn" role="status">${fact}. A later approval continues the work.</p>`;
}

/** @param {Batch} batch */
function progress({ phase, action, total, done, needless, refused, stalled, openInterrupts }) {
  const decided = done + needless + refused.length;
  const parts = [
    `${number(done)} ${action.done}`,
    needless > 0 && `${number(needless)} ${action.needless}`,
    refused.length > 0 && `${number(refused.length)} refused`,
  ];
  const ending = decided < total ? "Stopped" : "Done";
  const title = phase === "working" ? "Keep this page open" : ending;
  const rejections = refused
    .slice(0, maxListedRejections)
    .map(
      ({ runId, why }) =>
        html`<li><a href="/ui/runs/${encodeURIComponent(runId)}" target="_blank">${runId}</a>: ${why}</li>`,
    );
  const stallWarning =
    stalled && phase === "working"
      ? html`<p class="warn" role="alert">The node does not respond at the moment. The page tries again.</p>`
      : nothing;
  return html`<h2 id="bulk-title" aria-live="polite">${title}</h2>
    <progress aria-label="Progress" max=${total} value=${decided}></progress>
    <p>${number(decided)} of ${count(total, "run")}: ${parts.filter(Boolean).join(", ")}.</p>
    ${phase === "over" ? openInterruptsWarning(openInterrupts) : nothing}
    ${stallWarning}
    ${refused.length === 0 ? nothing : html`<ul aria-label="Refused runs">${rejections}</ul>`}`;
}

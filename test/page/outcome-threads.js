// @ts-check
// Generates threads whose calls have each outcome, and notes what every view must say about them.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Runlog } from "../../js/index.js";
import { api, call, cluster, message, post, result, until, Writer } from "./stage.js";

/**
 * @typedef {object} WantedCall
 * @property {string} id it is also the name of its tool
 * @property {string} outcome
 * @property {string[]} runs that have made or continued it
 * @property {boolean} [hasExpired]
 */
/** @typedef {{runId: string, verdict: string, begun: boolean, runStatus: string}} WantedDecision */
/** @typedef {{interruptId: string, verdict?: string, earlier: WantedDecision[]}} WantedInterrupt */

/**
 * Runs a command, and returns what it prints.
 * @param {string[]} args
 */
export const command = async (...args) =>
  (await promisify(execFile)(cluster.binary, [...args, "--server", cluster.urls[0]])).stdout;

const finished = { type: "RUN_FINISHED" };
const failure = { type: "RUN_ERROR", message: "The model is down." };

/** @param {string} id */
const failedResult = (id) => ({ ...result(id, "declined"), metadata: { failed: true } });

/** @param {string} runId */
export const ended = (runId) =>
  until(`the end of ${runId}`, async () => (await api(`/v1/runs/${runId}?consistency=linearizable`)).ended);

/** Serves the agent "payer", whose tool fails as often as its input says. Returns the function that stops it. */
export function servePayer() {
  /** @type {Map<string, number>} */
  const attempts = new Map();
  const stopping = new AbortController();
  const served = new Runlog(cluster.urls).serve(
    async (run) => {
      const { id, failures } = /** @type {any} */ (run.input);
      await run.step("model", (step) => void step.toolCall(id, id, {}));
      await run.tool(id, () => {
        attempts.set(id, (attempts.get(id) ?? 0) + 1);
        if (Number(attempts.get(id)) <= failures) throw new Error("the bank is down");
        return "paid";
      });
    },
    { agent: "payer", signal: stopping.signal },
  );
  return () => {
    stopping.abort();
    return served;
  };
}

export class GeneratedThread {
  /** @type {WantedCall[]} */
  calls = [];
  /** @type {WantedInterrupt[]} without expired ones */
  interrupts = [];
  /** @type {string[]} */
  runs = [];
  /** @type {{runId: string, words: string}[]} the turns that have a note */
  unfinished = [];

  /**
   * @param {string} id
   * @param {() => number} random
   */
  constructor(id, random) {
    this.id = id;
    this.random = random;
  }

  /**
   * @template T
   * @param {T[]} choices
   */
  pick = (choices) => choices[Math.floor(this.random() * choices.length)];

  /** Writes each kind of turn, in a random order. */
  async write() {
    const turns = [
      () => this.#plain("succeeded", (id) => [result(id, "found"), finished]),
      () => this.#plain("failed", (id) => [failedResult(id), finished]),
      () => this.#plain("interrupted", () => [failure]),
      () => this.#plain("open", () => [finished]),
      () => this.#stopped(),
      () => this.#retried(),
      () => this.#expired(),
      () => this.#approval(0, "none"),
      () => this.#approval(0, "deny"),
      () => this.#approval(0, this.pick(["pay", "decline"])),
      () => this.#approval(this.pick([1, 2]), "none"),
      () => this.#approval(this.pick([1, 2, 3]), this.pick(["pay", "decline", "deny"])),
    ];
    while (turns.length > 0) await turns.splice(Math.floor(this.random() * turns.length), 1)[0]();
  }

  /**
   * @param {any[]} events
   * @param {object[]} [resume] without it, the run begins with a user's message
   */
  async #run(events, resume) {
    const runId = `${this.id}-${this.runs.length}`;
    const messages = [{ id: `${runId}-asks`, role: "user", content: this.pick(["Go on", "## Assistant", "a\n---"]) }];
    await (await Writer.create(runId, { threadId: this.id, input: resume ? { resume } : { messages } })).add(...events);
    this.runs.push(runId);
    if (events.at(-1) === failure) this.unfinished.push({ runId, words: "failed" });
    return runId;
  }

  /** @param {string} outcome */
  #newCall(outcome) {
    /** @type {WantedCall} */
    const wanted = { id: `${this.id}-call${this.calls.length}`, outcome, runs: [] };
    this.calls.push(wanted);
    return wanted;
  }

  /**
   * @param {string} outcome
   * @param {(id: string) => object[]} end
   */
  async #plain(outcome, end) {
    const { id, runs } = this.#newCall(outcome);
    runs.push(await this.#run([...call(id, id, "{}"), ...end(id)]));
  }

  async #stopped() {
    const cancelled = { type: "RUN_FINISHED", outcome: { type: "cancelled" } };
    const runId = await this.#run([...message(`${this.id}-half`, "Your refund is"), cancelled]);
    this.unfinished.push({ runId, words: "was stopped" });
  }

  /** A real host fails in its tool. Each of the retries but the last fails, too. */
  async #retried() {
    const retries = this.pick([1, 2]);
    const isPaid = this.random() < 0.75;
    const { id, runs } = this.#newCall(isPaid ? "succeeded" : "failed");
    const input = { id, failures: isPaid ? retries : retries + 1 };
    let { runId } = await post("/v1/runs", { threadId: this.id, agent: "payer", input }, { "Idempotency-Key": id });
    for (;;) {
      await ended(runId);
      if (runs.push(runId) > retries) break;
      ({ runId } = await post(`/v1/runs/${runId}/retry`, {}));
    }
    this.runs.push(...runs);
    if (!isPaid) this.unfinished.push({ runId, words: "failed" });
  }

  /** @param {object} [fields] of the interrupt */
  async #ask(fields) {
    const wanted = this.#newCall("waiting");
    const { id } = wanted;
    const interrupts = [{ id, reason: "tool_approval", toolCallId: id, ...fields }];
    wanted.runs.push(
      await this.#run([...call(id, id, "{}"), { ...finished, outcome: { type: "interrupt", interrupts } }]),
    );
    return wanted;
  }

  async #expired() {
    (await this.#ask({ expiresAt: "2020-01-01T00:00:00Z" })).hasExpired = true;
  }

  /**
   * @param {number} reopenings
   * @param {string} last the decision whose run succeeds, or "none"
   */
  async #approval(reopenings, last) {
    const wanted = await this.#ask();
    /** @type {WantedInterrupt} */
    const interrupt = { interruptId: wanted.id, earlier: [] };
    this.interrupts.push(interrupt);
    while (interrupt.earlier.length < reopenings) {
      const kind = this.pick(["pay", "decline", "deny", "cut off", "no host"]);
      const begun = kind !== "no host";
      const runId = await (begun ? this.#decide(wanted, kind, failure) : this.#lose(wanted, interrupt.earlier.length));
      const verdict = kind === "deny" ? "denied" : "approved";
      interrupt.earlier.push({ runId, verdict, begun, runStatus: begun ? "failed" : "lost" });
    }
    if (last === "none") return;
    await this.#decide(wanted, last, finished);
    interrupt.verdict = last === "deny" ? "denied" : "approved";
  }

  /**
   * @param {WantedCall} wanted
   * @param {string} kind
   * @param {object} end of the run
   */
  async #decide(wanted, kind, end) {
    const { id, outcome } = wanted;
    const approved = kind !== "deny";
    const payload = this.pick([{ approved }, { decisions: [{ type: approved ? "approve" : "reject" }] }]);
    const events = [];
    if (kind === "pay" && outcome !== "succeeded") {
      events.push(result(id, "paid"));
      wanted.outcome = "succeeded";
    } else if (kind === "decline" && outcome !== "succeeded") {
      events.push(failedResult(id));
      wanted.outcome = "failed";
    } else if (outcome === "waiting" || outcome === "denied") {
      // A denial undoes neither a result nor the doubt after a run that was cut off.
      if (!approved && end === finished) events.push(result(id, "Not done."));
      wanted.outcome = approved ? "interrupted" : "denied";
    }
    const runId = await this.#run([...events, end], [{ interruptId: id, status: "resolved", payload }]);
    wanted.runs.push(runId);
    return runId;
  }

  /**
   * Approves with the command, while no host runs.
   * @param {WantedCall} wanted
   * @param {number} reopenings
   */
  async #lose(wanted, reopenings) {
    const name = reopenings > 0 ? `${wanted.id}@${reopenings}` : wanted.id;
    const runId = (
      await command("interrupts", "decide", wanted.runs[0], "--approve", name, "--takeover", "1ms")
    ).trim();
    await ended(runId);
    if (wanted.outcome === "denied") wanted.outcome = "waiting";
    wanted.runs.push(runId);
    this.runs.push(runId);
    this.unfinished.push({ runId, words: "was lost" });
    return runId;
  }
}

// Performs the programs of ../program.js in JavaScript.
import { setTimeout as sleep } from "node:timers/promises";
import { PublicError, StepFailed, StepInterrupted } from "../../../js/index.js";
import { historyFor } from "../../../js/models.js";
import { natives, Probe } from "./natives.js";
import { ask, tell } from "./suite.js";

/** @import { Instruction, Parallel, Program, Race, Step, Try } from "../program.js" */

class Refusal extends Error {
  name = "Refusal";
  status = 402;

  /**
   * @param {string} message
   * @param {string} code
   */
  constructor(message, code) {
    super(message);
    this.code = code;
  }
}

/** @param {Promise<unknown>} step */
async function outcomeOf(step) {
  try {
    const value = await step;
    return { value: typeof value === "string" && value.length > 100_000 ? { bytes: value.length } : value };
  } catch (error) {
    if (!(error instanceof StepFailed)) throw error;
    if (error instanceof StepInterrupted) return { interrupted: true, code: error.code };
    const { name, message, code, status } = error.cause ?? {};
    return {
      error: error.message,
      code: error.code,
      runId: error.runId,
      cause: { name, message, code, status },
      refusal: name === "Refusal",
    };
  }
}

/**
 * @param {Step} it
 * @returns {import("../../../js/index.js").StepOptions}
 */
function optionsOf({ once, timeoutMs, retry }) {
  const when = retry?.unless ? (/** @type {any} */ error) => error.code !== retry.unless : undefined;
  return { repeat: !once, timeoutMs, retry: retry && { attempts: retry.attempts, delayMs: retry.delayMs, when } };
}

/** @param {any} run */
function inputsOf(run) {
  try {
    return [run.input, run.firstInput];
  } catch (error) {
    if (/** @type {any} */ (error).code !== "no_first_input") throw error;
    return [{ ...run }.input, null];
  }
}

/** Performs a program in one scope: the agent, or the function of a step. */
export class Interpreter {
  /**
   * What the agent returns.
   * @type {unknown}
   */
  result;
  /** Whether other steps of this scope can be open. An inbox that waits then needs a signal. */
  #hasBranches = false;

  /**
   * @param {number} job
   * @param {import("../../../js/index.js").RecordContext} run
   * @param {AbortSignal} signal of the scope
   */
  constructor(job, run, signal = run.signal) {
    this.job = job;
    this.run = run;
    this.signal = signal;
  }

  /** @param {Program} program */
  async perform(program = []) {
    for (const it of program) await this.#do(it);
  }

  /**
   * @param {Instruction} it
   * @param {AbortSignal} [listens] ends an inbox
   */
  async #do(it, listens = this.run.signal) {
    const { job, run } = this;
    switch (it.op) {
      case "step":
        return this.#report(
          it,
          run.step(it.name, (step) => this.#work(it, step), optionsOf(it)),
        );
      case "tool":
        return this.#report(
          it,
          run.tool(it.name, (step) => this.#work(it, step), optionsOf(it)),
        );
      case "quick":
        return this.#report(
          it,
          run.step(it.name, () => (it.bytes ? "x".repeat(it.bytes) : it.label), { repeat: !it.once }),
        );
      case "nap":
        await run.sleep(it.name, it.ms ?? new Date(Number(it.until)));
        return tell(job, "got", { label: it.label, value: null, at: Date.now() });
      case "inbox": {
        const signal = this.#hasBranches && it.waitMs ? listens : undefined;
        return tell(job, "got", { label: it.label, value: await run.inbox(it.name, { waitMs: it.waitMs, signal }) });
      }
      case "call":
        return this.#report(
          it,
          run.call(it.name, it.input, { agent: it.agent, limit: it.limit, timeoutMs: it.timeoutMs }),
        );
      case "defer":
        return this.#report(
          it,
          run.defer(it.name, it.input, { agent: it.agent, limit: it.limit, on: /** @type {any} */ (it.on) }),
        );
      case "usage":
        return this.#report(it, run.usage(it.name));
      case "return":
        return (this.result = it.bytes ? "x".repeat(it.bytes) : it.value);
      case "native":
        return (this.result = await natives[it.name](run, new Probe(job)));
      case "pause":
        return ask(job, "gate", { label: it.label }, this.signal);
      case "sleep":
        return sleep(it.ms);
      case "parallel":
        return this.#parallel(it);
      case "race":
        return this.#race(it);
      case "changed":
        return this.#follow(it, (await run.changed(it.name)) ? 0 : 1, 0);
      case "ignore":
        return this.perform(it.inner).catch(() => {});
      case "try":
        return this.#try(it);
      case "prompt":
        return tell(job, "history", await historyFor(run, "openai"));
      case "history":
        return tell(job, "history", { messages: (await run.history()).messages });
      case "approved":
        return tell(job, "got", {
          label: "approved",
          value: (await run.history()).interrupts.flatMap(({ toolCall }) => toolCall ?? []),
        });
      case "inputs":
        return tell(job, "got", { label: "inputs", value: inputsOf(run) });
      case "fail":
        throw it.panics
          ? "the program fails"
          : it.public
            ? new PublicError(it.public, "the program fails")
            : new Error("the program fails");
    }
  }

  /**
   * @param {{ label: string, uncaught?: boolean }} it
   * @param {Promise<unknown>} step
   */
  async #report({ label, uncaught }, step) {
    tell(this.job, "got", { label, ...(await outcomeOf(step)) });
    if (uncaught) await step;
  }

  /**
   * @param {Step} it
   * @param {import("../../../js/index.js").Step} step
   */
  async #work({ label, ...it }, step) {
    const signal = it.deaf ? undefined : step.signal;
    const word = await ask(this.job, "began", { label, key: step.key, attempt: step.attempt }, signal);
    if (it.tokens)
      step.usage({ provider: "p", model: "m", inputTokens: it.tokens, outputTokens: 1, cachedInputTokens: 2 });
    for (const length of it.progress ?? []) step.progress("data-progress", "x".repeat(length));
    if (it.thinks) step.reasoning(word);
    if (it.speaks) step.text(word);
    for (const id of it.calls ?? []) step.toolCall(id, "f", { word });
    step.emit({ type: "CUSTOM", name: label, value: word });
    if (it.asks)
      this.run.interrupt(label, {
        message: word,
        needs: it.needs,
        expects: it.expects,
        expiresAt: it.expiresMs ? new Date(Date.now() + it.expiresMs) : undefined,
      });
    await new Interpreter(this.job, this.run, step.signal).perform(it.inner);
    const verdict = await ask(this.job, "gate", { label }, signal);
    try {
      if (it.speaks) step.text(".");
    } finally {
      if (it.deaf) tell(this.job, "note", { label });
    }
    if (!it.fails && verdict !== "fail") return it.json ? { word } : word;
    if (it.public) throw new PublicError(it.public, word);
    throw it.panics
      ? word
      : Object.assign(it.code ? new Refusal(word, it.code) : new Error(word), { retryAfterMs: it.retryAfterMs });
  }

  /** @param {Parallel} it */
  async #parallel({ branches, eager }) {
    this.#hasBranches = true;
    const performed = branches.map((branch) => this.perform(branch));
    if (!eager) await Promise.allSettled(performed);
    await Promise.all(performed);
  }

  /** @param {Race} it */
  async #race(it) {
    this.#hasBranches = true;
    const over = new AbortController();
    const firsts = it.branches.map(([first], branch) => this.#do(first, over.signal).then(() => branch));
    await this.#follow(it, await Promise.race(firsts).finally(() => over.abort()), 1);
  }

  /**
   * @param {{ label: string, branches: Program[] }} it
   * @param {number} branch
   * @param {number} from
   */
  #follow({ label, branches }, branch, from) {
    tell(this.job, "chose", { label, branch });
    return this.perform(branches[branch].slice(from));
  }

  /** @param {Try} it */
  async #try(it) {
    try {
      await this.perform(it.inner);
    } catch (error) {
      if (!(error instanceof StepFailed)) throw error;
      await this.perform(it.catch);
      if (it.public) throw new PublicError(it.public, "the program gives up", { cause: error });
      if (it.rethrows) throw it.wraps ? new Error("the program fails", { cause: error }) : error;
    }
  }
}

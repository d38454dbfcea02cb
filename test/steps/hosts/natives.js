// Programs as people write them in JavaScript. ../endings/habits.js and ../waits/inboxes.js say what they must do.
import { StepFailed } from "../../../js/index.js";
import { ask, tell } from "./suite.js";

/** @import { RecordContext, Step, StepRunner } from "../../../js/index.js" */

/** Shows the test what a program does. */
export class Probe {
  #job;

  /** @param {number} job */
  constructor(job) {
    this.#job = job;
  }

  /**
   * Returns the function of a step. It waits at its gate, and returns its label.
   * @param {string} label
   */
  effect(label, { deaf = false } = {}) {
    return async (/** @type {Step} */ { key, attempt, signal }) => {
      await ask(this.#job, "began", { label, key, attempt }, deaf ? undefined : signal);
      await ask(this.#job, "gate", { label }, deaf ? undefined : signal);
      return label;
    };
  }

  /** @param {string} label */
  note(label) {
    tell(this.#job, "note", { label });
  }

  /**
   * Notes the messages that an inbox has returned.
   * @param {Record<string, any>[]} inputs
   */
  heard(inputs) {
    for (const { messages } of inputs) this.note(messages[0].content);
  }
}

const hourMs = 3_600_000;
const never = () => new Promise(() => {});

/**
 * @param {StepRunner} run
 * @param {AbortSignal} [signal] is needed beside other steps
 */
const message = (run, signal) => run.inbox("message", { waitMs: hourMs, signal });

/**
 * Waits for a message, and has the last effect.
 * @param {StepRunner} run
 * @param {Probe} probe
 * @param {AbortSignal} [signal]
 */
async function finish(run, probe, signal) {
  await message(run, signal);
  return run.step("last", probe.effect("last"));
}

/**
 * The program without any habit.
 * @param {StepRunner} run
 * @param {Probe} probe
 * @param {AbortSignal} [signal]
 */
async function order(run, probe, signal) {
  await run.step("work", probe.effect("work"));
  return finish(run, probe, signal);
}

/**
 * @param {Probe} probe
 * @param {Promise<unknown>} step must fail
 */
async function expectFailure(probe, step) {
  await step.then(
    () => probe.note("no failure"),
    (error) => error instanceof StepFailed || Promise.reject(error),
  );
}

/** @returns {number} */
const recurse = () => 1 + recurse();

/** Values that code throws, and that are hard to describe. */
const oddErrors = [
  null,
  undefined,
  Symbol("odd"),
  1n,
  Object.create(null),
  Object.defineProperty(new Error(), "message", { get: () => recurse() }),
  ((error) => Object.assign(error, { cause: error, code: error }))(new Error("its own cause")),
];

/** @type {Record<string, (run: RecordContext, probe: Probe) => Promise<unknown>>} */
export const natives = {
  async "catches all errors in a loop"(run, probe) {
    for (let errors = 1; ; errors++) {
      try {
        return await order(run, probe);
      } catch {
        if (errors === 1000) probe.note("spins");
      }
    }
  },

  async "catches all errors, and refunds"(run, probe) {
    try {
      return await order(run, probe);
    } catch {
      await run.step("refund", probe.effect("refund")).catch(() => {});
      return "refunded";
    }
  },

  async "gives up at any error"(run, probe) {
    return order(run, probe).catch(() => Promise.reject(new Error("no order")));
  },

  async "awaits late"(run, probe) {
    const deliver = async () => {
      await run.step("other", probe.effect("other"));
      await run.sleep("delivery", 7000);
    };
    const [ordered, delivered] = [order(run, probe, run.signal), deliver()];
    const result = await ordered;
    await delivered;
    return result;
  },

  async "awaits a failure late"(run, probe) {
    const check = async () => void (await run.step("other", () => Promise.reject(new Error("out of stock"))));
    const [ordered, checked] = [order(run, probe, run.signal), check()];
    const result = await ordered;
    await expectFailure(probe, checked);
    return result;
  },

  async "nests finally"(run, probe) {
    try {
      try {
        return await order(run, probe);
      } finally {
        probe.note("inner finally");
        await run.step("close", probe.effect("close"));
      }
    } finally {
      probe.note("outer finally");
      await run.step("unlock", probe.effect("unlock"));
    }
  },

  async "uses threads"(run, probe) {
    const inTimer = (/** @type {string} */ name) =>
      new Promise((resolve) => setTimeout(() => resolve(run.step(name, probe.effect(name)))));
    await run.step("both", () => Promise.all(["other", "work"].map(inTimer)));
    return finish(run, probe);
  },

  async "panics in a step"(run, probe) {
    await expectFailure(probe, run.step("recurse", recurse));
    await expectFailure(
      probe,
      run.step("callback", () => new Promise(() => setTimeout(recurse))),
    );
    for (const error of oddErrors)
      await expectFailure(
        probe,
        run.step("throw", () => Promise.reject(error)),
      );
    return order(run, probe);
  },

  async "panics outside steps"(run, probe) {
    await order(run, probe);
    throw undefined;
  },

  async "hangs in a step"(run, probe) {
    await run.step("work", probe.effect("work", { deaf: true }));
    return finish(run, probe);
  },

  async "hangs in a step with a timeout"(run, probe) {
    await expectFailure(probe, run.step("hang", never, { timeoutMs: 50 }));
    return order(run, probe);
  },

  async "hangs after any error"(run, probe) {
    return order(run, probe).catch(never);
  },

  async "an inbox loses a race"(run, probe) {
    const over = new AbortController();
    const waits = [message(run, over.signal), run.sleep("deadline", 50)];
    probe.heard((await Promise.race(waits).finally(() => over.abort())) ?? []);
    await run.step("work", probe.effect("work"));
    await run.step("last", probe.effect("last"));
  },

  async "an inbox listens beside steps"(run, probe) {
    const listener = message(run, run.signal).then((inputs) => probe.heard(inputs));
    for (const name of ["other", "work"]) await run.step(name, probe.effect(name));
    await listener;
  },
};

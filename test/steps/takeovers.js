// Programs whose first host is killed at each of its gates. promises.js has what must hold at the end.
import assert from "node:assert/strict";
import { play } from "./play.js";
import { changed, gatesOf, model, nap, parallel, pause, race, sleep, step, timeout, tool } from "./program.js";
import { checkPromises } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { First, Thread } from "./play.js"
 * @typedef {object} Takeover
 * @property {import("./program.js").Program} program
 * @property {string[]} [order] in which the first host passes the gates. The default is the order of the program
 * @property {string[]} [slow] steps whose gates the first host must reach before it passes a gate
 * @property {RegExp} [first] matches the hosts that can begin the run. The default is all
 * @property {RegExp} [later] matches the hosts that can continue it
 * @property {boolean} [everyPair] it is played with all pairs of languages, also without STEPS_PAIRS
 * @property {string} [status] at the end. The default is completed
 */

/** Go does not promise the winners of races, nor the counts of names that goroutines share. */
const ordered = { first: /JavaScript|Python/, later: /JavaScript|Python/ };

/** @type {Record<string, Takeover>} */
export const takeovers = {
  "a model, two parallel tools and a model": {
    program: [
      { ...model("plan", "charge", "email"), thinks: true },
      pause("between"),
      parallel([tool("charge", { json: true })], [tool("email")]),
      { ...model("answer"), thinks: true },
      pause("last"),
    ],
    order: ["plan", "between", "email", "charge", "answer", "last"],
  },
  "names and results with special characters": {
    program: [
      model("é😀", "a/#%"),
      tool("a/#%", { inner: [step('"50%"#1/')] }),
      step("%changed:x", { json: true }),
      pause("last"),
    ],
  },
  "a failure is a result, and withdraws the text": {
    program: [
      { ...model("first try", "never"), fails: true },
      model("second try", "pay"),
      tool("pay", { fails: true }),
      pause("last"),
    ],
  },
  "repeat: false": {
    program: [
      model("plan", "mail"),
      tool("mail", { once: true, speaks: true }),
      step("notify", { once: true }),
      model("answer"),
    ],
  },
  "the name of an inner step counts only inside its step": {
    program: [
      model("plan", "research"),
      tool("research", {
        json: true,
        inner: [model("inner"), step("deep", { inner: [model("deepest"), step("send", { once: true })] })],
      }),
      model("answer"),
    ],
  },
  "parallel branches with an outer step each": {
    program: [
      parallel([step("a", { inner: [model("a1"), model("a2")] })], [step("b", { inner: [model("b1"), model("b2")] })]),
      pause("last"),
    ],
    order: ["b1", "a1", "a2", "b2", "b", "a", "last"],
  },
  "parallel branches with their own names": {
    program: [parallel([step("a1"), step("a2")], [step("b1"), step("b2", { once: true })]), pause("last")],
    order: ["b1", "a1", "a2", "b2", "last"],
  },
  "an interrupt in a step that a later host skips": {
    program: [step("outer", { inner: [step("ok", { asks: true })] }), pause("last")],
    status: "waiting",
  },
  "branches that share a name get their own results": {
    ...ordered,
    program: [
      parallel(
        ...["ann", "bob", "eve"].map((who) => [
          step(`find ${who}`, { name: "find" }),
          step(`bill ${who}`, { name: "bill" }),
        ]),
      ),
      pause("last"),
    ],
    order: ["find eve", "find bob", "bill bob", "find ann", "bill ann", "bill eve", "last"],
  },
  "branches inside a tool share a name": {
    ...ordered,
    program: [
      model("plan", "both"),
      tool("both", { inner: [parallel([step("a"), model("about a")], [step("b"), model("about b")])] }),
    ],
    order: ["plan", "b", "a", "about a", "about b", "both"],
  },
  "a race keeps its winner": {
    ...ordered,
    program: [race("offer", [step("slow"), step("book slow")], [step("fast"), step("book fast")]), pause("last")],
    order: ["fast", "slow", "book fast", "last"],
  },
  "a race keeps its winner, also if no step has followed": {
    ...ordered,
    program: [
      race(
        "offer",
        [step("slow"), step("book slow")],
        [step("fast", { fails: true }), pause("decided"), step("book fast")],
      ),
    ],
    order: ["fast", "slow", "decided", "book fast"],
  },
  "a timer that has won wins again": {
    ...ordered,
    program: [race("limit", [step("slow"), step("use")], [pause("timer"), step("fallback")]), pause("last")],
    slow: ["slow"],
    order: ["timer", "fallback", "slow", "last"],
  },
  "a cancelled step never runs again, also in a goroutine": {
    first: /^Python/,
    later: /Go/,
    program: [timeout("limit", [model("slow"), step("use")], [pause("timer"), step("fallback")]), pause("last")],
    slow: ["slow"],
    order: ["timer", "fallback", "last"],
  },
  "a cancelled step never runs again": {
    first: /^Python/,
    later: ordered.later,
    program: [timeout("limit", [model("slow"), step("use")], [pause("timer"), model("fallback")]), pause("last")],
    slow: ["slow"],
    order: ["timer", "fallback", "last"],
  },
  "a step that was in time is in time again": {
    program: [timeout("limit", [step("quick"), step("use")], [sleep(600_000), step("fallback")]), pause("last")],
    order: ["quick", "use", "last"],
  },
  "a race of waits keeps its winner, also if only the later host cancels the loser": {
    everyPair: true,
    program: [
      timeout("limit", [nap("night", 600_000), step("late")], [nap("moment", 10), step("soon")]),
      pause("last"),
    ],
    order: ["soon", "last"],
  },
  "changed is true in a new run": {
    program: [
      step("a"),
      changed("v2", [step("new")], [step("old")]),
      step("b", { inner: [changed("inner v2", [step("inner new")], [], "v2")] }),
      changed("v2 again", [pause("last")], [], "v2"),
    ],
    order: ["a", "new", "inner new", "b", "last"],
  },
};

/** @param {Takeover} scenario */
export const orderOf = ({ program, order }) => order ?? gatesOf(program);

/**
 * Returns a new run whose host was killed at a gate.
 * @param {Thread} thread
 * @param {Takeover} scenario
 * @param {string} gate
 * @param {Host} host
 */
async function killedAt(thread, scenario, gate, host) {
  const order = orderOf(scenario);
  const run = await thread.ask();
  const dead = run.start(host, "dies", scenario.program);
  for (const label of scenario.slow ?? []) await run.reach(dead, label);
  for (const label of order.slice(0, order.indexOf(gate))) await dead.pass(label);
  await run.reach(dead, gate);
  await run.kill(dead);
  return run;
}

/**
 * Kills the first host at a gate. If the language stays the same, one more host is killed after the program.
 * @param {import("./play.js").Stage} stage
 * @param {Takeover} scenario
 * @param {string} gate
 * @param {First} first
 * @param {Host} later
 */
export const playTakeover = (stage, scenario, gate, first, later) =>
  play(stage, async (thread) => {
    const { program, status } = scenario;
    const run = await (typeof first === "string" ? killedAt(thread, scenario, gate, first) : thread.restore(first));
    if (first === later) await run.killAt(later, [...program, pause("end")], "end");
    await run.done(run.start(later, "lives", program).openAll(), status);
    await checkPromises(run);
    if (run.steps.has(gate))
      assert.ok(
        run.jobs.some((job) => job.all("got", gate).length > 0),
        `${gate} gets an outcome`,
      );
  });

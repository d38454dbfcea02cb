// The rules of steps, checked with real hosts in Go, JavaScript and Python.
//
//   STEPS_LANGUAGES=Go,Python  only these languages
//   STEPS_SEEDS=500            more random programs of each kind
//   RUNLOG_SEED_OFFSET=7000    other random programs
//   STEPS_ONLY='habits.*drain' only the tests whose group and name match
//   RUNLOG_BREADTH=narrow      only each language with itself, and one ring of mixed pairs
//   STEPS_PAIRS=all            all scenarios for all pairs of languages
//   STEPS_WAITS=all            a kill after each write of the programs that wait, and 1,000 calls at once
import { after, before, describe, it } from "node:test";
import { seedOffset, startCluster } from "../../js/tests/stage.js";
import { approvals, playApproval } from "./approvals.js";
import { approvedCallsOf } from "./approved-calls.js";
import { deploys, playDeploy } from "./deploys.js";
import { cancels } from "./endings/cancels.js";
import { continuing } from "./endings/continuing.js";
import { defers } from "./endings/defers.js";
import { errors, playCauses } from "./endings/errors.js";
import { functions } from "./endings/functions.js";
import { habits, meetings, playHabit } from "./endings/habits.js";
import { limits } from "./endings/limits.js";
import { parallelFailures } from "./endings/parallel-failures.js";
import { questions } from "./endings/questions.js";
import { timeouts } from "./endings/timeouts.js";
import { generate, playGenerated } from "./generated.js";
import { allLanguages, buildHosts } from "./hosts.js";
import { firstInputs } from "./inputs.js";
import { Office } from "./office.js";
import { playOrders } from "./orders.js";
import { playOutage } from "./outages.js";
import { play } from "./play.js";
import { Processes } from "./processes.js";
import { reports } from "./reports.js";
import { chains, claimedRetries, playChain } from "./retrying.js";
import { rollouts } from "./rollouts.js";
import { servings } from "./serving.js";
import { stops } from "./stops.js";
import { storedThreadsOf } from "./stored-threads.js";
import { summaries } from "./summaries.js";
import { orderOf, playTakeover, takeovers } from "./takeovers.js";
import { calls } from "./waits/calls.js";
import { cuts, playCuts } from "./waits/cuts.js";
import { Cutter } from "./waits/cutter.js";
import { inboxes } from "./waits/inboxes.js";
import { retries } from "./waits/retries.js";
import { sleeps } from "./waits/sleeps.js";

/**
 * @import { Host, Language } from "./hosts.js"
 * @import { Stage } from "./play.js"
 * @typedef {[name: string, test: (stage: Stage) => Promise<void>]} Case
 */

const { STEPS_LANGUAGES, STEPS_SEEDS = "20", STEPS_ONLY = "", STEPS_PAIRS, STEPS_WAITS } = process.env;
const languages = allLanguages.filter((language) => STEPS_LANGUAGES?.includes(language) ?? true);
const narrow = process.env.RUNLOG_BREADTH === "narrow";

/**
 * Returns the host of the last release.
 * @type {(language: Language) => Host}
 */
const old = (language) => `old ${language}`;

/**
 * The first and the later host of a run.
 * @type {[Host, Host][]}
 */
const pairs = languages.flatMap((first, n) => {
  const all = STEPS_PAIRS === "all";
  const next = all ? languages : [...new Set([first, languages[(n + 1) % languages.length]])];
  const withOld = all ? languages : [first];
  return /** @type {[Host, Host][]} */ ([
    ...next.map((it) => [first, it]),
    ...(narrow ? [] : withOld).flatMap((it) => [
      [old(first), it],
      [first, old(it)],
    ]),
  ]);
});

/** The other pairs of languages get only the few scenarios that depend on both. */
const otherPairs = languages
  .flatMap((first) => languages.map((next) => /** @type {[Host, Host]} */ ([first, next])))
  .filter((pair) => !pairs.some((it) => String(it) === String(pair)));

/** A release also makes a host continue its own language, so a cut usually changes the language. */
const cutPairs = pairs.filter(
  ([first, next]) =>
    !`${first} ${next}`.includes("old") && (first !== next || STEPS_PAIRS === "all" || languages.length === 1),
);

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {Cutter} */
let cutter;
/** @type {Record<string, import("./hosts.js").Command>} */
let commands;
before(async () => {
  cluster = await startCluster({ single: true });
  cutter = await Cutter.start(cluster.urls[0]);
  commands = buildHosts(cluster.dir, languages);
});
after(async () => {
  await cutter?.stop();
  await cluster.stop();
});

/**
 * Runs cases with processes of their own. A kill waits until all jobs of its process are ready for it. So more cases
 * at once need fewer starts, and cases that wait long before a kill must not share a group with quick ones.
 * @param {string} title
 * @param {number} concurrency
 * @param {Iterable<Case>} cases
 */
function group(title, concurrency, cases) {
  const chosen = [...cases].filter(([name]) => new RegExp(STEPS_ONLY).test(`${title}: ${name}`));
  if (chosen.length === 0) return;
  describe(title, { concurrency }, () => {
    /** @type {Stage | undefined} */
    let stage;
    for (const [name, test] of chosen)
      it(name, () =>
        test((stage ??= { urls: cluster.urls, processes: new Processes(commands, cluster.urls, cutter.url) })),
      );
    after(() => stage?.processes.stop());
  });
}

/**
 * Returns the cases of tables whose hosts claim their runs.
 * @param {Record<string, typeof reports>} tables
 * @returns {Generator<Case>}
 */
function* inEachLanguage(tables) {
  for (const [subject, table] of Object.entries(tables)) {
    for (const [name, test] of Object.entries(table)) {
      for (const language of languages)
        yield [
          `${language}, ${subject}: ${name}`,
          (stage) => play(stage, (thread) => test(new Office(thread, language), cutter)),
        ];
    }
  }
}

/**
 * @param {(first: Host, next: Host) => Iterable<Case>} casesOf
 * @param {[Host, Host][]} chosen
 * @returns {Generator<Case>}
 */
function* inPairs(casesOf, chosen = pairs) {
  for (const [first, next] of chosen)
    for (const [name, test] of casesOf(first, next)) yield [`${first}, then ${next}: ${name}`, test];
}

/** @param {import("./deploys.js").Deploy} scenario */
const waits = ({ missing, slow }) => missing !== undefined || slow;

/**
 * Whether a pair also gets the scenarios in which the first language hardly matters.
 * @param {Host} first
 * @param {Host} next
 */
const inFull = (first, next) => first === next || STEPS_PAIRS === "all";

/**
 * @param {Host} first
 * @param {Host} next
 * @returns {Generator<Case>}
 */
function* slowDeploys(first, next) {
  for (const [name, scenario] of Object.entries(deploys)) {
    if (waits(scenario) && (inFull(first, next) || name === "a step is renamed"))
      yield [name, (stage) => playDeploy(stage, scenario, first, next)];
  }
}

/**
 * @param {Host} first
 * @param {Host} next
 * @returns {Generator<Case>}
 */
function* kills(first, next) {
  for (const [name, test] of Object.entries(stops)) {
    if (inFull(first, next) || name.includes("takeover"))
      yield [name, (stage) => play(stage, (thread) => test(thread, first, next))];
  }
  yield* takeoversOf(first, next, false);
  for (const [name, scenario] of Object.entries(deploys))
    if (!waits(scenario)) yield [name, (stage) => playDeploy(stage, scenario, first, next)];
  for (const [name, scenario] of Object.entries(approvals)) {
    yield [name, (stage) => playApproval(stage, scenario, first, next, false)];
    if (inFull(first, next))
      yield [`${name}, on another branch`, (stage) => playApproval(stage, scenario, first, next, true)];
  }
  for (const [name, chain] of Object.entries(chains))
    yield [`the retry of a run: ${name}`, (stage) => playChain(stage, chain, first, next)];
}

/**
 * @param {Host} first
 * @param {Host} next
 * @returns {Generator<Case>}
 */
function* forEveryPair(first, next) {
  yield* takeoversOf(first, next, true);
  yield ["errors have the same cause", (stage) => playCauses(stage, first, next)];
}

/**
 * @param {Host} first
 * @param {Host} next
 * @param {boolean} everyPair
 * @returns {Generator<Case>}
 */
function* takeoversOf(first, next, everyPair) {
  for (const [name, scenario] of Object.entries(takeovers)) {
    if (
      Boolean(scenario.everyPair) !== everyPair ||
      !(scenario.first?.test(first) ?? true) ||
      !(scenario.later?.test(next) ?? true)
    )
      continue;
    for (const gate of orderOf(scenario))
      yield [`${name}: killed at ${gate}`, (stage) => playTakeover(stage, scenario, gate, first, next)];
  }
}

/** @returns {Generator<Case>} */
function* orders() {
  for (const [n, hosts] of /** @type {Language[][]} */ ([
    ["JavaScript"],
    ["Python"],
    ["JavaScript", "Python"],
  ]).entries()) {
    if (!hosts.every((language) => languages.includes(language))) continue;
    for (let seed = (n + 1) * 1e6; seed < (n + 1) * 1e6 + Number(STEPS_SEEDS); seed++)
      yield [`random orders in ${hosts.join(" and ")}: seed ${seed}`, (stage) => playOrders(stage, seed, hosts)];
  }
}

/**
 * The oldest Python has no TaskGroup.
 * @returns {Generator<Case>}
 */
function* outages() {
  for (let seed = 0; seed < Number(STEPS_SEEDS); seed++) {
    for (const language of languages) {
      yield [
        `${language}: seed ${seed}`,
        (stage) => playOutage(stage, seed, language === "Python" ? "newest Python" : language),
      ];
    }
  }
}

/**
 * @param {Host} first
 * @param {Host} next
 * @returns {Case[]}
 */
function cutsOf(first, next) {
  const seed = STEPS_WAITS === "all" ? undefined : cutPairs.findIndex((pair) => pair[0] === first && pair[1] === next);
  return Object.entries(cuts).map(([name, scenario]) => [
    name,
    (stage) => playCuts(stage, cutter, scenario, first, next, seed),
  ]);
}

/**
 * @param {Host} first
 * @param {Host} next
 * @returns {Case[]}
 */
function summariesOf(first, next) {
  return Object.entries(summaries).map(([name, test]) => [
    name,
    (stage) => play(stage, (thread) => test(new Office(thread, first), next)),
  ]);
}

/** @returns {Generator<Case>} */
function* habitCells() {
  for (const [name, { only = allLanguages }] of Object.entries(habits)) {
    for (const language of languages.filter((it) => only.includes(it))) {
      for (const [what, meeting] of Object.entries(meetings))
        yield [`${language} ${name}, and meets ${what}`, (stage) => playHabit(stage, language, name, meeting)];
    }
  }
}

describe("steps", { concurrency: true }, () => {
  group("kills", 72, [
    ...inPairs(kills),
    ...inPairs(forEveryPair, narrow ? pairs : [...pairs, ...otherPairs]),
    ...orders(),
    ...languages.flatMap(approvedCallsOf),
  ]);
  group("deploys with long waits", 72, inPairs(slowDeploys));
  group("stored threads", 72, languages.flatMap(storedThreadsOf));
  group("hosts with old code", 6, inEachLanguage({ rollouts }));
  group("a kill after a write", STEPS_WAITS === "all" ? 4 : 12, inPairs(cutsOf, cutPairs));
  group(
    "claims",
    36,
    inEachLanguage({
      servings,
      reports,
      claimedRetries,
      sleeps,
      timeouts,
      inboxes,
      retries,
      calls,
      errors,
      continuing,
      parallelFailures,
      defers,
      cancels,
      questions,
      functions,
      firstInputs,
      limits,
    }),
  );
  group("summaries", 15, inPairs(summariesOf, cutPairs));
  group("habits", 24, habitCells());
  group("programs with outages", 30, outages());
  group(
    "generated programs",
    30,
    generate(seedOffset, Number(STEPS_SEEDS)).map((it) => [
      `seed ${it.seed}`,
      (stage) => playGenerated(stage, it, languages),
    ]),
  );
});

// Measures each system once in each round, and prints a table with the medians and ranges.
//
//   --rounds N      each round starts new servers (3)
//   --seconds S     the length of one measurement (3)
//   --chats N       the number of chats of the Python host (400)
//   --only A,B      some of js, python, restate, dbos, and answers (the most chats of the JavaScript host)
//   --write PAGE    the Markdown page whose table is replaced
import { parseArgs } from "node:util";
import { measureChats, mostChats } from "./chats.js";
import { measureRuns } from "./load.js";
import { Lab } from "./lab.js";
import { startDbos } from "./systems/dbos.js";
import { startRestate } from "./systems/restate.js";
import { startRunlog } from "./systems/runlog.js";
import { replaceTable, table } from "./table.js";
import { measureTakeover } from "./takeover.js";
/** @import { System } from "./load.js" */
/** @import { Figures, Rounds } from "./table.js" */

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    chats: { type: "string", default: "400" },
    only: { type: "string", default: "js,restate,python,dbos,answers" },
    write: { type: "string" },
  },
});
const [rounds, seconds, chats] = [options.rounds, options.seconds, options.chats].map(Number);

/** @param {System} system @returns {Promise<Figures>} */
async function measureSteps(system) {
  await measureRuns(system, { clients: 32, steps: 5, seconds: 2 * seconds }); // for the compilers and the caches
  const steps64 = await measureRuns(system, { clients: 64, steps: 50, seconds });
  const runs64 = await measureRuns(system, { clients: 64, steps: 1, seconds });
  const steps1 = await measureRuns(system, { clients: 1, steps: 50, seconds });
  const { startMs, resultMs } = await measureRuns(system, { clients: 1, steps: 1, seconds });
  const { serversCpuMs, hostCpuMs, clientCpuMs } = runs64;
  return { steps1: steps1.perSecond, steps64: steps64.perSecond, runs64: runs64.perSecond, startMs, resultMs, serversCpuMs, hostCpuMs, clientCpuMs };
}

/** @type {Record<string, (lab: Lab, round: number) => Promise<Figures>>} */
const measurements = {
  async js(lab, round) {
    const system = await startRunlog(lab, round, "js");
    return { ...(await measureSteps(system)), takeoverMs: await measureTakeover(system.urls) };
  },
  async python(lab, round) {
    const system = await startRunlog(lab, round, "python");
    return { ...(await measureSteps(system)), ...(await measureChats(system, chats, 2 * seconds)) };
  },
  restate: async (lab, round) => measureSteps(await startRestate(lab, round)),
  dbos: async (lab) => measureSteps(await startDbos(lab)),
  answers: async (lab, round) => ({ answers: await mostChats(await startRunlog(lab, round, "js"), 2 * seconds) }),
};

const names = options.only.split(",");
if (!(rounds >= 1 && seconds > 0 && chats >= 1) || !names.every((name) => name in measurements)) {
  throw new Error("the arguments are not valid: see the top of main.js");
}
/** @type {Rounds} */
const results = {};
for (let round = 0; round < rounds; round++) {
  for (const name of round % 2 ? names.toReversed() : names) {
    const lab = new Lab(name);
    const figures = await measurements[name](lab, round);
    await lab.close();
    (results[name] ??= []).push(figures);
    console.error(`round ${round + 1}, ${name}:`, Object.entries(figures).map(([figure, value]) => `${figure} ${value.toFixed(2)}`).join(", "));
  }
}
const text = table(results, chats);
console.log(text);
if (options.write) replaceTable(options.write, text);

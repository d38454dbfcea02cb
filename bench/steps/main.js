// Measures each system once in each round, and prints a table with the medians and ranges.
//
//   --rounds N      each round starts new servers (3)
//   --seconds S     the length of one measurement (3)
//   --warm-up S     the seconds of full load before the steps are measured (60)
//   --chats N       the number of chats of the Python host (400)
//   --only A,B      some of js, python, restate, dbos, and answers (the most chats of the JavaScript host)
//   --loads A,B     some of steps64, runs64, steps1, runs1, takeover (only js), and chats (only python)
//   --write PAGE    the Markdown page whose table is replaced
import { parseArgs } from "node:util";
import { measureChats, mostChats } from "./chats.js";
import { measureRuns, warmUp } from "./load.js";
import { replaceTable } from "./markdown.js";
import { measureRounds } from "./rounds.js";
import { startDbos } from "./systems/dbos.js";
import { startRestate } from "./systems/restate.js";
import { startRunlog } from "./systems/runlog.js";
import { table } from "./table.js";
import { measureTakeover } from "./takeover.js";
/** @import { System } from "./load.js" */
/** @import { Figures, Measurement } from "./rounds.js" */

const allLoads = ["steps64", "runs64", "steps1", "runs1", "takeover", "chats"];

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    "warm-up": { type: "string", default: "60" },
    chats: { type: "string", default: "400" },
    only: { type: "string", default: "js,restate,python,dbos,answers" },
    loads: { type: "string", default: allLoads.join(",") },
    write: { type: "string" },
  },
});
const [rounds, seconds, chats] = [options.rounds, options.seconds, options.chats].map(Number);
const warmUpSeconds = Number(options["warm-up"]);
const [systems, loads] = [options.only.split(","), options.loads.split(",")];

/**
 * @param {System} system
 * @returns {Promise<Figures>}
 */
async function measureSteps(system) {
  /** @type {Figures} */
  const figures = { lastToFirstRuns: await warmUp(system, warmUpSeconds) };
  if (loads.includes("steps64")) {
    const { perSecond, ...cpu } = await measureRuns(system, { clients: 64, steps: 50, seconds });
    figures.steps64 = perSecond;
    figures.steps64ServersCores = (perSecond * cpu.serversCpuMs) / 1000;
    figures.steps64HostCores = (perSecond * cpu.hostCpuMs) / 1000;
    figures.steps64ClientCores = (perSecond * cpu.clientCpuMs) / 1000;
  }
  if (loads.includes("runs64")) {
    const runs64 = await measureRuns(system, { clients: 64, steps: 1, seconds });
    const { serversCpuMs, hostCpuMs, clientCpuMs } = runs64;
    Object.assign(figures, { runs64: runs64.perSecond, serversCpuMs, hostCpuMs, clientCpuMs });
  }
  if (loads.includes("steps1")) {
    figures.steps1 = (await measureRuns(system, { clients: 1, steps: 50, seconds })).perSecond;
  }
  if (loads.includes("runs1")) {
    const { startMs, resultMs } = await measureRuns(system, { clients: 1, steps: 1, seconds });
    Object.assign(figures, { startMs, resultMs });
  }
  return figures;
}

/** @type {Record<string, Measurement>} */
const measurements = {
  async js(lab, round) {
    const system = await startRunlog(lab, round, "js");
    const figures = await measureSteps(system);
    return loads.includes("takeover") ? { ...figures, takeoverMs: await measureTakeover(system.urls) } : figures;
  },
  async python(lab, round) {
    const system = await startRunlog(lab, round, "python");
    const figures = await measureSteps(system);
    return loads.includes("chats") ? { ...figures, ...(await measureChats(system, chats, 2 * seconds)) } : figures;
  },
  restate: async (lab, round) => measureSteps(await startRestate(lab, round)),
  dbos: async (lab) => measureSteps(await startDbos(lab)),
  answers: async (lab, round) => ({ answers: await mostChats(await startRunlog(lab, round, "js"), 2 * seconds) }),
};

const areKnown = systems.every((system) => system in measurements) && loads.every((load) => allLoads.includes(load));
if (!(rounds >= 1 && seconds > 0 && warmUpSeconds >= 0 && chats >= 1 && areKnown)) {
  throw new Error("the arguments are not valid: see the top of main.js");
}
const text = table(await measureRounds(measurements, systems, rounds), chats);
console.log(text);
if (options.write) replaceTable(options.write, "bench-steps", text);

// Measures the Python host and its peers once in each round, and prints a table with the ratios and their ranges.
//
//   --rounds N        each round starts new servers (3)
//   --seconds S       the least length of one measurement (2)
//   --warm-up S       the seconds of full load before the job `steps` is measured (60)
//   --only A,B        some of runlog, postgres (the peers with one server), and replica (with a synchronous replica)
//   --jobs A,B        some of steps, graph, create_agent, openai_agents and pydantic_ai
//   --source FOLDER   the Python package to measure (python/src of this checkout)
//   --profile FOLDER  runs the hosts under cProfile, and writes the profiles of the last round there
//   --write PAGE      the Markdown page whose table is replaced
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { markdownTable, ratio, replaceTable, short } from "./markdown.js";
import { measureRounds, median, valuesOf } from "./rounds.js";
import { startPostgres, startReplicatedPostgres } from "./systems/postgres.js";
import { startNodes } from "./systems/runlog.js";
/** @import { Lab } from "./lab.js" */
/** @import { Figures, Measurement, Rounds } from "./rounds.js" */

/**
 * The jobs of hosts/python/jobs.py. `clients` has the numbers of clients that work at once, one for each measurement.
 * @type {Record<string, { title: string, clients: number[], peer: "dbos" | "checkpointer", systems: string[] }>}
 */
const jobs = {
  steps: { title: "50 steps", clients: [1, 64], peer: "dbos", systems: ["postgres"] },
  graph: { title: "a graph of ten nodes", clients: [1, 32], peer: "checkpointer", systems: ["postgres", "replica"] },
  create_agent: { title: "`create_agent`", clients: [1, 32], peer: "checkpointer", systems: ["postgres", "replica"] },
  openai_agents: { title: "OpenAI Agents", clients: [1, 32], peer: "dbos", systems: ["postgres"] },
  pydantic_ai: { title: "Pydantic AI", clients: [1, 32], peer: "dbos", systems: ["postgres"] },
};
const peerTitles = { dbos: "DBOS", checkpointer: "checkpointer" };

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "2" },
    "warm-up": { type: "string", default: "60" },
    only: { type: "string", default: "runlog,postgres,replica" },
    jobs: { type: "string", default: Object.keys(jobs).join(",") },
    source: { type: "string", default: join(import.meta.dirname, "../../python/src") },
    profile: { type: "string" },
    write: { type: "string" },
  },
});
const [systems, chosenJobs] = [options.only.split(","), options.jobs.split(",")];

/**
 * Measures each job in a process of its own.
 * @param {Lab} lab
 * @param {string} system
 * @param {string[]} urls
 */
async function measureJobs(lab, system, urls) {
  const program = join(import.meta.dirname, "hosts/python/measure.py");
  const env = { ...process.env, PYTHONPATH: resolve(options.source) };
  const profile = options.profile ? ["--profile", resolve(options.profile, system)] : [];
  /** @type {Figures} */
  const figures = {};
  for (const job of chosenJobs.filter((job) => system === "runlog" || jobs[job].systems.includes(system))) {
    const { clients, peer } = jobs[job];
    const load = ["--seconds", options.seconds, "--clients", ...clients.map(String)];
    if (job === "steps") load.push("--warm-up", options["warm-up"]);
    const args = [program, system === "runlog" ? system : peer, job, ...urls, ...load, ...profile];
    const lines = (await lab.run(String(process.env.PYTHON), args, { env })).split("\n");
    for (const [line, count] of clients.entries()) {
      const { perSecond, hostCpuMs } = JSON.parse(lines[line]);
      figures[`${job}${count}.perSecond`] = perSecond;
      figures[`${job}${count}.hostCpuMs`] = hostCpuMs;
    }
  }
  return figures;
}

/** @type {Record<string, Measurement>} */
const measurements = {
  runlog: async (lab, round) => measureJobs(lab, "runlog", (await startNodes(lab, round)).urls),
  postgres: async (lab) => measureJobs(lab, "postgres", [(await startPostgres(lab)).url]),
  replica: async (lab) => measureJobs(lab, "replica", [(await startReplicatedPostgres(lab)).url]),
};

/**
 * @param {Rounds} rounds
 * @param {string} job
 * @param {string} system that of the peer
 * @param {number} clients
 */
function row(rounds, job, system, clients) {
  const [ours, theirs] = ["runlog", system].map((name) => ({
    perSecond: valuesOf(rounds, name, `${job}${clients}.perSecond`),
    hostCpuMs: valuesOf(rounds, name, `${job}${clients}.hostCpuMs`),
  }));
  /** @param {typeof ours} figures */
  const cell = ({ perSecond, hostCpuMs }) =>
    perSecond.length ? `${short(median(perSecond))}/s, ${short(median(hostCpuMs))} ms` : "";
  const peer = peerTitles[jobs[job].peer] + (system === "replica" ? " with a replica" : "");
  const ratios = [ratio(ours.perSecond, theirs.perSecond), ratio(ours.hostCpuMs, theirs.hostCpuMs)];
  return [jobs[job].title, String(clients), peer, cell(ours), cell(theirs), ...ratios];
}

/** @param {Rounds} rounds */
function table(rounds) {
  const head = ["job", "clients", "peer", "runlog", "the peer", "throughput to the peer", "CPU to the peer"];
  const body = chosenJobs.flatMap((job) =>
    jobs[job].systems.flatMap((system) => jobs[job].clients.map((clients) => row(rounds, job, system, clients))),
  );
  return markdownTable(head, body);
}

const areKnown = systems.every((system) => system in measurements) && chosenJobs.every((job) => job in jobs);
if (!(Number(options.rounds) >= 1 && Number(options.seconds) > 0 && areKnown)) {
  throw new Error("the arguments are not valid: see the top of python.js");
}
const text = table(await measureRounds(measurements, systems, Number(options.rounds)));
console.log(text);
if (options.write) replaceTable(options.write, "bench-python", text);

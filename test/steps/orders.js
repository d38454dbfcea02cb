// Random programs of parallel and raced steps, whose hosts are killed at random points. The next host must repeat the
// order of their results. Go does not promise that, so the programs of ./generated.js do not depend on it.
import { random } from "../../js/tests/stage.js";
import { play } from "./play.js";
import { model, parallel, pause, race, step, tool } from "./program.js";
import { checkPromises } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Instruction, Program } from "./program.js"
 */

/**
 * @param {(n: number) => number} below returns a random number from 0 to n - 1
 * @param {boolean} sharedNames
 * @returns {Program}
 */
function randomProgram(below, sharedNames) {
  let labels = 0;
  /** @type {string[]} */
  const calls = [];

  /**
   * @param {number} depth
   * @param {string} branch makes the names of a branch its own
   */
  const randomStep = (depth, branch) => {
    const label = `s${++labels}`;
    const options = {
      fails: below(6) === 0,
      once: below(6) === 0,
      json: below(3) === 0,
      speaks: below(3) === 0,
      inner: depth > 0 && below(4) === 0 ? sequence(depth - 1, "") : [],
    };
    if (below(4) > 0) return step(label, { ...options, name: branch + "xy"[below(2)] });
    calls.push(label);
    return tool(label, options);
  };

  /**
   * @param {number} depth
   * @param {string} branch
   * @returns {Instruction}
   */
  const instruction = (depth, branch) => {
    const kind = depth === 0 || labels > 14 ? "step" : ["step", "parallel", "race"][below(3)];
    if (kind === "step") return randomStep(depth, branch);
    const branches = Array.from({ length: 2 + below(2) }, (_, n) => (sharedNames ? "" : `${branch}${n}`));
    if (kind === "parallel") return parallel(...branches.map((name) => sequence(depth - 1, name)));
    return race(`r${++labels}`, ...branches.map((name) => [randomStep(0, name), ...sequence(depth - 1, name)]));
  };

  /**
   * @param {number} depth
   * @param {string} branch
   * @returns {Program}
   */
  const sequence = (depth, branch) => Array.from({ length: 1 + below(2) }, () => instruction(depth, branch));

  const body = [...sequence(2, ""), ...sequence(2, "")];
  return [model("plan", ...calls), ...body, pause("end")];
}

/**
 * Lets three hosts die, and a fourth one end the run. The seed decides the program and the choices. Which gates
 * are there to choose from also depends on timing.
 * @param {import("./play.js").Stage} stage
 * @param {number} seed
 * @param {Host[]} hosts take turns
 */
export function playOrders(stage, seed, hosts) {
  const next = random(seed);
  const below = (/** @type {number} */ n) => Math.floor(next() * n);
  // JavaScript starts nested branches depth first, and Python level by level. So they would count a shared name
  // differently.
  const program = randomProgram(below, hosts.length === 1);
  return play(stage, async (thread) => {
    const run = await thread.ask();
    for (let n = 0; n < 3; n++) {
      const job = run.start(hosts[n % hosts.length], "dies", program);
      await job.message("called");
      for (let gates = 1 + below(7); gates > 0; gates--) {
        await job.until("a gate", () => job.held.size > 0);
        const labels = [...job.held.keys()].filter((label) => label !== "end").sort();
        if (labels.length === 0) break;
        const label = labels[below(labels.length)];
        if (below(2) === 0) await job.pass(label);
        else job.open(label);
      }
      // The kill waits for other tests. A steal ends the appends of this host at once, also between two gates.
      const { epoch } = await thread.send("POST", `/v1/runs/${run.id}/lease`, {
        holder: "test",
        steal: true,
        ifEpoch: job.epoch,
      });
      await job.process.kill(job);
      await run.free(epoch);
    }
    await run.done(run.start(hosts[3 % hosts.length], "lives", program).openAll());
    await checkPromises(run);
  });
}

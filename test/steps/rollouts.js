// A host that claims a run whose records it cannot follow gives that run back.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { attemptsOf, stop } from "./office.js";
import { changed, step } from "./program.js";

/** @typedef {import("./office.js").Office} Office */

const oldCode = [step("charge"), step("deliver")];
const newCode = [changed("stock", [step("check")], []), ...oldCode];

/**
 * Returns a run whose first host had the new code, and has died in the last step.
 * @param {Office} office
 */
async function begun(office) {
  const { run, job } = await office.ask(newCode, { versions: { old: oldCode } });
  await run.killAt(office.host, newCode, "deliver");
  return { run, job: job.openAll() };
}

/** @type {Record<string, (office: Office) => Promise<void>>} */
export const rollouts = {
  async "the run waits for a host with the new code, also if that host is full"(office) {
    const { run, job } = await begun(office);
    const busy = await office.ask([step("work")]);
    // Until the new host is full.
    const { epoch } = await run.thread.send("POST", `${run.path}/lease`, { holder: "test", leaseMs: 600_000 });
    const newHost = office.serve({ concurrency: 1 });
    await busy.job.message("gate");
    await run.free(epoch);
    const oldHost = office.serve({ version: "old", maxTakeovers: 1 });
    await until("the old host has left the run", async () => {
      const state = await run.read();
      return state.ended || (state.epoch > epoch && state.lease?.state !== "held");
    });
    assert.deepEqual(attemptsOf(job), []);

    busy.job.openAll();
    assert.equal((await run.ended("completed")).epoch, epoch + 2, "the old host gets the run once");
    assert.deepEqual(attemptsOf(job), ["deliver 2"]);
    await Promise.all([stop(oldHost), stop(newHost)]);
  },

  async "the run fails if no other host is left"(office) {
    const { run, job } = await begun(office);
    const host = office.serve({ version: "old" });
    const { error } = await run.ended("failed", "steps_diverged");
    assert.match(error.message, /^An earlier host has called the step %changed:stock#1, and this host does not/);
    assert.deepEqual([job.all("called").length, attemptsOf(job)], [1, []]);
    await stop(host);
  },
};

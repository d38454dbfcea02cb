// A cluster that has forgotten an id begins its epochs at 1,000,000,001. No host may count them as takeovers.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startCluster, until } from "../../js/tests/stage.js";
import { allLanguages, buildHosts } from "./hosts.js";
import { attemptsOf, Office, stop } from "./office.js";
import { play } from "./play.js";
import { Processes } from "./processes.js";
import { step } from "./program.js";
import { checkPromises } from "./promises.js";

const languages = allLanguages.filter((language) => process.env.STEPS_LANGUAGES?.includes(language) ?? true);
const firstEpoch = 1_000_000_001;
const program = [step("plan"), step("work")];

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("./play.js").Stage} */
let stage;

/**
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 */
const send = (method, path, body) =>
  fetch(`${cluster.urls[0]}/v1${path}`, {
    method,
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });

before(async () => {
  cluster = await startCluster({ single: true, flags: ["--clock-offset=-48h"] });
  await until(
    "the level for forgetting",
    async () =>
      (await send("PUT", "/cluster/retention", { maxAgeMs: null, maxRuns: null, forgetAfterMs: 25 * 3_600_000 })).ok,
  );
  assert.ok(
    (
      await send(
        "POST",
        "/runs/old/events",
        ["RUN_STARTED", "RUN_FINISHED"].map((type) => ({ type, threadId: "old", runId: "old" })),
      )
    ).ok,
  );
  assert.ok((await send("DELETE", "/runs/old")).ok);
  await cluster.restart([]);
  await until("the id is forgotten", () =>
    send("GET", "/runs/old").then(
      ({ status }) => status === 404,
      () => false,
    ),
  );
  stage = { urls: cluster.urls, processes: new Processes(buildHosts(cluster.dir, languages), cluster.urls) };
});
after(async () => {
  await stage?.processes.stop();
  await cluster.stop();
});

describe("high epochs", { concurrency: true }, () => {
  for (const language of languages) {
    it(`${language}: record, with a takeover before and after the first result`, () =>
      play(stage, async (thread) => {
        const run = await thread.ask();
        for (const gate of ["plan", "work"]) await run.killAt(language, program, gate);
        await run.done(run.start(language, "lives", program).openAll());
        await checkPromises(run);
        assert.deepEqual(
          run.jobs.map(({ epoch }) => epoch - firstEpoch),
          [0, 1, 2],
        );
      }));

    it(`${language}: serve, with a takeover`, () =>
      play(stage, async (thread) => {
        const office = new Office(thread, language);
        const { run, job } = await office.ask(program);
        const dead = office.serve({ maxTakeovers: 1 }, "alone");
        await job.openAll("work").message("gate", "work");
        await run.recorded("begin", "work#1");
        await dead.process.kill(dead);
        job.held.clear();
        job.openAll();
        await run.free(firstEpoch);
        const next = office.serve({ maxTakeovers: 1 });
        assert.equal((await run.ended("completed")).epoch, firstEpoch + 1);
        assert.deepEqual(attemptsOf(job), ["plan 1", "work 1", "work 2"]);
        await stop(next);
      }));
  }
});

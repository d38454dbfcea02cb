// The package on a cluster that is upgraded node by node from the last version without step records.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { it } from "node:test";
import { needsRelease, releasedBinary } from "./releases.js";
import { runlog } from "../index.js";
import { recordsOf } from "./hosts.js";
import { startCluster, until } from "./stage.js";

const oldRelease = 5;
const repository = resolve(import.meta.dirname, "../..");

/** @param {string} binary where the present program is built */
function build(binary) {
  execFileSync("go", ["build", "-o", binary, "./cmd/runlog"], { cwd: repository, stdio: "inherit" });
  return binary;
}

const oldBinary = () => releasedBinary(oldRelease);

it(
  "steps and serve wait for the end of a rolling upgrade, and agents with events do not",
  needsRelease(oldRelease),
  async (t) => {
    const dir = mkdtempSync(join(tmpdir(), "runlog-upgrade-"));
    const binary = join(dir, "runlog"); // a node that is killed starts again with the program that this link names
    const upgraded = process.env.RUNLOG_BINARY ?? build(join(dir, "new"));
    symlinkSync(resolve(process.env.RUNLOG_OLD_BINARY ?? oldBinary()), binary);
    const cluster = await startCluster({ binary });
    /** @type {Set<string>} */
    const refusals = new Set();
    const log = runlog(cluster.urls, { onRetry: ({ code }) => refusals.add(code) });
    t.after(async () => {
      await log.close();
      await cluster.stop();
      rmSync(dir, { recursive: true });
    });

    /**
     * An agent with events records a reply, and its run is taken over.
     * @param {string} threadId
     */
    async function answerWithEvents(threadId) {
      const { runId } = await log.ask({ messages: [{ id: "q", role: "user", content: "Hi" }] }, { threadId });
      for (const host of [runlog(cluster.urls), runlog(cluster.urls)]) {
        await (
          await host.record(
            async function* ({ epoch }) {
              yield { type: "CUSTOM", name: "heard", value: 1 };
              if (epoch === 1) await host.close();
            },
            { runId },
          )
        ).done;
      }
      await until("the answer", async () => (await log.run(runId))?.status === "completed");
    }

    let calls = 0;
    const run = await log.record(({ step }) => step("count", () => ++calls), { runId: "waits" });
    await answerWithEvents("old");
    await until("the answer of an old node", () => refusals.has("not_found"));
    const warn = t.mock.method(console, "warn", () => {});
    const asked = await log.ask({}, { threadId: "served", takeoverMs: 600_000 });
    const serving = log.serve(() => [], { prefix: "served" });
    await assert.rejects(log.ask({}, { threadId: "named", agent: "billing" }), {
      code: "upgrade_pending",
      message: /the option agent needs/,
    });
    await assert.rejects(log.deleteThread("named", { children: true }), { code: "upgrade_pending" });
    assert.deepEqual((await log.thread("named")).runs, []);
    await until("the warning", () => warn.mock.callCount() > 0);
    rmSync(binary);
    symlinkSync(resolve(upgraded), binary);
    for (const node of [1, 2, 3]) {
      assert.deepEqual([calls, (await log.run("waits"))?.tail], [0, 1]);
      await cluster.kill(node);
      await until("the node is back", () =>
        fetch(`${cluster.urls[node - 1]}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
      if (node > 1) continue;
      await until("the answer of a new node", () => refusals.has("upgrade_pending"));
      await answerWithEvents("mixed");
    }
    const { status, result } = await run.done;
    assert.deepEqual(
      [status, result, await recordsOf(cluster.urls[0], "waits")],
      ["completed", 1, [{ begin: "count#1" }, { step: "count#1", value: 1 }]],
    );
    await until("the answer of serve", async () => (await log.run(asked.runId))?.status === "completed");
    await log.close();
    await serving;
    assert.equal(warn.mock.callCount(), 1);
  },
);

// The `serve` of the packages from before claims follows the stream of changes. It must execute runs that have waited.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { it } from "node:test";
import { recordsOf } from "../../js/tests/hosts.js";
import { kill, startCluster, until } from "../../js/tests/stage.js";
import { oldAnswerer } from "./hosts.js";

for (const language of /** @type {const} */ (["JavaScript", "Python"])) {
  it(
    `old ${language} serves runs that wait for a thread, a time and a limit`,
    { skip: !(process.env.STEPS_LANGUAGES?.includes(language) ?? true) },
    async (t) => {
      const cluster = await startCluster({ single: true });
      t.after(() => cluster.stop());
      /**
       * @param {string} path
       * @param {object} [body]
       * @param {Record<string, string>} [headers]
       */
      async function send(path, body, headers) {
        const answer = await fetch(
          `${cluster.urls[0]}/v1${path}`,
          body && {
            method: "POST",
            body: JSON.stringify(body),
            headers: { "Content-Type": "application/json", ...headers },
          },
        );
        if (!answer.ok) assert.fail(`${path}: ${await answer.text()}`);
        return /** @type {any} */ (await answer.json());
      }
      /**
       * @param {string} runId
       * @param {object} [members]
       */
      const ask = (runId, members) =>
        send("/runs", {
          runId,
          input: { messages: [{ id: runId, role: "user", content: "Hi" }] },
          takeoverMs: 600_000,
          ...members,
        });
      /**
       * @param {string} runId
       * @param {string[]} messages
       */
      async function answered(runId, messages) {
        const run = await until(`the end of ${runId}`, () =>
          send(`/runs/${runId}`).then((run) => run.status !== "running" && run),
        );
        assert.deepEqual([run.status, run.epoch], ["completed", 1]);
        assert.deepEqual((await recordsOf(cluster.urls[0], runId)).slice(0, 2), [
          { begin: "read#1" },
          { step: "read#1", value: messages },
        ]);
        return run;
      }
      await until("the level of claims", async () => (await send("/access")).level >= 8);

      // The test is the host of the run that the others wait for.
      const queued = { threadId: "chat", onBusy: "enqueue" };
      const limit = { key: "one", max: 1 };
      await ask("first", { threadId: "chat", limit });
      await send("/runs/first/lease", { holder: "test", leaseMs: 600_000 });
      await ask("second", queued);
      await ask("limited-1", { limit });
      await ask("named", { agent: "other" });

      const { program, args, env } = oldAnswerer(language);
      const host = spawn(program, [...args, ...cluster.urls], { stdio: "inherit", env: { ...process.env, ...env } });
      try {
        await ask("plain");
        await answered("plain", ["plain"]);
        await ask("skipped", queued);
        await ask("third", queued);
        await send("/runs/skipped/cancel", {});
        await ask("limited-2", { limit });
        const startAt = Date.now() + 1000;
        await ask("timed", { startAt });
        assert.ok((await answered("timed", ["timed"])).endedAt >= startAt);
        const waits = await Promise.all(
          ["second", "third", "limited-1", "limited-2"].map(async (id) => (await send(`/runs/${id}`)).wait?.for),
        );
        assert.deepEqual(waits, ["thread", "thread", "limit", "limit"]);

        await send("/runs/first/events", [{ type: "RUN_FINISHED", threadId: "chat", runId: "first" }], {
          "Run-Epoch": "1",
        });
        await answered("second", ["first", "second"]);
        await answered("third", ["first", "second", "third"]);
        await answered("limited-1", ["limited-1"]);
        await answered("limited-2", ["limited-2"]);
        const named = await send("/runs/named");
        assert.deepEqual([named.epoch, named.wait, host.exitCode], [0, { for: "host" }, null]);
      } finally {
        await kill(host);
      }
    },
  );
}

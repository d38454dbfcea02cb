// The words of one user never reach the log of another, whatever the runs of a host share. secrets-host.js is that
// host.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, it } from "node:test";
import { build } from "esbuild";
import { eventsOf } from "../../js/tests/hosts.js";
import { kill, until } from "../../js/tests/stage.js";
import { cluster, mock, recordsOf } from "./stage.js";

const { log } = cluster;
const words = ["apricot", "bramble", "outlander"];
const source = join(import.meta.dirname, "secrets-host.js");
const folder = mkdtempSync(join(tmpdir(), "runlog-secrets-"));
const bundle = join(folder, "host.mjs");
const database = createServer((socket) => socket.on("error", () => {}).pipe(socket)).listen(0, "127.0.0.1");
await Promise.all([
  once(database, "listening"),
  build({ entryPoints: [source], outfile: bundle, bundle: true, minify: true, platform: "node", format: "esm" }),
]);
after(() => {
  database.close();
  rmSync(folder, { recursive: true });
});

/** Starts a host, and a run for each of the two tenants. */
async function start(t, program, isBound) {
  const agent = crypto.randomUUID();
  const { url: baseURL, requests } = mock.script({ turns: [{ text: "For {question}" }] });
  const output = { stdout: "", stderr: "" };
  const host = spawn(process.execPath, [
    program,
    JSON.stringify({ server: cluster.url, baseURL, databasePort: database.address().port, agent, words, isBound }),
  ]);
  t.after(() => kill(host));
  for (const name of ["stdout", "stderr"]) host[name].on("data", (text) => (output[name] += text));
  const runIds = await Promise.all(
    ["acme", "globex"].map(
      async (tenant, n) => (await log.ask({ word: words[n] }, { agent, threadId: `${tenant}:${agent}` })).runId,
    ),
  );
  return { runIds, requests, output };
}

async function wordsIn(runId) {
  const stored = JSON.stringify([await eventsOf(log, runId), await recordsOf(runId)]);
  return words.filter((word) => stored.includes(word));
}

const textsOf = (word) =>
  ["first", "inner", "woken"].flatMap((round) => [..."abc"].map((way) => `${word} ${round} ${way}`));

for (const [form, program] of Object.entries({ plain: source, bundled: bundle })) {
  it(`no word reaches another log in a ${form} host, also after a wake`, { timeout: 90_000 }, async (t) => {
    const { runIds, requests, output } = await start(t, program, true);
    for (const runId of runIds)
      await until("the run sleeps without a host", async () => (await log.run(runId)).wait?.until);
    await cluster.skip(3_600_000);
    for (const [n, runId] of runIds.entries()) {
      const results = textsOf(words[n]).flatMap((text) => [`For ${text}`, `Noted ${text}`]);
      assert.deepEqual(await log.result(runId), { epoch: 2, results, ...(n === 0 && { failure: "callback_failed" }) });
    }
    await until("the outside caller has its answers", () => output.stdout.endsWith("\n"));
    assert.deepEqual(
      JSON.parse(output.stdout),
      textsOf("outlander").map((text) => `For ${text}`),
    );
    assert.deepEqual(await Promise.all(runIds.map(wordsIn)), [["apricot"], ["bramble"]]);
    assert.equal(requests.length, 27);
    assert.match(
      output.stderr.match(/^runlog: .*/gm).join("\n"),
      /^runlog: a callback has thrown .* outlander has an overdue invoice$/,
    );
  });
}

it("the runs of the same host fail if it does not bind its tool", async (t) => {
  const { runIds } = await start(t, source, false);
  for (const [n, runId] of runIds.entries()) {
    await assert.rejects(log.result(runId), { code: "not_completed" });
    const records = await recordsOf(runId);
    assert.match(JSON.stringify(records), /The tool note is not bound to a run.* bindToRun\(note, run\)/);
    assert.doesNotMatch(JSON.stringify(records), /Noted/);
    assert.deepEqual(await wordsIn(runId), [words[n]]);
  }
});

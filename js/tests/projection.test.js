// The manual's copy of the runs in SQLite and its import of old chats, on three real nodes.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, it } from "node:test";
import { isDeepStrictEqual, promisify } from "node:util";
import { runlog } from "../index.js";
import { fromUIMessages } from "../src/ai-sdk/messages/from-ui-messages.js";
import { toUIMessages } from "../src/ai-sdk/messages/to-ui-messages.js";
import { blocksOf, firstBlock, repository } from "./manual.js";
import { kill, startCluster, until } from "./stage.js";

const run = promisify(execFile);

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
  mkdirSync(join(cluster.dir, "node_modules/@runlog"), { recursive: true });
  symlinkSync(join(repository, "js"), join(cluster.dir, "node_modules/@runlog/client"));
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/** @param {string[]} words */
const command = (...words) => run(cluster.binary, [...words, "--server", cluster.urls.join(",")], { cwd: cluster.dir });

/**
 * Records runs in the threads of a user. Every third one raises an interrupt.
 * @param {string} user
 * @param {number} count
 */
const write = (user, count) =>
  Promise.all(
    Array.from(
      { length: count },
      async (_, n) =>
        (
          await log.record(
            async (run) => {
              await run.step(
                "model",
                (step) => (step.usage({ inputTokens: n + 1 }), step.text(`answer ${n} for ${user}`)),
              );
              if (n % 3 === 0) run.interrupt("go on?");
            },
            { runId: `${user}-${n}`, threadId: `acme:${user}/${n}` },
          )
        ).done,
    ),
  );

/** Returns the rows of the copy. It has none before the program has made its table. */
async function table() {
  const query = `JSON.stringify(new (require("node:sqlite").DatabaseSync)("runs.db", { readOnly: true }).prepare("SELECT * FROM runs").all())`;
  const { stdout } = await run(process.execPath, ["-p", query], { cwd: cluster.dir }).catch(() => ({ stdout: "[]" }));
  return new Set(JSON.parse(stdout));
}

/** @param {number} count of the cluster's runs */
async function untilEqual(count) {
  const rows = new Set();
  const json = (/** @type {unknown} */ value) => JSON.stringify(value ?? null);
  for await (const { runId: id, threadId: thread, status, metadata } of log.runs()) {
    const usage = json((await log.run(id))?.usage);
    const messages = json((await log.transcript(id)).messages);
    assert.match(usage + messages, /inputTokens.*answer \d+ for/);
    rows.add({ id, thread, status, metadata: json(metadata), usage, messages, marked: 0 });
  }
  assert.equal(rows.size, count);
  await until("an exact copy", async () => isDeepStrictEqual(await table(), rows)).catch(async () =>
    assert.deepEqual(await table(), rows),
  );
}

it("the copy is exact after kills, an erasure, a purge, patches and two restores of one backup", async (t) => {
  const program = firstBlock("docs/howto/projection.md", "js", cluster.urls);
  writeFileSync(join(cluster.dir, "copy.mjs"), program);
  const start = () => spawn(process.execPath, ["copy.mjs"], { cwd: cluster.dir, stdio: "inherit" });
  await write("old", 60);
  let copy = start();
  t.after(() => kill(copy));
  for (const user of ["ana", "ben", "cem"]) {
    const had = (await table()).size;
    const writing = write(user, 20);
    await until("a further row", async () => (await table()).size > had);
    await kill(copy);
    if (user === "ben") await cluster.kill(await cluster.leader());
    await writing;
    copy = start();
  }
  await untilEqual(120);

  await command("erase", "--prefix", "acme:ana/");
  await log.patchRun("old-1", { retainMs: 0 });
  await log.patchRun("old-2", { metadata: { score: 0.9 } });
  await until("the purge", () =>
    log.run("old-1").then(
      () => false,
      ({ code }) => code === "run_deleted",
    ),
  );
  await untilEqual(99);

  await command("backup", "-o", "backup");
  await write("lost", 5);
  await log.deleteThread("acme:old/4");
  await log.patchRun("old-2", { metadata: { score: 0.1 } });
  await untilEqual(103);
  await cluster.restore("backup");
  await write("new", 10);
  await untilEqual(109);

  await kill(copy);
  // The new cluster has the same id again, and gets more changes than the copy has seen.
  await cluster.restore("backup");
  await write("newer", 15);
  copy = start();
  await untilEqual(114);
});

it("an imported chat reaches no host, and keeps its messages", async () => {
  const { code = "" } =
    blocksOf("docs/reference/protocols.md", cluster.urls).find(({ code }) => code.includes("fromUIMessages")) ?? {};
  writeFileSync(join(cluster.dir, "import.mjs"), code);
  /** @type {string[]} */
  const served = [];
  void log.serve(({ threadId }) => void served.push(threadId), { onEnd() {} });
  const ask = async (/** @type {string} */ threadId) => log.result((await log.ask({}, { threadId })).runId);
  await ask("before");
  for (let n = 0; n < 2; n++) await run(process.execPath, ["import.mjs"], { cwd: cluster.dir });
  await ask("after");
  assert.deepEqual(served, ["before", "after"]);
  const messages = toUIMessages(await log.history("acme:old-chat"));
  assert.deepEqual(
    messages.map(({ id, parts }) => [id, parts.at(-1).text]),
    [
      ["q1", "Refund my order."],
      ["a1", "Done."],
    ],
  );
  assert.throws(() => fromUIMessages([{ id: "q", role: "user", content: "Hi" }]), /message 0 .* parts/);
});

it("a list in OpenAI's form keeps its tool calls after the changes of the manual", async () => {
  const { code = "" } =
    blocksOf("docs/reference/protocols.md", cluster.urls).find(({ code }) => code.includes("fromOpenAI")) ?? {};
  const { fromOpenAI } = await import(`data:text/javascript,${encodeURIComponent(`export ${code}`)}`);
  const call = { id: "c1", type: "function", function: { name: "weather", arguments: "{}" } };
  const list = [
    { role: "user", content: [{ type: "image_url", image_url: { url: "https://example.org/sky.png" } }] },
    { role: "assistant", content: null, tool_calls: [call] },
    { role: "tool", tool_call_id: "c1", content: "rain" },
    { role: "assistant", content: "Yes." },
  ];
  const append = (/** @type {unknown[]} */ messages) =>
    fetch(`${cluster.urls[0]}/v1/runs/from-openai/events`, {
      method: "POST",
      body: JSON.stringify([{ type: "RUN_STARTED", input: { messages } }, { type: "RUN_FINISHED" }]),
    });
  const { detail } = await (await append(list)).json();
  assert.match(detail, /each message an id.*tool_call_id to toolCallId.*tool_calls to toolCalls/);
  assert.equal((await append(fromOpenAI(list))).status, 200);
  const { messages } = await (await fetch(`${cluster.urls[0]}/v1/threads/from-openai/envelope?format=openai`)).json();
  assert.deepEqual(messages, list);
});

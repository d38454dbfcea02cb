// A Go host continues the run of a JavaScript host, and the other way round. Each host is a process.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";
import { kill, startCluster, until } from "../../js/tests/stage.js";

/** @typedef {{ name: string, key: string, attempt: number, word: string }} Attempt */
/** @typedef {"Go" | "JavaScript"} Language */

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
before(async () => {
  cluster = await startCluster();
  execFileSync("go", ["build", "-o", cluster.dir, "./go-host", "../../examples/steps"], { cwd: import.meta.dirname, stdio: "inherit" });
});
after(async () => {
  await Promise.all(children.map((child) => kill(child)));
  await cluster.stop();
});

/** @param {string} runId @param {string} [below] @returns {Promise<any>} */
const read = async (runId, below = "") => (await fetch(`${cluster.urls[0]}/v1/runs/${runId}${below}?consistency=linearizable`)).json();

/** @param {string} runId */
async function create(runId) {
  const answer = await fetch(`${cluster.urls[0]}/v1/runs`, { method: "POST", body: JSON.stringify({ runId, takeoverMs: 600_000 }) });
  assert.ok(answer.ok, await answer.text());
}

/**
 * host runs a host to its end. With `hang`, it sends the signal when that step has begun.
 * @param {Language} language
 * @param {string} runId
 * @param {string} [hang]
 * @param {NodeJS.Signals} [signal]
 */
async function host(language, runId, hang = "", signal = "SIGKILL") {
  const [program, ...first] = language === "Go" ? [join(cluster.dir, "go-host")] : [process.execPath, join(import.meta.dirname, "js-host.js")];
  const child = spawn(program, [...first, runId, hang, ...cluster.urls], { stdio: ["ignore", "pipe", "pipe"] });
  children.push(child);
  const closed = once(child, "close");
  let errors = "";
  child.stderr.on("data", (text) => (errors += text));
  /** @type {Attempt[]} */
  const attempts = [];
  for await (const line of createInterface(child.stdout)) {
    const attempt = JSON.parse(line);
    attempts.push(attempt);
    if (attempt.name !== hang) continue;
    if (hang === "plan" || hang === "answer") await until("the live text", async () => (await read(runId)).open.messages.length === 2);
    child.kill(signal);
  }
  const [code] = await closed;
  return { attempts, code, errors };
}

/** The steps of the agent in their order, with their stored names. */
const names = { plan: "model#1", text: "tool:a%2F%23%25#1", inner: "tool:b#1/model#1", outer: "tool:b#1", failing: "tool:c#1", once: "tool:d#1", answer: "model#2" };

for (const [first, second] of /** @type {Language[][]} */ ([["Go", "JavaScript"], ["JavaScript", "Go"]])) {
  describe(`a ${second} host continues the run of a ${first} host`, { concurrency: true }, () => {
    for (const hang of ["plan", "outer", "once", "answer"]) {
      it(`that was killed in the step ${hang}`, async () => {
        const runId = `${first}-${hang}`;
        await create(runId);
        const dead = await host(first, runId, hang);
        const next = await host(second, runId);
        assert.equal(next.code, 0, next.errors);

        const attempts = [...dead.attempts, ...next.attempts];
        assert.deepEqual(attempts.map(({ name, attempt, key }) => [name, attempt, key]), Object.entries(names).flatMap(([name, stored]) => {
          const key = createHash("sha256").update(`${runId}\0${stored}`).digest("hex").slice(0, 32);
          return (name === hang && name !== "once" ? [1, 2] : [1]).map((attempt) => [name, attempt, key]);
        }));
        const said = Object.fromEntries(attempts.map(({ name, word }) => [name, word]));
        if (hang === "once") said.once = '{"status":"interrupted","reason":"host_lost"}';
        const { messages } = await read(runId, "/transcript");
        assert.deepEqual(messages.map((/** @type {any} */ { role, content }) => [role, content]), [
          ["reasoning", said.plan], ["assistant", said.plan],
          ["tool", said.text], ["tool", JSON.stringify({ words: [said.inner, said.outer] })], ["tool", `Error: ${said.failing}`], ["tool", said.once],
          ["reasoning", said.answer], ["assistant", said.answer],
        ]);
        assert.deepEqual((await read(runId, "/state")).state, [said.plan, said.text, said.inner, said.outer, `Error: ${said.failing}`, said.once]);
        const { status, outcome } = await read(runId);
        assert.deepEqual([status, outcome.interrupts], ["waiting", [{ id: "ok", reason: "input_required", message: said.plan }]]);
      });
    }

    it("and counts its deaths, but not its releases", async () => {
      const runId = `${first}-counted`;
      await create(runId);
      await host(first, runId, "plan", "SIGTERM");
      await host(first, runId, "plan");
      assert.equal((await host(second, runId, "plan")).attempts[0]?.attempt, 3); // one takeover is allowed
      assert.deepEqual((await host(second, runId)).attempts, []);
      assert.equal((await read(runId)).error.code, "too_many_takeovers");
    });
  });
}

it("examples/steps continues its run after a kill, as in the tutorial", async () => {
  const start = () => {
    const child = spawn(join(cluster.dir, "steps"), ["order", ...cluster.urls], { stdio: ["ignore", "ignore", "pipe"] });
    children.push(child);
    const host = { child, output: "", closed: once(child, "close") };
    child.stderr.on("data", (text) => (host.output += text));
    return host;
  };
  const texts = async () => ((await read("order", "/transcript")).messages ?? []).map((/** @type {any} */ { content }) => content);
  const dead = start();
  await until("the second answer", async () => (await texts()).length === 3);
  await kill(dead.child);
  const next = start();
  assert.deepEqual([(await next.closed)[0], next.output], [0, "model: attempt 2\n"]);
  assert.match((await texts()).join("|"), /^This costs (\d+) euros\.\|(receipt \d+)\|You have paid \1 euros and got \2\. Your order will arrive in \d days\.$/);
});

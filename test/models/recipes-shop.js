// Runs a program of examples/recipes as a host in a process of its own.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { repository } from "../../js/tests/manual.js";
import { kill, until } from "../../js/tests/stage.js";
import { cluster, mock, said } from "./stage.js";
import { apiKey } from "./libraries.js"; // it also turns off the telemetry of the libraries

const { log } = cluster;

export const recipe = (name) => readFileSync(join(repository, "examples/recipes", name), "utf8");

export function replaced(code, old, replacement) {
  const changed = code.replace(old, replacement);
  assert.notEqual(changed, code, `the recipe no longer has ${old}`);
  return changed;
}

/** Returns the script of a model that gives these replies in order, and then texts. The expert has its own reply. */
export function inOrder(...replies) {
  return ({ system }) => [
    system === "You know the prices." ? { text: "INTERNAL #{n}" } : (replies.shift() ?? { text: "Reply #{n}" }),
  ];
}

/** A chat, its model, and a program that serves it. */
export class Shop {
  threadId = crypto.randomUUID();
  #code;
  #process;
  #printed = "";

  constructor(t, code, script) {
    this.model = mock.script(script);
    t.after(() => kill(this.#process));
    this.#start(code);
  }

  #start(code = this.#code) {
    this.#code = code;
    // The name keeps a host from getting the runs of an earlier test. Each payment prints its key.
    const named = replaced(code, /\);\n$/, `, { agent: "${this.threadId}" });`);
    const program = replaced(named, "receipt ${key}", "receipt ${(console.error(`charged ${key}`), key)}");
    const env = { ...process.env, RUNLOG_SERVER: cluster.url, OPENAI_BASE_URL: this.model.url, OPENAI_API_KEY: apiKey };
    const options = ["--import=./loopback-only.js", "--input-type=module", "-e", program];
    this.#process = spawn(process.execPath, options, {
      env,
      cwd: import.meta.dirname,
      stdio: ["ignore", "ignore", "pipe"],
    });
    this.#process.stderr.on("data", (text) => (this.#printed += text));
  }

  #until(what, condition) {
    return until(what, () => {
      assert.equal(this.#process.exitCode, null, this.#printed);
      return condition();
    });
  }

  async #create(input, options) {
    const { threadId } = this;
    return (await log.ask(input, { threadId, agent: threadId, metadata: { tenant: "acme" }, ...options })).runId;
  }

  ask(content, options) {
    return this.#create({ messages: [{ id: crypto.randomUUID(), role: "user", content }] }, options);
  }

  /** Approves or denies the open interrupts, in their order, and returns the id of the new run. */
  async decide(...payloads) {
    const open = (await log.thread(this.threadId)).interrupts.filter(({ status }) => status === "pending");
    const resume = payloads.map((payload, at) => ({ interruptId: open[at].interruptId, status: "resolved", payload }));
    return this.#create({ resume });
  }

  /** Waits for the end of a run, and checks its status. It returns the run. */
  async expect(status, runId) {
    const id = await runId;
    await this.#until("the run has ended", async () => (await log.run(id)).ended);
    const run = await log.run(id);
    assert.equal(run.status, status, `${run.status}: ${JSON.stringify(run.error)}\n${this.#printed}`);
    return run;
  }

  untilRequest(count) {
    return this.#until("the model has the request", () => this.model.requests.length >= count);
  }

  /** Kills the host during a request. It also ends the lease, so that the test need not wait for it. */
  async replaceHostAt(requestCount, runId, epoch = 1) {
    await this.untilRequest(requestCount);
    await this.stop();
    const release = { method: "DELETE", headers: { "Run-Epoch": String(epoch) } };
    assert.ok((await fetch(`${cluster.url}/v1/runs/${runId}/lease`, release)).ok);
    this.#start();
  }

  /** Replaces the host, and with `code` also its program. */
  async replaceIdleHost(code) {
    await this.stop();
    this.#start(code);
  }

  /** Kills the host, and returns the warnings and the payments of all hosts. */
  async stop() {
    await Promise.all([once(this.#process, "close"), kill(this.#process)]);
    return {
      warnings: this.#printed.match(/^runlog: .*/gm) ?? [],
      receipts: this.#printed.match(/(?<=^charged )\w+/gm) ?? [],
    };
  }

  /** Returns what readers see, without the reasoning. */
  async chat() {
    const { messages } = await log.history(this.threadId);
    return said({ messages: messages.filter(({ role }) => role !== "reasoning") });
  }

  /** The input of the newest request, as JSON. */
  get lastPrompt() {
    return JSON.stringify(this.model.requests.at(-1).body.input);
  }

  /** The results of tools in the newest request. */
  get resultsForModel() {
    const { input } = this.model.requests.at(-1).body;
    return input.filter(({ type }) => type === "function_call_output").map(({ output }) => output);
  }
}

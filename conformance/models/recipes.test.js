// Runs the recipes of docs/howto/models.md as programs, and the mistakes of which the guide warns.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { describe, it } from "node:test";
import { blocksOf } from "../../js/tests/manual.js";
import { kill, until } from "../../js/tests/stage.js";
import { cluster, mock, said } from "./stage.js";
import { apiKey } from "./libraries.js"; // it also turns off the telemetry of the libraries

const { log } = cluster;
const limit = { timeout: 240_000 };
const recipeWith = (library) =>
  blocksOf("docs/howto/models.md", []).find(({ code }) => code.includes(`from "${library}"`)).code;
const mastra = recipeWith("@mastra/core/agent");
const openaiAgents = recipeWith("@openai/agents");

function replaced(code, old, replacement) {
  const changed = code.replace(old, replacement);
  assert.notEqual(changed, code, `the guide no longer has ${old}`);
  return changed;
}

/** Returns what the model replies: the front desk hands off, and others ask the expert, charge, and then report. */
function shopTurns({ system, items }) {
  if (system === "You know the prices.") return [{ text: "INTERNAL {n}" }];
  if (system === "You greet customers.") return [{ calls: [{ name: "transfer_to_billing", args: {} }] }];
  const lastResult = items.at(-1).result ?? "";
  if (lastResult.includes("receipt")) return [{ text: "Reply {n}" }];
  if (lastResult.includes("INTERNAL")) return [{ calls: [{ name: "charge", args: { euros: 30 } }] }];
  return [{ calls: [{ name: "pricing", args: { question: "How much?" } }] }];
}

/** A chat, its model, and a program that serves it in a process of its own. */
class Shop {
  threadId = crypto.randomUUID();
  #code;
  #process;
  #printed = "";

  constructor(t, code, script) {
    this.model = mock.script({ turns: shopTurns, ...script });
    // The name keeps a host from getting the runs of an earlier test. Each payment prints its key.
    const named = replaced(code, /\}\);\n$/, `}, { agent: "${this.threadId}" });`);
    this.#code = replaced(named, "receipt ${key}", "receipt ${(console.error(`charged ${key}`), key)}");
    t.after(() => kill(this.#process));
    this.#start();
  }

  #start() {
    const env = { ...process.env, RUNLOG_SERVER: cluster.url, OPENAI_BASE_URL: this.model.url, OPENAI_API_KEY: apiKey };
    const options = ["--import=./loopback-only.js", "--input-type=module", "-e", this.#code];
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

  async ask(content) {
    const messages = [{ id: crypto.randomUUID(), role: "user", content }];
    return (await log.ask({ messages }, { threadId: this.threadId, agent: this.threadId })).runId;
  }

  /** Approves or denies the open interrupts, in their order, and returns the id of the new run. */
  async decide(...payloads) {
    const open = (await log.thread(this.threadId)).interrupts.filter(({ status }) => status === "pending");
    const resume = payloads.map((payload, at) => ({ interruptId: open[at].interruptId, status: "resolved", payload }));
    return (await log.ask({ resume }, { threadId: this.threadId, agent: this.threadId })).runId;
  }

  async statusOf(runId) {
    await this.#until("the run has ended", async () => (await log.run(runId)).ended);
    return (await log.run(runId)).status;
  }

  /** Kills the host during a request. It also ends the lease, so that the test need not wait for it. */
  async replaceHostAt(requestCount, runId) {
    await this.#until("the model has the request", () => this.model.requests.length >= requestCount);
    await this.stop();
    const release = { method: "DELETE", headers: { "Run-Epoch": "1" } };
    assert.ok((await fetch(`${cluster.url}/v1/runs/${runId}/lease`, release)).ok);
    this.#start();
  }

  async replaceIdleHost() {
    await this.stop();
    this.#start();
  }

  /** Kills the host, and returns the warnings and the payments of all hosts. */
  async stop() {
    await Promise.all([once(this.#process, "close"), kill(this.#process)]);
    return {
      warnings: this.#printed.match(/^runlog: .*/gm) ?? [],
      receipts: this.#printed.match(/(?<=^charged )\w+/gm) ?? [],
    };
  }

  async chat() {
    return said(await log.history(this.threadId));
  }
}

/** Returns the lines of the chat for a sale that begins with a request of this number. */
const sale = (first, receipt, last = first + 3) => [
  'call: pricing{"question":"How much?"}',
  `tool: INTERNAL ${first + 1}`,
  'call: charge{"euros":30}',
  `tool: Paid 30 euros, receipt ${receipt}`,
  `assistant: Reply ${last}`,
];

const recipes = {
  Mastra: {
    code: mastra,
    withApproval: replaced(mastra, 'id: "charge",', 'id: "charge", requireApproval: true,'),
    handoff: [],
    requestsBeforeSale: 0,
  },
  "OpenAI Agents": {
    code: openaiAgents,
    withApproval: replaced(openaiAgents, "${key}`);", "${key}`, { needsApproval: true });"),
    handoff: ["call: transfer_to_billing{}", 'tool: {"assistant":"billing"}'],
    requestsBeforeSale: 1,
  },
};

for (const [name, { code, withApproval, handoff, requestsBeforeSale }] of Object.entries(recipes)) {
  describe(`the recipe for ${name}`, () => {
    it("survives a kill, and replies again", limit, async (t) => {
      const first = requestsBeforeSale + 1;
      const killedAt = first + 3;
      const shop = new Shop(t, code, { faults: [...Array(killedAt - 1).fill(null), { hang: 2 }] });
      const runId = await shop.ask("Pay");
      await shop.replaceHostAt(killedAt, runId);
      assert.equal(await shop.statusOf(runId), "completed");
      assert.equal(await shop.statusOf(await shop.ask("Again")), "completed");

      const { warnings, receipts } = await shop.stop();
      assert.deepEqual([warnings, receipts.length], [[], 2]);
      assert.deepEqual(await shop.chat(), [
        "user: Pay",
        ...handoff,
        ...sale(first, receipts[0], killedAt + 1),
        "user: Again",
        ...sale(killedAt + 2, receipts[1]),
      ]);
      const secondTurn = JSON.stringify(shop.model.requests[killedAt + 1].body);
      assert.match(secondTurn, new RegExp(`${receipts[0]}.*Reply ${killedAt + 1}.*Again`));
    });

    it("fails the run after an error of the model", limit, async (t) => {
      const shop = new Shop(t, code, { faults: [{ status: 401 }] });
      const runId = await shop.ask("Pay");
      assert.equal(await shop.statusOf(runId), "failed");
      assert.equal(shop.model.requests.length, 1);
      assert.doesNotMatch((await shop.stop()).warnings.join(), /has completed/);
    });

    it("fails the run if the framework waits for an approval", limit, async (t) => {
      const shop = new Shop(t, withApproval);
      const runId = await shop.ask("Pay");
      assert.equal(await shop.statusOf(runId), "failed");
      assert.deepEqual([(await log.run(runId)).error.code, (await shop.stop()).receipts], ["tool_call_skipped", []]);
    });

    it("leaves the retries to runlog", limit, async (t) => {
      const shop = new Shop(t, code, { faults: Array(6).fill({ status: 500, headers: { "retry-after-ms": "1" } }) });
      assert.deepEqual([await shop.statusOf(await shop.ask("Pay")), shop.model.requests.length], ["failed", 5]);
    });

    it("fails the run if the inner agent has the client of the run", limit, async (t) => {
      const remembersRun = replaced(code, "async (run) => {", "async (run) => { globalThis.outerRun = run;");
      const shop = new Shop(t, replaced(remembersRun, "For(step)", "For(outerRun)"));
      const runId = await shop.ask("Pay");
      assert.deepEqual([await shop.statusOf(runId), (await log.run(runId)).error.code], ["failed", "wrong_client"]);
      assert.doesNotMatch((await shop.chat()).join(), /INTERNAL/);
    });
  });
}

for (const [type, status, result] of [
  ["rejectContent", "completed", "tool: Not for billing"],
  ["throwException", "failed", "tool: The tool failed."],
]) {
  it(`readers get no result that the ${type} of an output guardrail has stopped`, limit, async (t) => {
    const check = `async ({ agent }) => ({ behavior: { type: "${type}", message: "Not for " + agent.name } })`;
    const options = `{ outputGuardrails: [{ name: "receipts", run: ${check} }] }`;
    const calls = [{ name: "transfer_to_billing" }, { name: "charge", args: { euros: 30 } }];
    const turns = [...calls.map((call) => ({ calls: [{ args: {}, ...call }] })), { text: "Done." }];
    const shop = new Shop(t, replaced(openaiAgents, "${key}`);", "${key}`, " + options + ");"), { turns });
    assert.equal(await shop.statusOf(await shop.ask("Pay")), status);
    assert.equal((await shop.chat())[4], result);
  });
}

describe("needsApproval in the recipe for OpenAI Agents", () => {
  const additions = blocksOf("docs/howto/models.md", []).find(({ code }) => code.includes("result.interruptions"));
  const [atStart, atEnd] = additions.code.split("\n\n");
  let code = replaced(openaiAgents, "${key}`);", "${key}`, { needsApproval: true, errorFunction: null });");
  code = replaced(code, "Runner, ", "Runner, runToolInputGuardrails, ");
  code = replaced(code, /(async \(run\) => \{\n)(.*)(\}\);\n)$/s, `$1${atStart}\n$2${atEnd}$3`);
  const handoff = { calls: [{ name: "transfer_to_billing", args: {} }] };
  const charge = (euros) => ({ name: "charge", args: { euros } });

  /** Returns a shop whose first run has asked about these calls. The model's later replies are texts. */
  async function waitingShop(t, calls, { faults = [], program = code } = {}) {
    let requestCount = 0;
    const turns = () => [[handoff, { calls }][requestCount++] ?? { text: "Reply {n}" }];
    const shop = new Shop(t, program, { turns, faults });
    assert.equal(await shop.statusOf(await shop.ask("Pay")), "waiting");
    return shop;
  }

  const resultsForModel = ({ model }) =>
    model.requests
      .at(-1)
      .body.input.flatMap(({ type, output }) => (type === "function_call_output" ? [JSON.stringify(output)] : []))
      .slice(1); // without that of the handoff

  it("charges once, with a new host during the wait and another after the payment", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30)], { faults: [null, null, { hang: 2 }] });
    await shop.replaceIdleHost();
    const runId = await shop.decide({ approved: true });
    await shop.replaceHostAt(3, runId);
    assert.equal(await shop.statusOf(runId), "completed");

    const { warnings, receipts } = await shop.stop();
    assert.deepEqual([warnings, receipts.length], [[], 1]);
    const paid = `Paid 30 euros, receipt ${receipts[0]}`;
    assert.deepEqual((await shop.chat()).slice(3), ['call: charge{"euros":30}', `tool: ${paid}`, "assistant: Reply 4"]);
    assert.deepEqual(resultsForModel(shop), [`"${paid}"`]);
  });

  it("tells the model of a denial, and runs only the approved one of two equal calls", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30), charge(30)]);
    assert.equal(await shop.statusOf(await shop.decide({ approved: false }, { approved: true })), "completed");
    const { warnings, receipts } = await shop.stop();
    assert.deepEqual([warnings, receipts.length], [[], 1]);
    assert.match(resultsForModel(shop).join("\n"), /^.*denied.*\n"Paid 30 euros.*$/);
  });

  it("asks again after an edit, and charges nothing after a denial", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30)]);
    assert.equal(await shop.statusOf(await shop.decide({ approved: true, editedArgs: { euros: 1 } })), "failed");
    assert.equal(await shop.statusOf(await shop.decide({ approved: false })), "completed");
    const { warnings, receipts } = await shop.stop();
    assert.deepEqual([warnings.length, receipts], [1, []]);
    assert.match(warnings[0], /applies no edits/);
    assert.match(resultsForModel(shop).join(), /denied/);
  });

  it("tells the model that a call without a decision waits, and runs it later", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30), charge(40)]);
    assert.equal(await shop.statusOf(await shop.decide({ approved: true })), "completed");
    assert.match(resultsForModel(shop).join("\n"), /^"Paid 30 euros.*\n.*waits for a person's decision.*$/);
    assert.equal(await shop.statusOf(await shop.decide({ approved: true })), "completed");
    assert.match(resultsForModel(shop).join("\n"), /^"Paid 30 euros.*\n"Paid 40 euros.*$/);
    assert.equal((await shop.stop()).receipts.length, 2);
  });

  it("gives the model the error of an approved tool", limit, async (t) => {
    const program = replaced(code, "=> `Paid", '=> euros > 10 ? Promise.reject(new Error("card declined")) : `Paid');
    const shop = await waitingShop(t, [charge(30)], { program });
    assert.equal(await shop.statusOf(await shop.decide({ approved: true })), "completed");
    assert.match(resultsForModel(shop).join(), /card declined/);
  });

  for (const [option, type, status, payments, result] of [
    ["inputGuardrails", "allow", "completed", 1, /^"Paid 30/],
    ["inputGuardrails", "rejectContent", "completed", 0, /Not this one/],
    ["inputGuardrails", "throwException", "failed", 0, /^$/],
    ["outputGuardrails", "rejectContent", "completed", 1, /^"Not this one"$/],
    ["outputGuardrails", "throwException", "failed", 1, /^$/],
  ]) {
    it(`follows the ${type} of the approved tool's ${option}`, limit, async (t) => {
      const guardrail = `{ name: "limit", run: async () => ({ behavior: { type: "${type}", message: "Not this one" } }) }`;
      const program = replaced(code, "needsApproval: true", `needsApproval: true, ${option}: [${guardrail}]`);
      const shop = await waitingShop(t, [charge(30)], { program });
      assert.equal(await shop.statusOf(await shop.decide({ approved: true })), status);
      assert.equal((await shop.stop()).receipts.length, payments);
      assert.match(resultsForModel(shop).join(), result);
      assert.equal((await shop.chat()).join().includes("Paid"), type === "allow");
    });
  }
});

it("each way to read Mastra's stream hides an error of the model, and the run fails anyway", limit, async (t) => {
  const readers = `
    const way = run.messages.at(-1).content;
    if (way === "consumeStream") await stream.consumeStream();
    else for await (const _ of stream[way]);
  `;
  const statuses = { textStream: 401, fullStream: 403, consumeStream: 404 };
  const faults = Object.values(statuses).map((status) => ({ status }));
  const shop = new Shop(t, replaced(mastra, /await stream.consumeStream.*stream.error;/s, readers), { faults });
  for (const way of Object.keys(statuses)) assert.equal(await shop.statusOf(await shop.ask(way)), "failed");
  await shop.stop();
});

it("silent keeps the reply of asTool out of the chat", limit, async (t) => {
  const usesAsTool = `async (run) => {
    const openAIClient = new OpenAI({ fetch: fetchFor(run, { silent: true }) });
    const isSecondTurn = run.messages.length > 1;
    const runConfig = isSecondTurn ? { modelProvider: new OpenAIProvider({ openAIClient }) } : undefined;
    const parameters = z.object({ question: z.string() });
    billing.tools = [charge, expert.asTool({ toolName: "pricing", parameters, runConfig })];
  `;
  const code = replaced(openaiAgents, 'toolOf("pricing"', 'toolOf("unused"');
  const shop = new Shop(t, replaced(code, "async (run) => {", usesAsTool));
  for (const text of ["Pay", "Again"]) assert.equal(await shop.statusOf(await shop.ask(text)), "completed");
  assert.deepEqual(
    (await shop.chat()).filter((line) => line.startsWith("assistant")),
    ["assistant: INTERNAL 3", "assistant: Reply 5", "assistant: Reply 9"],
  );
});

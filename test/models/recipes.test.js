// Compares the programs of examples/recipes with their plain frameworks, and makes the mistakes of which the guide warns.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { repository } from "../../js/tests/manual.js";
import { plainMastra, plainOpenAIAgents } from "./recipes-plain.js";
import { inOrder, recipe, replaced, Shop } from "./recipes-shop.js";
import { cluster, mock } from "./stage.js";

const { log } = cluster;
const limit = { timeout: 240_000 };
const yes = { approved: true };
const no = { approved: false };
const hang = { hang: 2 };

const calling = (...calls) => ({ reasoning: "Thought #{n}", calls });
const charge = (euros) => ({ name: "charge", args: { euros } });
const pricing = { name: "pricing", args: { question: "How much?" } };
const transfer = { name: "transfer_to_billing", args: {} };
const remember = (memory) => ({ name: "updateWorkingMemory", args: { memory } });
const reply = { reasoning: "Thought #{n}", text: "Reply #{n}" };

/** Lets a payment of more than 100 euros fail. */
const withLimit = (code) =>
  replaced(code, "`Paid ${euros}", 'euros > 100 ? Promise.reject(new Error("SECRET card declined")) : `Paid ${euros}');
const mastra = withLimit(recipe("mastra.js"));
const openaiAgents = withLimit(recipe("openai-agents.js"));

/** Returns a block of code in the guide of the release 913d52ed. */
function releasedRecipe(text) {
  const page = execFileSync("git", ["show", "913d52ed:docs/howto/models.md"], { cwd: repository, encoding: "utf8" });
  return [...page.matchAll(/^```js\n(.*?)^```$/gms)].find(([, code]) => code.includes(text))[1];
}

/** Returns the requests without receipts. `stride` keeps each n-th request, and numbers the replies as if it were alone. */
function promptsOf({ requests }, stride = 1) {
  return requests
    .filter((_, at) => (at + 1) % stride === 0)
    .map(({ body }) => JSON.stringify(body).replaceAll(/receipt \w+/g, "receipt KEY"))
    .map((json) => JSON.parse(json.replaceAll(/(?<=#|gAAAAA|\b(?:rs|msg|fc|call)_)\d+/g, (n) => n / stride)));
}

// `opening` is a call that changes the state of the framework, and `state` finds that change in a request.
const recipes = {
  Mastra: {
    code: mastra,
    plain: plainMastra,
    released: releasedRecipe("@mastra/core/agent"),
    opening: remember("Name: Ann"),
    state: /<working_memory_data>\\nName: Ann/,
    contextField: "requestContext",
  },
  "OpenAI Agents": {
    code: openaiAgents,
    plain: plainOpenAIAgents,
    released: releasedRecipe("@openai/agents"),
    opening: transfer,
    state: /"instructions":"You take payments/,
    contextField: "context",
  },
};

for (const [name, { code, plain, released, opening, state, contextField }] of Object.entries(recipes)) {
  describe(`the recipe for ${name}`, () => {
    const lastRequest = (shop) => JSON.stringify(shop.model.requests.at(-1).body);

    /** Plays the actions without runlog, and returns the prompts. An action is a message or a decision. */
    async function plainPrompts(replies, actions) {
      const model = mock.script({ turns: inOrder(...replies) });
      const chat = plain(model.url);
      for (const [action] of actions) await (typeof action === "string" ? chat.ask(action) : chat.decide(action));
      return promptsOf(model);
    }
    const begin = (shop, action) => (typeof action === "string" ? shop.ask(action) : shop.decide(action));

    it("sends the prompts of the plain framework", limit, async (t) => {
      const replies = [
        [calling(opening), { ...calling(pricing), text: "Let me look #{n}" }, reply],
        [calling(pricing, charge(30)), reply],
        [calling(charge(40)), calling(charge(500)), reply],
      ].flat();
      const actions = [
        ["Price?", "completed"],
        ["Pay", "waiting"],
        [yes, "completed"],
        ["More", "waiting"],
        [no, "waiting"],
        [yes, "completed"],
        ["Thanks", "completed"],
      ];
      const shop = new Shop(t, code, { turns: inOrder(...replies) });
      for (const [action, status] of actions) await shop.expect(status, begin(shop, action));

      assert.deepEqual(promptsOf(shop.model), await plainPrompts(replies, actions));
      assert.match(lastRequest(shop), state);
      const { warnings, receipts } = await shop.stop();
      assert.deepEqual([warnings, receipts.length], [[], 1]);
      const chat = await shop.chat();
      assert.ok(chat.includes(`tool: Paid 30 euros to acme, receipt ${receipts[0]}`), chat.join("\n"));
      assert.ok(chat.includes("tool: The tool failed."), chat.join("\n"));
      assert.doesNotMatch(chat.join(), /SECRET|assistant: INTERNAL/);
    });

    it("sends the same prompts with a kill in each request", limit, async (t) => {
      const replies = [calling(opening), calling(pricing), calling(charge(30)), reply];
      const actions = [
        ["Pay", "waiting", 4],
        [yes, "completed", 1],
        ["Thanks", "completed", 1],
      ];
      const turns = inOrder(...replies.flatMap((one) => [one, one]));
      const shop = new Shop(t, code, { turns, faults: Array(6).fill([hang, null]).flat() });
      let kills = 0;
      for (const [action, status, requestCount] of actions) {
        const runId = await begin(shop, action);
        for (let epoch = 1; epoch <= requestCount; epoch++) await shop.replaceHostAt(2 * kills++ + 1, runId, epoch);
        await shop.expect(status, runId);
      }

      assert.deepEqual(promptsOf(shop.model, 2), await plainPrompts(replies, actions));
      const { warnings, receipts } = await shop.stop();
      assert.deepEqual([warnings, receipts.length], [[], 1]);
    });

    it("keeps the state after a Stop, and forgets it after an edit", limit, async (t) => {
      const shop = new Shop(t, code, { turns: inOrder(reply, calling(opening)), faults: [null, null, hang] });
      const first = await shop.expect("completed", shop.ask("Hello"));
      const runId = await shop.ask("I am Ann");
      await shop.untilRequest(3);
      await log.cancel(runId);
      await shop.expect("cancelled", runId);
      await shop.expect("completed", shop.ask("Go on"));
      assert.match(lastRequest(shop), state);

      await shop.expect("completed", shop.ask("I am Bob", { parentRunId: first.runId }));
      assert.doesNotMatch(lastRequest(shop), state);
      assert.match(shop.lastPrompt, /Hello.*gAAAAA1.*Reply #1.*I am Bob/);
      assert.doesNotMatch(shop.lastPrompt, /I am Ann/);
    });

    it("tells the model of a payment that has come before a Stop", limit, async (t) => {
      const shop = new Shop(t, code, {
        turns: inOrder(calling(opening), calling(charge(30))),
        faults: [null, null, hang],
      });
      await shop.expect("waiting", shop.ask("Pay"));
      const runId = await shop.decide(yes);
      await shop.untilRequest(3);
      await log.cancel(runId);
      await shop.expect("cancelled", runId);
      await shop.expect("completed", shop.ask("Go on"));
      assert.match(shop.resultsForModel.at(-1), /^Paid 30/);
      assert.doesNotMatch(lastRequest(shop), /has paid (0|60) euros/);
    });

    it("pays once if the run fails after an approved call, and is retried", limit, async (t) => {
      const turns = inOrder(calling(opening), calling(charge(30)));
      const shop = new Shop(t, code, { turns, faults: [null, null, { status: 401 }] });
      await shop.expect("waiting", shop.ask("Pay"));
      const failed = await shop.expect("failed", shop.decide(yes));
      await shop.expect("completed", (await log.retry(failed.runId)).runId);
      const [refused, repeated] = shop.model.requests.slice(2);
      assert.deepEqual(repeated.body, refused.body);
      const { warnings, receipts } = await shop.stop();
      assert.deepEqual([shop.model.requests.length, receipts.length], [4, 1]);
      assert.doesNotMatch(warnings.join(), /has completed/);
    });

    for (const decision of [yes, no]) {
      it(`tells the model of a payment whose run has failed, after ${JSON.stringify(decision)}`, limit, async (t) => {
        const turns = inOrder(calling(opening), calling(charge(30)));
        const shop = new Shop(t, code, { turns, faults: [null, null, { status: 401 }] });
        await shop.expect("waiting", shop.ask("Pay"));
        await shop.expect("failed", shop.decide(yes));
        await shop.expect("completed", shop.decide(decision));
        assert.match(shop.resultsForModel.at(-1), /^Paid 30/);
        assert.doesNotMatch(lastRequest(shop), /has paid (0|60) euros/);
        assert.equal((await shop.stop()).receipts.length, 1);
      });
    }

    it("charges nothing for an edited call, and asks again", limit, async (t) => {
      const shop = new Shop(t, code, { turns: inOrder(calling(opening), calling(charge(30))) });
      await shop.expect("waiting", shop.ask("Pay"));
      const { error } = await shop.expect("failed", shop.decide({ ...yes, editedArgs: { euros: 1 } }));
      assert.equal(error.code, "edit_not_supported");
      await shop.expect("completed", shop.decide(yes));
      assert.match(shop.resultsForModel.at(-1), /^Paid 30/);
      assert.equal((await shop.stop()).receipts.length, 1);
    });

    it("runs or rejects an approval that comes after a later message", limit, async (t) => {
      const shop = new Shop(t, code, { turns: inOrder(calling(opening), calling(charge(30))) });
      await shop.expect("waiting", shop.ask("Pay"));
      await shop.expect("completed", shop.ask("Wait"));
      const runId = await shop.decide(yes);
      await shop.expect(name === "Mastra" ? "failed" : "completed", runId);
      assert.equal((await shop.stop()).receipts.length, name === "Mastra" ? 0 : 1);
    });

    it("continues a chat of the released recipe", limit, async (t) => {
      const handoff = opening === transfer ? [calling(transfer)] : [];
      const shop = new Shop(t, released, {
        turns: inOrder(...handoff, calling(charge(20)), reply, calling(charge(30))),
      });
      await shop.expect("completed", shop.ask("Pay"));
      await shop.replaceIdleHost(code);
      await shop.expect("waiting", shop.ask("Again"));
      await shop.expect("completed", shop.decide(yes));
      assert.match(shop.lastPrompt, /Pay.*Paid 20 euros, .*Reply #.*Again.*Paid 30 euros to acme/);
    });

    it("fails the released recipe before a tool takes its step for the context", limit, async (t) => {
      const program = replaced(released, "{ key }) => `Paid", `{ key, ${contextField} }) => \`Paid`);
      const handoff = opening === transfer ? [calling(transfer)] : [];
      const shop = new Shop(t, program, { turns: inOrder(...handoff, calling(charge(20))) });
      const { error } = await shop.expect("failed", shop.ask("Pay"));
      assert.deepEqual([error.code, (await shop.stop()).receipts], ["wrong_argument", []]);
    });

    it("leaves the retries to runlog", limit, async (t) => {
      const shop = new Shop(t, code, { faults: Array(6).fill({ status: 500, headers: { "retry-after-ms": "1" } }) });
      await shop.expect("failed", shop.ask("Pay"));
      assert.equal(shop.model.requests.length, 5);
    });

    it("fails the run if it does not ask for the approval", limit, async (t) => {
      const program = replaced(code, "run.interrupt(", "Array.of(");
      const shop = new Shop(t, program, { turns: inOrder(calling(opening), calling(charge(30))) });
      const { error } = await shop.expect("failed", shop.ask("Pay"));
      assert.deepEqual([error.code, (await shop.stop()).receipts], ["tool_call_skipped", []]);
    });

    it("fails the run if the inner agent has the client of the run", limit, async (t) => {
      const remembersRun = replaced(code, "function agent(run) {", "$& globalThis.outerRun = run;");
      const program = replaced(remembersRun, "For(step)", "For(outerRun)");
      const shop = new Shop(t, program, { turns: inOrder(calling(opening), calling(pricing)) });
      assert.equal((await shop.expect("failed", shop.ask("Pay"))).error.code, "wrong_client");
      assert.doesNotMatch((await shop.chat()).join(), /INTERNAL/);
    });
  });
}

describe("Mastra", () => {
  it("asks about the calls of one reply in turn", limit, async (t) => {
    const shop = new Shop(t, mastra, { turns: inOrder(calling(charge(10), charge(20), pricing, charge(30))) });
    await shop.expect("waiting", shop.ask("Pay"));
    await shop.expect("waiting", shop.decide(yes));
    await shop.expect("waiting", shop.decide(no));
    await shop.expect("completed", shop.decide(yes));
    await shop.expect("completed", shop.ask("Thanks"));
    assert.match(shop.resultsForModel.join("\n"), /^Paid 10.*\n.*not approved.*\nINTERNAL #2\nPaid 30.*$/);
    const { warnings, receipts } = await shop.stop();
    assert.deepEqual([warnings, receipts.length], [[], 2]);
  });

  for (const [mistake, remedy] of [
    ["await agent.suspend({})", /Use requireApproval/],
    ["requestContext.set('tenant', 'other')", /Return the value/],
  ]) {
    it(`fails a tool with ${mistake}`, limit, async (t) => {
      const program = replaced(
        mastra,
        "step, { requestContext }) => {",
        `step, { agent, requestContext }) => { ${mistake};`,
      );
      const shop = new Shop(t, program, { turns: inOrder(calling(pricing)) });
      await shop.expect("completed", shop.ask("Price?"));
      assert.match(shop.resultsForModel[0], remedy);
      assert.equal((await shop.chat())[2], "tool: The tool failed.");
    });
  }

  it("hides an error of the model in each way to read its stream, and the run fails anyway", limit, async (t) => {
    const readers = `
      const way = run.messages.at(-1).content;
      if (way === "consumeStream") await stream.consumeStream();
      else for await (const _ of stream[way]);
    `;
    const statuses = { textStream: 401, fullStream: 403, consumeStream: 404 };
    const faults = Object.values(statuses).map((status) => ({ status }));
    const unchecked = replaced(mastra, "if (error) throw error;", "");
    const shop = new Shop(t, replaced(unchecked, "await stream.consumeStream();", readers), { faults });
    for (const way of Object.keys(statuses)) await shop.expect("failed", shop.ask(way));
  });
});

describe("OpenAI Agents", () => {
  /** Returns a shop whose first run has asked about these calls. */
  async function waitingShop(t, calls, program = openaiAgents) {
    const shop = new Shop(t, program, { turns: inOrder(calling(transfer), calling(...calls)) });
    await shop.expect("waiting", shop.ask("Pay"));
    return shop;
  }
  const resultsOf = (shop) => shop.resultsForModel.slice(1).join("\n"); // without that of the handoff
  const guardrail = (type) =>
    `[{ name: "limit", run: async ({ agent }) => ({ behavior: { type: "${type}", message: "Not for " + agent.name } }) }]`;

  it("runs only the approved one of two equal calls", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30), charge(30)]);
    await shop.expect("completed", shop.decide(no, yes));
    const { warnings, receipts } = await shop.stop();
    assert.deepEqual([warnings, receipts.length], [[], 1]);
    assert.match(resultsOf(shop), /^.*not approved.*\nPaid 30 euros.*$/);
  });

  it("tells the model that a call without a decision waits, and runs it later", limit, async (t) => {
    const shop = await waitingShop(t, [charge(30), charge(40)]);
    await shop.expect("completed", shop.decide(yes));
    assert.match(resultsOf(shop), /^Paid 30 euros.*\n.*waits for a person's decision.*$/);
    await shop.expect("completed", shop.decide(yes));
    assert.match(resultsOf(shop), /^Paid 30 euros.*\nPaid 40 euros.*$/);
    assert.equal((await shop.stop()).receipts.length, 2);
  });

  it("takes the approval of a call that the released recipe has asked about", limit, async (t) => {
    const [, atEnd] = releasedRecipe("result.interruptions").split("\n\n");
    const asks = replaced(recipes["OpenAI Agents"].released, "${key}`);", "${key}`, { needsApproval: true });");
    const shop = await waitingShop(t, [charge(30)], replaced(asks, /\}\);\n$/, `${atEnd}$&`));
    await shop.replaceIdleHost(openaiAgents);
    await shop.expect("completed", shop.decide(yes));
    assert.match(resultsOf(shop), /^Paid 30 euros to acme/);
  });

  it("fails a tool that changes the state, which a new host would lose", limit, async (t) => {
    const program = replaced(openaiAgents, /\{ tenant \}\) =>/, "state, tenant = state.paid++) =>");
    const shop = await waitingShop(t, [charge(30)], program);
    await shop.expect("completed", shop.decide(yes));
    assert.deepEqual([(await shop.chat())[4], (await shop.stop()).receipts], ["tool: The tool failed.", []]);
  });

  for (const [type, status, result] of [
    ["rejectContent", "completed", "tool: Not for billing"],
    ["throwException", "failed", "tool: The tool failed."],
  ]) {
    it(`gives readers no result that the ${type} of an output guardrail has stopped`, limit, async (t) => {
      const program = replaced(openaiAgents, "needsApproval: true", `outputGuardrails: ${guardrail(type)}`);
      const shop = new Shop(t, program, { turns: inOrder(calling(transfer), calling(charge(30))) });
      await shop.expect(status, shop.ask("Pay"));
      assert.equal((await shop.chat())[4], result);
    });
  }

  for (const [option, type, status, payments, result] of [
    ["inputGuardrails", "allow", "completed", 1, /^Paid 30/],
    ["inputGuardrails", "rejectContent", "completed", 0, /^Not for billing$/],
    ["inputGuardrails", "throwException", "failed", 0, /^$/],
    ["outputGuardrails", "rejectContent", "completed", 1, /^Not for billing$/],
    ["outputGuardrails", "throwException", "failed", 1, /^$/],
  ]) {
    it(`follows the ${type} of the approved tool's ${option}`, limit, async (t) => {
      const program = replaced(openaiAgents, "needsApproval: true", `$&, ${option}: ${guardrail(type)}`);
      const shop = await waitingShop(t, [charge(30)], program);
      await shop.expect(status, shop.decide(yes));
      assert.equal((await shop.stop()).receipts.length, payments);
      assert.match(resultsOf(shop), result);
      assert.equal((await shop.chat()).join().includes("Paid"), type === "allow");
    });
  }

  it("keeps the reply of asTool out of the chat with silent", limit, async (t) => {
    const usesAsTool = `$&
      const openAIClient = new OpenAI({ fetch: fetchFor(run, { silent: true }) });
      const isSecondTurn = run.messages.length > 1;
      const runConfig = isSecondTurn ? { modelProvider: new OpenAIProvider({ openAIClient }) } : undefined;
      const parameters = z.object({ question: z.string() });
      billing.tools = [charge, expert.asTool({ toolName: "pricing", parameters, runConfig })];
    `;
    const program = replaced(
      replaced(openaiAgents, 'name: "pricing"', 'name: "unused"'),
      "function agent(run) {",
      usesAsTool,
    );
    const shop = new Shop(t, program, { turns: inOrder(calling(transfer), calling(pricing), reply, calling(pricing)) });
    for (const text of ["Pay", "Again"]) await shop.expect("completed", shop.ask(text));
    assert.deepEqual(
      (await shop.chat()).filter((line) => line.startsWith("assistant")),
      ["assistant: INTERNAL #3", "assistant: Reply #4", "assistant: Reply #7"],
    );
  });
});

// @ts-check
// Each real agent goes through the scenes in one session. Start this file with ./run.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { Stage, until } from "../stage.mjs";
import { agents } from "./agents.mjs";
import { Chat } from "./chat.mjs";
import { tokens } from "./formats.mjs";
import { Model } from "./model.mjs";

const stage = new Stage();
before(() => stage.start());
after(() => stage.stop());

/**
 * @param {Chat} chat
 * @param {RegExp} pattern
 */
const modelGot = ({ model }, pattern) =>
  assert.ok(
    pattern.test(model.lastRequest),
    `the model did not get ${pattern}, but …${model.lastRequest.match(/request \d+ of the user(?!.*request \d+ of the user).{0,1500}/s)}`,
  );

/** @param {Chat} chat */
async function answersAgain(chat) {
  const text = `I know ${chat.request}`;
  assert.equal(await chat.prompt({ text }), "end_turn");
  assert.deepEqual((await chat.turn()).texts, [text]);
  modelGot(chat, /request 1 of the user/);
}

/** Codex ends its turn when the user rejects a call. */
const afterRejection = (/** @type {Chat} */ chat) => (chat.name === "codex" ? "cancelled" : "end_turn");

/** @type {{ name: string, long?: boolean, only?: string[], play: (chat: Chat) => Promise<void> }[]} */
const scenes = [
  {
    name: "talk",
    async play(chat) {
      assert.equal(await chat.prompt({ text: "Good morning to you." }), "end_turn");
      assert.deepEqual((await chat.turn()).texts, ["Good morning to you."]);
    },
  },
  {
    name: "an approved command",
    async play(chat) {
      // Codex can lose the output of a command's first moments.
      const done = chat.prompt({ text: "I run it.", tool: chat.agent.shell("touch ran; sleep 1; expr 6000 + 42") });
      await chat.answer("once");
      assert.equal(await done, "end_turn");
      assert.match(String((await chat.onlyCall("expr 6000 + 42")).content), /6042/);
      // The two turns have called the model three times. opencode reports only the last call of a turn.
      const calls = chat.name === "opencode" ? 2 : 3;
      assert.deepEqual(await chat.tokens(), { input: calls * tokens.input, output: calls * tokens.output });
    },
  },
  {
    name: "an approved edit",
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.write(join(chat.cwd, "note.txt"), "quince") });
      await chat.answer("once");
      assert.equal(await done, "end_turn");
      assert.equal(readFileSync(join(chat.cwd, "note.txt"), "utf8"), "quince\n");
      assert.match(String((await chat.onlyCall("note.txt")).content), /\+quince/);
    },
  },
  {
    name: "a rejected command",
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.shell("touch rejected") });
      await chat.answer("reject");
      assert.equal(await done, afterRejection(chat));
      assert.equal((await chat.onlyCall("touch rejected")).metadata?.failed, true);
      assert.ok(!chat.has("rejected"));
    },
  },
  {
    name: "a stop during a command",
    async play(chat) {
      const { done } = await chat.slowCommand("stopped");
      await chat.stop();
      assert.equal(await done, "cancelled");
      assert.equal((await chat.onlyCall("touch stopped")).metadata?.interrupted, true);
    },
  },
  {
    name: "a stop during a question",
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.shell("touch unanswered") });
      await chat.question();
      await chat.stop();
      assert.equal(await done, "cancelled");
      await chat.answer("once");
      await chat.onlyCall("touch unanswered");
      await answersAgain(chat);
      assert.ok(!chat.has("unanswered"));
    },
  },
  {
    name: "a command that fails",
    long: true,
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.shell("touch failing; sleep 1; expr 7000 + 42; exit 3") });
      await chat.answer("once");
      assert.equal(await done, "end_turn");
      const result = await chat.onlyCall("exit 3");
      assert.match(String(result.content), /7042/);
      // The other agents report such a command as completed.
      assert.equal(result.metadata?.failed === true, ["claude", "codex", "qwen"].includes(chat.name));
    },
  },
  {
    name: "an error of the model",
    long: true,
    async play(chat) {
      assert.equal(await chat.prompt(...Array(10).fill({ error: "the model is broken" })), "agent_failed");
      await answersAgain(chat);
    },
  },
  {
    name: "the report of a background command",
    long: true,
    only: ["claude"],
    async play(chat) {
      const input = { command: "touch background; until [ -e finish ]; do sleep 0.1; done", run_in_background: true };
      const done = chat.prompt({ tool: { name: "Bash", input } }, { text: "It runs." }, { text: "It has finished." });
      await chat.answer("once");
      assert.equal(await done, "end_turn");
      chat.create("finish");
      await until("the report", async () => (await chat.turn()).texts.includes("It has finished."));
      await answersAgain(chat);
    },
  },
  {
    name: "a kill during a command",
    async play(chat) {
      const { done } = await chat.slowCommand("killed");
      await chat.host.killWorker();
      assert.equal(await done, "end_turn");
      assert.equal((await chat.onlyCall("touch killed")).metadata?.interrupted, true);
      modelGot(chat, /may have taken effect: [^.]*touch killed/);
    },
  },
  {
    name: "a kill between two prompts",
    long: true,
    async play(chat) {
      await answersAgain(chat);
      const envelopes = () => chat.model.lastRequest.split("runlog-envelope-begin").length;
      const before = envelopes();
      await chat.host.killWorker();
      await answersAgain(chat);
      assert.equal(envelopes(), before, "the agent has loaded the session from its own files");
    },
  },
  {
    name: "a kill during an answer",
    long: true,
    async play(chat) {
      const done = chat.prompt({ text: "The first half of it", endless: true }, { text: "The rest." });
      await until("the first half", async () => (await chat.turn()).texts.join().includes("first half"));
      await chat.host.killWorker();
      assert.equal(await done, "end_turn");
      assert.equal((await chat.turn()).texts.at(-1), "The rest.");
      modelGot(chat, new RegExp(chat.request));
    },
  },
  {
    name: "a kill before an edit is approved",
    long: true,
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.write(join(chat.cwd, "late.txt"), "late") });
      await chat.question();
      await chat.host.killWorker();
      await chat.answer("once");
      assert.equal(await done, "end_turn");
      await chat.onlyCall("late.txt");
      modelGot(
        chat,
        /asked for permission about [^\n]{0,200}late\.txt.{0,500}That call has not run\. The answer is: [^.]*allow_once/,
      );
      assert.ok(!chat.has("late.txt"));
    },
  },
  {
    name: "a kill before a command is rejected",
    long: true,
    async play(chat) {
      const done = chat.prompt({ tool: chat.agent.shell("touch refused") });
      await chat.question();
      await chat.host.killWorker();
      await chat.answer("reject");
      assert.equal(await done, "end_turn");
      await chat.onlyCall("touch refused");
      modelGot(chat, /asked for permission about [^.]*touch refused.{0,300}The answer is: [^.]*reject_once/);
      assert.ok(!chat.has("refused"));
    },
  },
  {
    name: "a kill during a stop",
    long: true,
    async play(chat) {
      const { done } = await chat.slowCommand("both");
      const requests = chat.model.lastRequest;
      await chat.stop();
      await chat.host.killWorker();
      assert.equal(await done, "cancelled");
      assert.equal((await chat.onlyCall("touch both")).metadata?.interrupted, true);
      assert.ok(chat.model.lastRequest === requests, "the agent is not told to continue");
      await answersAgain(chat);
    },
  },
  {
    name: "a kill after the agent has left a mode",
    long: true,
    only: ["claude", "gemini"],
    async play(chat) {
      await chat.session.setMode(chat.name === "claude" ? "acceptEdits" : "autoEdit");
      const done = chat.prompt({
        tool:
          chat.name === "claude"
            ? { name: "EnterPlanMode", input: {} }
            : { name: "enter_plan_mode", input: { reason: "To think" } },
      });
      if (chat.name === "gemini") await chat.answer("once");
      assert.equal(await done, "end_turn");
      await chat.host.killWorker();
      assert.equal(await chat.prompt(), "end_turn");
      const resumed = await chat.host.post({
        id: 1,
        method: "session/resume",
        params: { sessionId: chat.session.agentSessionId },
      });
      assert.equal(JSON.parse(resumed).result.modes.currentModeId, "plan");
      const edit = chat.prompt({ tool: chat.agent.write(join(chat.cwd, "planned.txt"), "no") });
      if (chat.name === "claude") await chat.answer("reject");
      await edit;
      assert.ok(!chat.has("planned.txt"));
      await chat.session.setMode("default");
    },
  },
  {
    name: "a second host with an empty disk",
    async play(chat) {
      const { done } = await chat.slowCommand("moved");
      await chat.replaceHost();
      await until("the rest of the turn", async () => (await chat.turn()).texts.length > 0 && (await chat.turn()).idle);
      assert.equal((await chat.onlyCall("touch moved")).metadata?.interrupted, true);
      modelGot(chat, /may have taken effect: [^.]*touch moved/);
      await answersAgain(chat); // only now does the SDK open its stream again
      assert.equal(await done, "end_turn");
      modelGot(chat, /6042/);
    },
  },
  {
    name: "a neighbour of a dead sandbox",
    only: ["opencode"],
    async play(chat) {
      const model = await new Model().start();
      const neighbour = await Chat.start(stage, model, chat.name, "neighbour");
      try {
        await chat.slowCommand("secret");
        await chat.host.kill();
        await until("the end of the turn", async () => (await chat.turn()).idle);
        assert.deepEqual((await chat.turn()).texts, []);
        assert.equal(model.lastRequest, "");
        await answersAgain(neighbour);
      } finally {
        await neighbour.end().finally(() => model.stop());
      }
    },
  },
];

const long = process.env.FORM === "long";
describe("agents", { concurrency: 2 }, () => {
  for (const name of process.env.AGENTS?.match(/\w+/g) ??
    Object.keys(agents).filter((agent) => long || agent !== "qwen")) {
    test(name, async (t) => {
      const model = await new Model().start();
      const chat = await Chat.start(stage, model, name);
      t.after(() => chat.end().finally(() => model.stop()));
      for (const scene of scenes) {
        if ((scene.long && !long) || !(scene.only ?? [name]).includes(name)) continue;
        // Later scenes refer to the first two.
        if (scenes.indexOf(scene) > 1 && !scene.name.match(process.env.SCENES ?? "")) continue;
        let passed = false;
        await t.test(scene.name, { timeout: 240_000 }, async () => {
          await scene.play(chat);
          passed = true;
        });
        if (!passed) return console.error(chat.host.log); // the later scenes need a session in order
      }
    });
  }
});

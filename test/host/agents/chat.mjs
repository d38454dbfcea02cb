// @ts-check
// One user of the published SDK, who talks to a real agent through a host.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client, ask } from "../client.mjs";
import { until } from "../stage.mjs";
import { agents, settle } from "./agents.mjs";

/**
 * @typedef {{ role: string, content?: string, metadata?: Record<string, unknown>, toolCalls?: object[] }} Message
 * @typedef {{ messages: Message[], activeRun: object | null, interrupts: { status: string }[] }} Thread
 */

export class Chat {
  /** @type {string[]} the ids of the open questions */
  #questions = [];
  #prompts = 0;
  /** How the last prompt has ended. */
  #ended = "";

  /**
   * @param {import("../stage.mjs").Stage} stage
   * @param {import("./model.mjs").Model} model
   * @param {string} name the agent's
   * @param {string} [workspace]
   */
  static async start(stage, model, name, workspace = "own") {
    const cwd = join(stage.dir, name, `project-${workspace}`);
    mkdirSync(cwd, { recursive: true });
    const host = await startHost(stage, model, name, workspace, ["--workspace", workspace]);
    const client = await Client.connect(host.url, { agent: name });
    return new Chat(model, host, client, await client.sdk.createSession({ agent: name, cwd }), cwd);
  }

  /**
   * @param {import("./model.mjs").Model} model
   * @param {import("../stage.mjs").Host} host
   * @param {Client} client
   * @param {import("../client.mjs").Session} session
   * @param {string} cwd
   */
  constructor(model, host, client, session, cwd) {
    this.model = model;
    this.host = host;
    this.client = client;
    this.session = session;
    this.cwd = cwd;
    this.name = host.options.agent;
    this.agent = agents[this.name];
    /** The text of the last prompt. */
    this.request = "";
    session.onPermissionRequest((q) => void this.#questions.push(q.id));
  }

  /**
   * Sends a new text, and returns the stop reason or the code of the error.
   * @param {...import("./model.mjs").Answer} script what the model replies
   * @returns {Promise<string>}
   */
  prompt(...script) {
    this.model.script = script;
    this.#questions = [];
    this.request = `This is request ${++this.#prompts} of the user.`;
    this.model.cue = this.request;
    this.#ended = "";
    return ask(this.session, this.request)
      .catch((error) => error.data?.code ?? String(error))
      .then((how) => (this.#ended = how));
  }

  async question() {
    await until("a question", () => this.#questions[0] ?? this.#ended);
    assert.ok(this.#questions[0], `the prompt has ended without a question: ${this.#ended}`);
    return this.#questions[0];
  }

  /** @param {"once" | "reject"} reply */
  async answer(reply) {
    const id = await this.question();
    this.#questions.shift();
    await this.session.respondPermission(id, reply);
  }

  stop() {
    return this.host.post({ method: "session/cancel", params: { sessionId: this.session.agentSessionId } });
  }

  /** @param {string} file */
  has(file) {
    return existsSync(join(this.cwd, file));
  }

  /** @param {string} file */
  create(file) {
    writeFileSync(join(this.cwd, file), "");
  }

  /**
   * Approves a command that takes long, and waits until it runs.
   * @param {string} file which the command creates first
   */
  async slowCommand(file) {
    const done = this.prompt({ tool: this.agent.shell(`touch ${file}; sleep 25`) });
    await this.answer("once");
    await until("the command", () => this.has(file));
    return { done };
  }

  /** Returns what the thread has after the last prompt. */
  async turn() {
    /** @type {Thread} */
    const thread = await this.host.stage.get(`/v1/threads/${this.session.agentSessionId}?consistency=linearizable`);
    const messages = thread.messages.slice(thread.messages.findLastIndex((m) => m.content === this.request) + 1);
    return {
      calls: messages.flatMap((m) => m.toolCalls ?? []).map((call) => JSON.stringify(call)),
      results: messages.filter((m) => m.role === "tool"),
      texts: messages.filter((m) => m.role === "assistant" && m.content).map((m) => String(m.content)),
      idle: thread.activeRun === null,
      pending: thread.interrupts.filter((q) => q.status === "pending").length,
    };
  }

  /** Returns what the statistics count for the thread. */
  async tokens() {
    /** @type {{ usage: { inputTokens: number, outputTokens: number }[] }} */
    const { usage } = await until("complete statistics", async () => {
      const stats = await this.host.stage.get(
        `/v1/stats?threadId=${this.session.agentSessionId}&consistency=linearizable`,
      );
      return stats.complete && stats;
    });
    return {
      input: usage.reduce((sum, u) => sum + u.inputTokens, 0),
      output: usage.reduce((sum, u) => sum + u.outputTokens, 0),
    };
  }

  /**
   * Checks that the last turn has one call with one result, and returns the result.
   * @param {string} part of the call
   */
  async onlyCall(part) {
    const { calls, results, pending } = await this.turn();
    assert.deepEqual(
      { calls: calls.length, results: results.length, pending },
      { calls: 1, results: 1, pending: 0 },
      JSON.stringify({ calls, results }),
    );
    assert.ok(calls[0].includes(part), calls[0]);
    return results[0];
  }

  /**
   * Kills the whole host, and starts another one with an empty disk on the same address. Its runs wait only briefly for
   * a third.
   */
  async replaceHost() {
    await this.host.kill();
    const flags = ["--workspace", "own", "--takeover-ms", "2000"];
    this.host = await startHost(this.host.stage, this.model, this.name, "second", flags, this.host.options.port);
  }

  async end() {
    await this.client.sdk.dispose();
    await this.host.stop();
  }
}

/**
 * @param {import("../stage.mjs").Stage} stage
 * @param {import("./model.mjs").Model} model
 * @param {string} agent
 * @param {string} which
 * @param {string[]} flags
 * @param {number} [port]
 */
function startHost(stage, model, agent, which, flags, port) {
  const env = settle(agents[agent], join(stage.dir, agent, which), model.url);
  return stage.host({
    agent,
    name: `${agent}-${which}`,
    command: agents[agent].command,
    env,
    flags: ["--lease-ms", "2000", ...flags],
    ...(port && { port }),
  });
}

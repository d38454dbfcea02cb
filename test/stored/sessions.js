// A session of `runlog host` has a secret and a mode, and its host dies in a turn. Today's host continues it.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, until } from "../../js/tests/stage.js";

/** @typedef {import("./nodes.js").Node} Node */

const secret = "token-of-the-mcp-server";

/**
 * Starts `runlog host` with an agent that has no files of earlier sessions.
 * @param {Node} node
 * @param {string} agent its program
 * @param {string} dir
 */
async function startHost(node, agent, dir) {
  const agentDir = mkdtempSync(join(dir, "agent-"));
  const address = `127.0.0.1:${await freePorts()}`;
  const flags = ["--listen", address, "--server", node.url, "--agent", "coder", "--name", "box", "--shared-files"];
  const times = ["--lease-ms", "3000", "--takeover-ms", "86400000"];
  const host = spawn(node.binary, ["host", ...flags, ...times, "--", agent], {
    env: { ...process.env, SCRIPTED_AGENT_DIR: agentDir, SCRIPTED_AGENT_CAN: "load" },
    stdio: ["ignore", "pipe", "ignore"],
  });
  await once(host.stdout, "readable");
  const connection = crypto.randomUUID();
  /** @type {(method: string, params: object) => Promise<Response>} */
  const post = (method, params) =>
    fetch(`http://${address}/v1/acp/${connection}?agent=coder`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ jsonrpc: "2.0", id: crypto.randomUUID(), method, params }),
    });
  /** @type {(method: string, params: object) => Promise<any>} */
  const call = async (method, params) => {
    const { result, error } = await (await post(method, params)).json();
    assert.ifError(error);
    return result;
  };
  await call("initialize", { protocolVersion: 1, clientCapabilities: {} });
  return {
    call,
    /** @type {(sessionId: string, text: string) => Promise<unknown>} The turn goes on after the response. */
    prompt: (sessionId, text) => post("session/prompt", { sessionId, prompt: [{ type: "text", text }] }),
    /** Returns what the agent was asked to do. */
    journal: () => readFileSync(join(agentDir, "journal"), "utf8"),
    /** The worker and the agent end with their parent. */
    kill: () => host.kill("SIGKILL"),
  };
}

/**
 * Waits until a thread fulfils a condition, and returns it.
 * @param {Node} node
 * @param {string} id
 * @param {(thread: any) => unknown} condition
 */
const threadWhen = (node, id, condition) =>
  until(`the turn of ${id}`, async () => {
    const thread = await node.get(`/v1/threads/${id}`);
    return condition(thread) && thread;
  });

/** @type {(reply: string) => (thread: any) => boolean} */
const hasEndedWith = (reply) => (thread) => !thread.activeRun && thread.messages.at(-1)?.content === reply;

/**
 * Returns the thread of the session.
 * @param {Node} node
 * @param {string} agent
 * @param {string} dir
 * @returns {Promise<string>}
 */
export async function leaveSessionUnfinished(node, agent, dir) {
  const host = await startHost(node, agent, dir);
  try {
    const mcpServers = [{ name: "files", command: "files", args: [], env: [{ name: "TOKEN", value: secret }] }];
    const { sessionId } = await host.call("session/new", { cwd: "/", mcpServers });
    await host.call("session/set_mode", { sessionId, modeId: "plan" });
    await host.prompt(sessionId, "tool read; say The first reply.");
    await threadWhen(node, sessionId, hasEndedWith("The first reply."));
    await host.prompt(sessionId, "stuck deploy");
    await threadWhen(node, sessionId, ({ messages }) => messages.at(-1).toolCalls);
    return sessionId;
  } finally {
    host.kill();
  }
}

/**
 * @param {Node} node
 * @param {string} agent
 * @param {string} dir
 * @param {string} sessionId
 */
export async function finishSession(node, agent, dir, sessionId) {
  const { activeRun } = await node.get(`/v1/threads/${sessionId}`);
  const host = await startHost(node, agent, dir);
  try {
    await node.expectEnd(activeRun.runId, "completed");
    await host.prompt(sessionId, "say The last reply.");
    const thread = JSON.stringify(await threadWhen(node, sessionId, hasEndedWith("The last reply.")));
    for (const text of [secret, "set mode=plan", "The first reply."]) assert.ok(host.journal().includes(text), text);
    assert.match(thread, /The first reply.*interrupted.*The last reply/s);
    assert.ok(!thread.includes(secret), "readers get the secret");
  } finally {
    host.kill();
  }
}

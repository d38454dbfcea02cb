// @ts-check
// The published SDK, and a record of what it received.
import { setImmediate } from "node:timers/promises";
import { InMemorySessionPersistDriver, SandboxAgent } from "sandbox-agent";

/** @typedef {import("sandbox-agent").Session} Session */

/** @type {WeakMap<Session, Set<Promise<Response>>>} the GET requests of a session's client that have no response yet */
const connecting = new WeakMap();

/** A user of the SDK. It makes no retries of its own. */
export class Client {
  /** @type {any[]} */
  updates = [];

  /**
   * @param {SandboxAgent} sdk
   * @param {string} agent
   * @param {Set<Promise<Response>>} requests see `connecting`
   */
  constructor(sdk, agent, requests) {
    this.requests = requests;
    this.sdk = sdk;
    this.agent = agent;
  }

  /**
   * @param {string} baseUrl
   * @param {{ agent?: string, persist?: InMemorySessionPersistDriver }} [options]
   */
  static async connect(
    baseUrl,
    { agent = "mock", persist = new InMemorySessionPersistDriver({ maxEventsPerSession: 100_000 }) } = {},
  ) {
    /** @type {Set<Promise<Response>>} */
    const requests = new Set();
    /** @type {typeof fetch} */
    const watchedFetch = (url, init) => {
      const response = fetch(url, init);
      if (init?.method === "GET") requests.add(response);
      return response.finally(() => requests.delete(response));
    };
    return new Client(await SandboxAgent.connect({ baseUrl, persist, fetch: watchedFetch }), agent, requests);
  }

  /**
   * Makes a session whose updates are collected, and whose permission requests are granted.
   * The agent's first update can arrive before the SDK returns the session. So wait for an update, not for a number of
   * them.
   * @param {{ cwd?: string }} [options]
   */
  async session({ cwd = "/tmp" } = {}) {
    const s = await this.sdk.createSession({ agent: this.agent, cwd });
    this.watch(s);
    return s;
  }

  /** @param {Session} s */
  watch(s) {
    connecting.set(s, this.requests);
    s.onEvent((e) => {
      const update = /** @type {any} */ (e.payload)?.params?.update;
      if (update) this.updates.push(update);
    });
    s.onPermissionRequest((q) => void s.respondPermission(q.id, "once"));
  }

  /** The text of the replies so far. */
  said() {
    const text = this.updates
      .filter((u) => u.sessionUpdate === "agent_message_chunk")
      .map((u) => u.content.text)
      .join("");
    this.updates = [];
    return text;
  }
}

/**
 * Sends a prompt. It first waits until the SDK knows whether its stream has connected. If a dead host has refused the
 * stream, and the SDK learns that after a call, it gets no reply until its next call.
 * @param {Session} session
 * @param {string} text
 * @returns {Promise<string>} why it ended
 */
export async function ask(session, text) {
  const requests = connecting.get(session);
  if (requests?.size) {
    await Promise.allSettled(requests);
    await setImmediate(); // the SDK handles the result
  }
  const r = /** @type {any} */ (await session.prompt([{ type: "text", text }]));
  return r.stopReason;
}

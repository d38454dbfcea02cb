// The guide's host, routes and SQL without Next.js. Each server has its own modules, clock and signals, so many fit
// into one process.
import { EventEmitter, once, setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { SourceTextModule, SyntheticModule } from "node:vm";
import * as ai from "ai";
import * as adapter from "../../../js/ai-sdk.js";
import { runlog } from "../../../js/index.js";
import { directFetch } from "../../../js/src/testing/unmocked-fetch.js";

/**
 * @typedef {object} Setting
 * @property {string} id of the chat. The names of its agents begin with it
 * @property {string} app the folder with the guide's code
 * @property {string} node
 * @property {import("./databases.js").Database} db
 * @property {Partial<Record<"strictModel" | "lenientModel" | "tools" | "summarize" | "prepareStep", unknown>>}
 *   assistant
 * @property {import("./gate.js").Gate} saves a save waits here between reading and writing
 */

/**
 * JavaScript by its TypeScript.
 * @type {Map<string, string>}
 */
const stripped = new Map();

/**
 * Returns the exports of a new instance of a module.
 * @param {string} source
 * @param {Record<string, any>} imports by the last part of their paths
 * @returns {Promise<any>}
 */
async function load(source, imports) {
  if (!stripped.has(source)) stripped.set(source, stripTypeScriptTypes(source));
  const module = new SourceTextModule(
    `import { process, Date, chatId } from "globals";${stripped.get(source)}`.replaceAll(
      'agent: "',
      'agent: chatId + "-',
    ),
  );
  await module.link((path) => {
    const exports = imports[path.slice(path.lastIndexOf("/") + 1)];
    return new SyntheticModule(Object.keys(exports), function () {
      for (const name of Object.keys(exports)) this.setExport(name, exports[name]);
    });
  });
  await module.evaluate();
  return module.namespace;
}

/** One process of the app. */
export class Server {
  clockAheadMs = 0;
  #alive = new AbortController();
  #network = new AbortController();
  /** @type {EventEmitter} */
  #process;
  /** @type {Record<string, any>} */
  #modules = {};
  #setting;

  /** @param {Setting} setting */
  constructor(setting) {
    this.#setting = setting;
    this.#process = Object.assign(new EventEmitter(), {
      env: { RUNLOG_SERVER: setting.node },
      exit: () => this.#process.emit("exit"),
    });
    setMaxListeners(0, this.#alive.signal);
  }

  async start() {
    const { id, app, assistant } = this.#setting;
    const modules = (this.#modules = this.#surroundings());
    const read = (/** @type {string} */ file, folder = app) => readFileSync(join(folder, file), "utf8");
    modules.log = await load(read("lib/log.ts"), modules);
    modules.db = await load(read("lib/db.ts"), modules);
    const { log } = modules.log;
    const serve = log.serve.bind(log);
    log.serve = (/** @type {any} */ work, /** @type {any} */ options) =>
      serve(work, options.agent === `${id}-chat` ? { ...options, summarize: assistant.summarize } : options);
    await load(read("lib/host.ts"), modules);
    const routes = read("app/api/chat/route.ts");
    const streams = read("app/api/chat/[id]/stream/route.ts");
    const impatient = { ...modules, log: { ...modules.log, waitMs: 100 } };
    modules.routes = { ...(await load(routes, modules)), ...(await load(streams, modules)) };
    modules.impatientRoutes = { ...(await load(routes, impatient)), ...(await load(streams, impatient)) };
    modules.oldRoute = await load(read("../next/app/api/chat/route.ts", import.meta.dirname), {
      ...modules,
      model: { model: assistant.lenientModel },
    });
  }

  /**
   * Returns what the guide's code imports.
   * @returns {Record<string, any>}
   */
  #surroundings() {
    const { id, db, assistant, saves } = this.#setting;
    /** @type {typeof fetch} */
    const send = (url, init) =>
      directFetch(url, { ...init, signal: AbortSignal.any([this.#network.signal, init?.signal ?? []].flat()) });
    /** @type {typeof db.query} */
    const query = async (...statement) => {
      this.#alive.signal.throwIfAborted();
      return db.query(...statement);
    };
    /** @param {Parameters<typeof adapter.answerOf>} given */
    const answerOf = (...given) => adapter.answerOf(...given).finally(() => saves.pass(this.#alive.signal));
    return {
      globals: { chatId: id, process: this.#process, Date: { now: () => Date.now() + this.clockAheadMs } },
      ai: { ...ai, streamText: (/** @type {any} */ options) => ai.streamText({ onError() {}, ...options }) },
      client: { runlog: (/** @type {string} */ url) => runlog(url, { fetch: send, leaseMs: 5000 }) },
      "ai-sdk": {
        ...adapter,
        answerOf,
        invoke: (/** @type {any} */ run, /** @type {any} */ call, /** @type {any} */ options) =>
          adapter.invoke(run, call, { ...options, prepareStep: assistant.prepareStep }),
      },
      auth: { ownsChat: () => true },
      sql: { db, query },
      model: { model: assistant.strictModel },
      tools: { tools: assistant.tools, toolsFor: () => assistant.tools },
    };
  }

  /** @returns {Promise<ai.UIMessage[]>} */
  rows = () => this.#modules.db.loadMessages(this.#setting.id);

  /**
   * Serves a request of the frontend. The header `old` selects the route from before the guide.
   * @param {RequestInit} [init]
   */
  async fetch(init) {
    const request = new Request("http://127.0.0.1/", init);
    const { oldRoute, routes, impatientRoutes } = this.#modules;
    const current = this.#network.signal.aborted ? impatientRoutes : routes;
    const route = (request.headers.has("old") ? oldRoute : current)[request.method];
    /** @type {Response} */
    const response = await route(request, { params: this.#setting }).catch(
      (/** @type {Error} */ error) => new Response(error.stack, { status: 500 }),
    );
    const signal = AbortSignal.any([this.#alive.signal, init?.signal ?? []].flat());
    return new Response(response.body?.pipeThrough(new TransformStream(), { signal }), response);
  }

  /** Makes runlog unreachable for this server. */
  disconnect() {
    this.#network.abort(new TypeError("fetch failed"));
  }

  reconnect() {
    this.#network = new AbortController();
  }

  /** Cuts the server off from runlog, the database and its frontends. */
  kill() {
    this.disconnect();
    this.#alive.abort(new TypeError("the server is gone"));
    void this.#modules.log.log.drain({ withinMs: 0 });
  }

  /**
   * Returns when the server has exited.
   * @param {string} name
   */
  async signal(name) {
    const exited = once(this.#process, "exit");
    if (!this.#process.emit(name)) throw new Error(`${name} ends the server without a drain`);
    await exited;
    this.kill();
  }
}

// A proxy that stops a host at any point, also inside the package, where a program has no gate.
import { once } from "node:events";
import { Worker } from "node:worker_threads";

/**
 * @typedef {object} Line the connection of one scenario's host
 * @property {number} writes how many have reached the cluster
 * @property {() => void} onCut
 * @property {string} [holder] of the host
 */

/** Runs ./proxy.js in a thread. The loop of the tests is too busy: it accepts connections later than hosts give up. */
export class Cutter {
  #proxy;
  /**
   * By their prefixes.
   * @type {Map<string, Line>}
   */
  #lines = new Map();

  /**
   * @param {Worker} proxy
   * @param {number} port
   */
  constructor(proxy, port) {
    this.url = `http://127.0.0.1:${port}`;
    this.#proxy = proxy.on("message", ({ prefix, holder, cut }) => {
      const line = /** @type {Line} */ (this.#lines.get(prefix));
      if (cut) line.onCut();
      else line.holder = holder;
    });
  }

  /** @param {string} node its address */
  static async start(node) {
    const proxy = new Worker(new URL("proxy.js", import.meta.url), { workerData: node, execArgv: [] });
    const [{ port }] = await once(proxy, "message");
    return new Cutter(proxy, port);
  }

  /**
   * @param {string} prefix of the host's claims
   * @param {number} last the response to this write gets lost, and no later write arrives
   * @param {() => void} onCut
   */
  connect(prefix, last, onCut) {
    const writes = new Int32Array(new SharedArrayBuffer(4));
    /** @type {Line} */
    const line = {
      onCut,
      get writes() {
        return Atomics.load(writes, 0);
      },
    };
    this.#lines.set(prefix, line);
    this.#proxy.postMessage({ prefix, last, writes });
    return line;
  }

  stop() {
    return this.#proxy.terminate();
  }
}

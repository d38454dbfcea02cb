// The storage below the stores for TanStack AI: append-only lists of JSON values. Each list is a stream of the
// cluster's Durable Streams API (`/v1/stream/NAME`), with one message for each value.
import { ProxyResponseError } from "../cluster/proxy-responses.js";
import { fallback, hasCode } from "../errors.js";

/** An offset of a stream is the number of messages before it, in 20 digits. */
const offsetOf = (/** @type {number} */ count) => String(count).padStart(20, "0");

/**
 * Returns the next offset from a response, which is the length of the list. Each response of runlog has that header. So
 * this also checks the response: without the header, it comes from a proxy, and the function throws.
 * @param {import("../cluster/nodejs-http.js").HttpResponse} response
 */
async function requireNextOffset(response) {
  const next = response.headers.get("Stream-Next-Offset");
  if (next === null) throw new ProxyResponseError(response, await response.text());
  return Number(next);
}

/**
 * Returns the name of a stream. Parts may contain any characters, and different parts give different names. The escapes
 * have `=` instead of `%`, so that the name is the same in a URL and after its decoding: "a/b" becomes "a=2Fb".
 * @param {string} prefix
 * @param {...string} parts
 */
export const streamNameOf = (prefix, ...parts) =>
  [`${prefix}tanstack`, ...parts.map((part) => encodeURIComponent(part).replaceAll("%", "="))].join(":");

/**
 * A list of JSON values that only grows. It is kept as a Durable Stream, because streams do not appear among
 * the runs and threads of a cluster.
 */
export class StreamBackedList {
  #nodes;
  #path;

  /**
   * @param {import("../cluster/nodes.js").Nodes} nodes
   * @param {string} name
   */
  constructor(nodes, name) {
    this.#nodes = nodes;
    this.#path = `/v1/stream/${name}`;
  }

  /**
   * Creates the list with its first values. It returns false, and changes nothing, if the list exists.
   * @param {unknown[]} values
   * @returns {Promise<boolean>}
   */
  create(values) {
    const init = { method: "PUT", headers: { "Content-Type": "application/json" }, body: JSON.stringify(values) };
    return this.#nodes.send(this.#path, init, async (response) => {
      await requireNextOffset(response);
      return response.status === 201;
    });
  }

  /** Returns the number of values. It is 0 if there is no list, for which the node responds `stream_not_found`. */
  async length() {
    return this.#nodes.send(`${this.#path}?offset=now`, {}, requireNextOffset).catch(fallback(0, "stream_not_found"));
  }

  /**
   * Returns the values from an index on.
   * @param {number} index
   * @returns {Promise<any[]>}
   */
  async from(index) {
    /** @type {any[]} */
    const values = [];
    for (;;) {
      const path = `${this.#path}?offset=${offsetOf(index + values.length)}`;
      const { page, last } = await this.#nodes.send(path, {}, async (response, attempt) => {
        await requireNextOffset(response);
        return {
          page: JSON.parse(await attempt.textOf(response)),
          last: response.headers.get("Stream-Up-To-Date") !== null,
        };
      });
      values.push(...page);
      if (last || page.length === 0) return values;
    }
  }

  /** Returns the newest value, or undefined. */
  async last() {
    const length = await this.length();
    return length === 0 ? undefined : (await this.from(length - 1)).at(-1);
  }

  /**
   * Appends a value and creates the list if necessary.
   * @param {unknown} value
   * @returns {Promise<boolean>}
   */
  add(value) {
    return this.addJson(JSON.stringify(value));
  }

  /**
   * Appends a value that is JSON already. With `index`, this is a compare-and-swap: it returns false, and appends
   * nothing, if another writer has used that index.
   * @param {string} json
   * @param {number} [index]
   * @returns {Promise<boolean>}
   */
  async addJson(json, index) {
    const headers = {
      "Content-Type": "application/json",
      // The node accepts a Stream-Seq only if it is higher than the last one, so each index can be used once.
      ...(index !== undefined && { "Stream-Seq": offsetOf(index) }),
    };
    try {
      await this.#nodes.send(this.#path, { method: "POST", headers, body: `[${json}]` }, async (response) => {
        await requireNextOffset(response);
        return response.text();
      });
      return true;
    } catch (error) {
      if (hasCode(error, "stream_seq_conflict")) return false;
      if (!hasCode(error, "stream_not_found")) throw error;
    }
    // The list does not exist yet. Create it, and append again.
    await this.create([]);
    return this.addJson(json, index);
  }

  async delete() {
    await this.#nodes.json(this.#path, { method: "DELETE" }).catch(fallback(null, "stream_not_found"));
  }
}

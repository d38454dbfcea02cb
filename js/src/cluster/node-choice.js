// Decides which of a client's addresses gets the next request.
//
// Requests stay at one node until it fails. But they move to the leader if a follower names it, which saves each write
// a round trip. Reads go with them, so that they see these writes. Tails stay, so that the leader does not serve the
// readers of all clients.

/**
 * How long a client does not return to a leader that it has had to leave. The other nodes may reach a leader that the
 * client cannot reach, and each return would then cost a timeout.
 */
const avoidMs = 600_000;
/** After this time, every working node has a write. A cluster that was restored from a backup may never have it. */
const ownWriteMs = 30_000;

/** A node is given by the index of its address. */
export class NodeChoice {
  /** The node that gets the next request. */
  current = 0;
  /** The node that gets the next tail. */
  tails = 0;
  #urls;
  /** When the client has last left each node. */
  #leftAt;
  #ownWrite = { token: "", at: -Infinity };

  /** @param {string[]} urls without a trailing slash */
  constructor(urls) {
    this.#urls = urls;
    this.#leftAt = urls.map(() => -Infinity);
  }

  /** The query that lets the next tail see the client's last write, if that has gone to another node. */
  get tailQuery() {
    const { token, at } = this.#ownWrite;
    return this.tails !== this.current && performance.now() - at < ownWriteMs ? `&minToken=${token}` : "";
  }

  /** Makes the following requests and tails go to another node, unless they have left this one already. */
  leave(node = this.current) {
    const next = (node + 1) % this.#urls.length;
    this.#leftAt[node] = performance.now();
    if (this.current === node) this.current = next;
    if (this.tails === node) this.tails = next;
  }

  /**
   * Takes the token and the leader's address from a successful response.
   * @param {{ get(name: string): string | null | undefined }} headers
   */
  learn(headers) {
    if (this.#urls.length === 1) return;
    const token = headers.get("Runlog-Token");
    if (token && this.#isNewest(token)) this.#ownWrite = { token, at: performance.now() };
    const address = headers.get("Runlog-Leader")?.toLowerCase();
    const leader = address ? this.#urls.findIndex((url) => url.endsWith(`://${address}`)) : -1;
    if (leader >= 0 && performance.now() - this.#leftAt[leader] > avoidMs) this.current = leader;
  }

  /**
   * A newer token is longer, or has the same length and is later in text order.
   * @param {string} token
   */
  #isNewest(token) {
    const { token: known, at } = this.#ownWrite;
    if (performance.now() - at >= ownWriteMs) return true;
    return token.length === known.length ? token > known : token.length > known.length;
  }
}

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

/** A node is given by the index of its address. */
export class NodeChoice {
  /** The node that gets the next request. */
  current = 0;
  /** The node that gets the next tail. */
  tails = 0;
  #urls;
  /** When the client has last left each node. */
  #leftAt;

  /** @param {string[]} urls without a trailing slash */
  constructor(urls) {
    this.#urls = urls;
    this.#leftAt = urls.map(() => -Infinity);
  }

  /**
   * Whether tails go to another node than requests. No failed request then reveals that this node is cut off, and it
   * may lack what the requests have seen, such as a deletion. So a tail must begin with a linearizable read.
   */
  get areTailsApart() {
    return this.tails !== this.current;
  }

  /** Makes the following requests and tails go to another node, unless they have left this one already. */
  leave(node = this.current) {
    const next = (node + 1) % this.#urls.length;
    this.#leftAt[node] = performance.now();
    if (this.current === node) this.current = next;
    if (this.tails === node) this.tails = next;
  }

  /**
   * Moves the requests to the leader, if that is one of the nodes.
   * @param {string | null | undefined} address from a follower's response
   */
  followLeader(address) {
    const leader = address ? this.#urls.findIndex((url) => url.endsWith(`://${address.toLowerCase()}`)) : -1;
    if (leader >= 0 && performance.now() - this.#leftAt[leader] > avoidMs) this.current = leader;
  }
}

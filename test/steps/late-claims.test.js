// A proxy fails a claim, and delivers it after the host's retry has responded. The late claim gets the next run.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { after, describe, it } from "node:test";
import { startCluster, until } from "../../js/tests/stage.js";
import { allLanguages, buildHosts } from "./hosts.js";
import { Office, stop } from "./office.js";
import { play } from "./play.js";
import { Processes } from "./processes.js";
import { step } from "./program.js";

/** @import { IncomingMessage, ServerResponse } from "node:http" */

const languages = allLanguages.filter((language) => process.env.STEPS_LANGUAGES?.includes(language) ?? true);

/** Holds the first claim back, and ends the wait of the second at once. Later ones wait until `deliver` has returned. */
class LateProxy {
  claims = 0;
  #node;
  /** @type {() => Promise<IncomingMessage>} */
  #sendFirst = () => assert.fail("no claim has come");
  #delivered = new AbortController();
  #server = createServer((asked, answer) => this.#forward(asked, answer).catch(() => answer.destroy()));

  /** @param {string} node its address */
  constructor(node) {
    this.#node = node;
  }

  /** Returns the proxy's address. */
  async listen() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (this.#server.address()).port}`;
  }

  /** Sends the first claim, and returns the ids of its runs. */
  async deliver() {
    const { runs } = JSON.parse(String(await buffer(await this.#sendFirst())));
    this.#delivered.abort();
    return runs.map((/** @type {{ runId: string }} */ { runId }) => runId);
  }

  close() {
    this.#server.close().closeAllConnections();
  }

  /**
   * @param {IncomingMessage} asked
   * @param {ServerResponse} answer
   */
  async #forward(asked, answer) {
    // Hosts then send each append alone.
    if (asked.url === "/v1/append") return void answer.writeHead(404, { Connection: "close" }).end();
    let body = await buffer(asked);
    const claim = asked.url?.startsWith("/v1/claims") ? ++this.claims : 0;
    if (claim === 1) {
      this.#sendFirst = () => this.#send(asked, body);
      return void answer.destroy();
    }
    if (claim === 2) body = Buffer.from(JSON.stringify({ ...JSON.parse(String(body)), waitMs: 0 }));
    if (claim > 2 && !this.#delivered.signal.aborted) await once(this.#delivered.signal, "abort");
    const answered = await this.#send(asked, body);
    answered.on("error", () => answer.destroy()).pipe(answer.writeHead(Number(answered.statusCode), answered.headers));
  }

  /**
   * @param {IncomingMessage} asked
   * @param {Buffer} body
   * @returns {Promise<IncomingMessage>}
   */
  #send({ method, url, headers }, body) {
    const plain = { ...headers, "accept-encoding": "identity", "content-length": body.length };
    return new Promise((resolve, reject) => {
      request(this.#node + url, { method, headers: plain }, resolve)
        .on("error", reject)
        .end(body);
    });
  }
}

describe("a late claim", { concurrency: true }, async () => {
  const cluster = await startCluster({ single: true });
  after(cluster.stop);
  const commands = buildHosts(cluster.dir, languages);
  for (const language of languages) {
    it(`a host in ${language} gets the run of its late claim, without a takeover`, async (t) => {
      const proxy = new LateProxy(cluster.urls[0]);
      const processes = new Processes(commands, [await proxy.listen()]);
      t.after(() => processes.stop().then(() => proxy.close()));
      await play({ urls: cluster.urls, processes }, async (thread) => {
        const office = new Office(thread, language);
        const host = office.serve();
        await until("the claim after the retry", () => proxy.claims > 2);
        const { run, job } = await office.ask([step("answer")]);
        job.openAll();
        assert.deepEqual(await proxy.deliver(), [run.id]);
        await run.ended("completed");
        assert.equal((await run.read()).epoch, 1);
        await stop(host);
      });
    });
  }
});

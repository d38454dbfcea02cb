// A wake is the signed webhook with which the cluster starts a serverless host when runs are ready. This module
// verifies wakes for `handler`, and builds their responses. A subscription tells the cluster where to send wakes, and
// its field `ready` says for which agent and which prefix.
import { RunlogError } from "../errors.js";
import { fromBase64 } from "../value-codec.js";
/** @import { Nodes } from "../types.js" */

/** A signature is valid for this time. The clocks of a node and a host may differ by as much. */
const toleranceMs = 300_000;
/** A wake has less than a kilobyte. Anybody can send a request, so no more than this is read. */
const maxBytes = 16_384;
/** Requests with an unknown key make the client read the cluster's keys only once in this time. */
const rereadMs = 1000;

/** The error for a request that starts no work. The cluster logs its status, and sends the wake again. */
export class WakeError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Returns the error of an invocation whose time was over before the cluster said whether there is work. */
export const tooLateError = () => new WakeError(503, "the cluster has not responded within workMs");

/**
 * Does the work of a wake, and returns its response.
 * @param {() => Promise<number>} work returns the number of runs that it has worked on
 */
export async function respond(work) {
  try {
    return Response.json({ runs: await work() });
  } catch (error) {
    const isRejection = error instanceof WakeError;
    const cause = error instanceof RunlogError ? error.code : "see its log";
    const { status, message } = isRejection ? error : { status: 503, message: `the host cannot work: ${cause}` };
    if (status === 405) return Response.json({ error: message }, { status, headers: { Allow: "POST" } });
    console.error("runlog: a wake is refused:", isRejection ? message : error);
    return Response.json({ error: message }, { status });
  }
}

/** Verifies wakes: their signature, their age, their runs, and that they are not replayed. */
export class WakeVerifier {
  #nodes;
  /**
   * The public keys of the cluster.
   * @type {Array<{ kid: string, x: string }>}
   */
  #keys = [];
  #readAt = -Infinity;
  /**
   * The wakes that this process has accepted, each with the time at which its signature expires.
   * @type {Map<string, number>}
   */
  #accepted = new Map();

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Resolves if a request is a new wake of the cluster for these runs. Otherwise it rejects with a WakeError.
   * @param {Request} request
   * @param {{ agent?: string, prefix: string }} served
   * @param {AbortSignal} signal
   */
  async verify(request, served, signal) {
    if (request.method !== "POST") throw new WakeError(405, "a wake is a POST request");
    const { timestamp, kid, ed25519 } = signatureOf(request);
    const signedAt = timestamp * 1000;
    if (Math.abs(Date.now() - signedAt) > toleranceMs)
      throw new WakeError(401, "the signature is more than five minutes from the time of this host");
    const body = await readBody(request);
    const signed = `${timestamp}.${body}`;
    const publicKey = bytesOf(await this.#keyOf(kid, signal));
    const key = await crypto.subtle.importKey("raw", publicKey, "Ed25519", false, ["verify"]);
    if (!(await crypto.subtle.verify("Ed25519", key, bytesOf(ed25519), new TextEncoder().encode(signed)))) {
      throw new WakeError(401, "the signature does not fit the body. Give the handler the body as it has arrived");
    }
    checkRuns(JSON.parse(body).ready, served);
    for (const [other, until] of this.#accepted) if (until < Date.now()) this.#accepted.delete(other);
    if (this.#accepted.has(signed)) throw new WakeError(409, "this process has taken the same request before");
    this.#accepted.set(signed, signedAt + toleranceMs);
  }

  /**
   * Returns the public key with this id. If it is unknown, the keys of the cluster are read again.
   * @param {string} kid
   * @param {AbortSignal} signal
   */
  async #keyOf(kid, signal) {
    const find = () => this.#keys.find((key) => key.kid === kid)?.x;
    if (!find() && performance.now() > this.#readAt + rereadMs) {
      const init = { signal, attemptMs: 3000, patienceMs: 10_000 };
      const { keys } = await this.#nodes.json("/v1/stream/__ds/jwks.json", init);
      this.#keys = keys;
      this.#readAt = performance.now();
    }
    return find() ?? Promise.reject(new WakeError(401, "the signature is not from the cluster of this client"));
  }
}

/**
 * Parses the header Webhook-Signature, which has the form `t=SECONDS,kid=KEY_ID,ed25519=SIGNATURE`.
 * @param {Request} request
 */
function signatureOf(request) {
  const parts = (request.headers.get("Webhook-Signature") ?? "").split(",");
  const { t: timestamp = "", kid, ed25519 } = Object.fromEntries(parts.map((part) => part.trim().split("=")));
  // The 64 bytes of a signature have 86 characters in base64url.
  if (!/^\d{1,12}$/.test(timestamp) || !kid || !/^[\w-]{86}$/.test(ed25519))
    throw new WakeError(401, "the request has no valid header Webhook-Signature");
  return { timestamp, kid, ed25519 };
}

/**
 * Rejects the wake of a subscription whose runs the handler would never get.
 * @param {{ agent?: string, prefix?: string } | undefined} ready
 * @param {{ agent?: string, prefix: string }} served
 */
function checkRuns(ready, { agent, prefix }) {
  if (!ready) throw new WakeError(400, "the subscription watches streams. Give it the field `ready`");
  const wanted = ready.prefix ?? "";
  if (ready.agent === agent && (wanted.startsWith(prefix) || prefix.startsWith(wanted))) return;
  throw new WakeError(
    400,
    `the subscription is for ${JSON.stringify(ready)}, but the handler serves ${JSON.stringify({ agent, prefix })}`,
  );
}

/**
 * Reads the body of a wake, up to `maxBytes`.
 * @param {Request} request
 */
async function readBody(request) {
  if (request.bodyUsed)
    throw new WakeError(400, "the body was read before. Give the handler the request as it has arrived, or a clone");
  const reader = request.body?.getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (reader) {
    const { done, value } = await reader.read();
    if (done) break;
    text += decoder.decode(value, { stream: true });
    if (text.length > maxBytes) throw new WakeError(413, "the request is too large for a wake");
  }
  return text + decoder.decode();
}

/** @param {string} base64url */
const bytesOf = (base64url) => fromBase64(base64url.replaceAll("-", "+").replaceAll("_", "/"));

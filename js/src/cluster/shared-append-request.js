// A busy client sends the appends of many runs in one shared request, POST /v1/append. Its body has a line of JSON for
// each append, and so has its response. append-batching.js decides when appends share a request.
import { RunlogError } from "../errors.js";
import { lineGroups } from "../platform/text-streams.js";
import { isTransient } from "./request-failures.js";
/** @import { Appended } from "./append-batching.js" */

/**
 * @typedef {{ fields: string, signal: AbortSignal, settle: (result?: Appended) => void }} WaitingAppend an append that
 *   waits for a shared request. `fields` is its JSON without braces. `settle` gets no result if it is not confirmed
 */

/** Limits of a shared request. A node reads 256 KiB at once, and a character has up to three bytes. */
const maxLines = 500;
const maxChars = 80_000;
/** What a line needs beside the fields of its append: the braces, the id and the line break. */
const lineOverheadChars = 12;
/**
 * Sends a shared request, and settles each append as soon as its line of the response arrives.
 * @param {import("./nodes.js").Nodes} nodes
 * @param {WaitingAppend[]} appends
 */
export function postAppends(nodes, appends) {
  const body = appends.map(({ fields }, id) => `{"id":${id},${fields}}\n`).join("");
  // No retries here, because each append is retried alone.
  return nodes.send("/v1/append", { method: "POST", body, once: true, polls: true }, async (response) => {
    for await (const lines of response.body ? lineGroups(response.body) : []) {
      for (const line of lines) {
        const result = JSON.parse(line || "{}"); // an empty line is a heartbeat
        const isConfirmed = result.tail !== undefined; // only a success has the run's new `tail`
        appends[result.id]?.settle(isConfirmed ? result : undefined);
      }
    }
  });
}

/**
 * Reports whether a shared request has failed for a lasting reason, for example because a proxy blocks the route.
 * @param {unknown} error
 */
export const isRejection = (error) =>
  error instanceof RunlogError && error.status !== undefined && error.status < 500 && !isTransient(error);

/**
 * Returns how many of the first appends fit into one shared request. That is at least one.
 * @param {WaitingAppend[]} appends
 */
export function batchLength(appends) {
  let chars = 0;
  for (const [index, { fields }] of appends.entries()) {
    chars += fields.length + lineOverheadChars;
    if (chars > maxChars || index === maxLines) return Math.max(index, 1);
  }
  return appends.length;
}

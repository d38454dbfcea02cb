// Anthropic signs each thinking block for one "setup": the system prompt and the tools. It rejects a request that has
// the block with another setup, which a clock or a deploy can cause. Such thinking is stale.
//
// This file registers the thinking that a run has got from earlier runs and hosts, and removes it from a request if
// some of it is stale.
import { perObject } from "../../platform/per-object-cache.js";
import { objectsIn } from "./provider-json.js";
import { setupDigestOf, signedWithKey } from "./signed-thinking.js";
import { blocksOf, isThinking, metadataBySignature, signatureOf, withoutBlocks } from "./thinking-blocks.js";
/** @import { Json, ModelRequest } from "../../types.js" */

/** Stands for a setup that is known to differ. It equals no digest. */
const staleSetup = "stale";

/**
 * Returns the registered thinking of a run. It maps each signature to the digest of its setup, if that is known.
 * @type {(execution: object) => Map<string, string | undefined>}
 */
const setupsOf = perObject(() => new Map());

/**
 * Registers the thinking of a history that `historyFor` returns.
 * @param {object} execution
 * @param {Json[]} history as Anthropic's messages
 * @param {Json[]} conversation the same as AG-UI messages
 */
export function registerThinking(execution, history, conversation) {
  const setups = metadataBySignature(conversation, signedWithKey);
  for (const signature of blocksOf(history).filter(isThinking).map(signatureOf))
    setupsOf(execution).set(signature, setups.get(signature));
}

/**
 * Registers the thinking of a replayed reply that an earlier host got with another setup.
 * @param {object} execution
 * @param {Json} reply
 */
export function markThinkingStale(execution, { content }) {
  for (const block of objectsIn(content).filter(isThinking)) setupsOf(execution).set(signatureOf(block), staleSetup);
}

/**
 * Returns the body of a request, without all registered thinking if some of it is stale. `changes` then has the options
 * of `fetch` that send this body.
 * @param {object} execution
 * @param {ModelRequest} request
 * @returns {Promise<{ body: Json, changes?: RequestInit }>}
 */
export async function withoutStaleThinking(execution, { body, headers: given }) {
  const setups = setupsOf(execution);
  // The signature of an AWS request covers the body, so the body must not change.
  if (setups.size === 0 || given.get("authorization")?.startsWith("AWS4-")) return { body };
  const isRegistered = (/** @type {Json} */ block) => isThinking(block) && setups.has(signatureOf(block));
  const setup = await setupDigestOf(body);
  // A block whose setup is unknown counts as fitting.
  const fitsSetup = (/** @type {Json} */ block) => (setups.get(signatureOf(block)) ?? setup) === setup;
  if (blocksOf(body.messages).filter(isRegistered).every(fitsSetup)) return { body };
  const fresh = { ...body, messages: withoutBlocks(body.messages, isRegistered) };
  const headers = new Headers(given);
  headers.delete("content-length");
  return { body: fresh, changes: { headers, body: JSON.stringify(fresh) } };
}

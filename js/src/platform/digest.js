// Hashes a text with the fastest SHA-256 that the runtime has.
import { hexOf } from "./hex.js";
import { sha256 } from "./sha256.js";

/** In Node.js, Web Crypto hands each hash to another thread, which takes far longer than the hash. */
const nodeCrypto = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:crypto");

/**
 * Returns the first 16 bytes of the SHA-256 of a text, in hex.
 * @param {string} text
 */
export async function digest(text) {
  if (nodeCrypto?.hash) return /** @type {string} */ (nodeCrypto.hash("sha256", text)).slice(0, 32);
  const bytes = new TextEncoder().encode(text);
  const hash = globalThis.crypto?.subtle ? new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)) : sha256(bytes);
  return hexOf(hash.subarray(0, 16));
}

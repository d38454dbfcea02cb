/** In Node.js, Web Crypto hands each hash to another thread, which takes far longer than the hash. */
const nodeCrypto = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:crypto");

/**
 * digest returns the first 16 bytes of the SHA-256 of a text, in hex.
 * @param {string} text
 */
export async function digest(text) {
  if (nodeCrypto?.hash) return /** @type {string} */ (nodeCrypto.hash("sha256", text)).slice(0, 32);
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return Array.from(new Uint8Array(hash, 0, 16), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

// The hash in the names and keys of steps, and in the ids of attachments.
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

/** A host hashes each prompt up to three times, and Node.js does that six times as fast as a library in JavaScript. */
const nodeCrypto = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:crypto");

/** @type {(text: string) => string} */
const sha256Hex = nodeCrypto?.hash
  ? (text) => nodeCrypto.hash("sha256", text)
  : (text) => bytesToHex(sha256(new TextEncoder().encode(text)));

/**
 * Returns the first 16 bytes of the SHA-256 of a text, in hex.
 * @param {string} text
 */
export const digest = async (text) => sha256Hex(text).slice(0, 32);

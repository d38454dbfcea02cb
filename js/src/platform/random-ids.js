// Random ids for frontends. Over plain HTTP, browsers lack `crypto.randomUUID`. React Native has no `crypto` at all.
// Hosts do not use this module: their ids protect leases, so they require Web Crypto.
import { bytesToHex } from "@noble/hashes/utils.js";

/** Reports whether nobody can predict the ids of this module. */
export const hasSecureRandom = () => typeof globalThis.crypto?.getRandomValues === "function";

/** The number of weak ids so far. */
let weakIdCount = 0;

/**
 * Returns bytes from `Math.random`. They include the time and a counter, because two starts of an app can have the same
 * seed.
 * @param {number} length at least 10. The time and the counter are in the first 6 bytes, and the rest is only random
 */
function weakBytes(length) {
  const bytes = Uint8Array.from({ length }, () => Math.random() * 256);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, view.getUint32(0) ^ Date.now());
  view.setUint16(4, weakIdCount++);
  return bytes;
}

/**
 * Returns random bytes in hex.
 * @param {number} length in bytes, at least 10
 */
export const randomHex = (length) =>
  bytesToHex(hasSecureRandom() ? crypto.getRandomValues(new Uint8Array(length)) : weakBytes(length));

/** Returns a UUID of version 4. */
export function randomUUID() {
  if (typeof globalThis.crypto?.randomUUID === "function") return crypto.randomUUID(); // it is much faster
  const hex = randomHex(16);
  const variant = "89ab"[parseInt(hex[16], 16) % 4];
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`;
}

// Implements the store `metadata` of TanStack AI's persistence: a key-value store. Each key has an append-only list in
// the cluster. The last entry counts: `{ value }`, or `{}` for a deleted key.
import { hasCode } from "../errors.js";
import { StreamBackedList, streamNameOf } from "./stream-backed-lists.js";

/**
 * Returns the store.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {string} prefix
 * @returns {import("../../tanstack.js").RunlogPersistence["stores"]["metadata"]}
 */
export function metadataStore(nodes, prefix) {
  const listOf = (/** @type {string} */ namespace, /** @type {string} */ key) =>
    new StreamBackedList(nodes, streamNameOf(prefix, "metadata", namespace, key));
  return {
    async get(namespace, key) {
      return (await listOf(namespace, key).last())?.value ?? null;
    },
    async set(namespace, key, value) {
      await listOf(namespace, key).add({ value });
    },
    async delete(namespace, key) {
      const values = listOf(namespace, key);
      try {
        await values.delete();
      } catch (error) {
        if (!hasCode(error, "forbidden")) throw error;
        // The credential may not delete lists, so append an empty entry instead.
        if ((await values.last())?.value !== undefined) await values.add({});
      }
    },
  };
}

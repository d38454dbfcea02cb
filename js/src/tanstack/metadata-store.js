// The store `metadata` of TanStack AI's persistence.
import { hasCode } from "../errors.js";
import { ValueList, nameOf } from "./value-streams.js";

/**
 * Keeps each value in a list of its own. The last one counts.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {string} prefix
 * @returns {import("../../tanstack.js").RunlogPersistence["stores"]["metadata"]}
 */
export function metadataStore(nodes, prefix) {
  const at = (/** @type {string} */ namespace, /** @type {string} */ key) =>
    new ValueList(nodes, nameOf(prefix, "metadata", namespace, key));
  return {
    async get(namespace, key) {
      return (await at(namespace, key).last())?.value ?? null;
    },
    async set(namespace, key, value) {
      await at(namespace, key).add({ value });
    },
    async delete(namespace, key) {
      const values = at(namespace, key);
      try {
        await values.delete();
      } catch (error) {
        if (!hasCode(error, "forbidden")) throw error;
        if ((await values.last())?.value !== undefined) await values.add({}); // the credential lacks `delete`
      }
    },
  };
}

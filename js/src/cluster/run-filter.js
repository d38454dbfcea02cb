// Turns the filter of a list, a search or statistics into a query string. An older node would ignore a filter that it
// does not know, so this also checks the level of the cluster.
import { timeOfDate, optionError } from "../options/value-checks.js";
import { changesLevel, lifetimesLevel, retriesLevel } from "./levels.js";
/** @import { Client, AgentOrName, RunFilter } from "../types.js" */

/**
 * Returns the query string of a list, a search or statistics. A program with a tenant gets only what belongs to this
 * tenant, also from a node that serves everybody.
 * @param {Client} log
 * @param {RunFilter<AgentOrName> & { signal?: AbortSignal }} filter
 * @param {Record<string, string | number | boolean | undefined>} [more] other parameters
 * @param {string[]} [newer] the filters that this route knows only from `retriesLevel` on. Those for `metadata` always
 *   need that level
 */
export async function filterQuery({ _tenant: tenant, _level: level }, filter, more = {}, newer = ["agent"]) {
  const { prefix, threadPrefix, threadId, status, tool, since, until, agent, metadata, signal } = filter;
  const parameters = {
    ...more,
    // If the filter has neither kind of prefix, `inCluster("")` limits the result to the tenant.
    prefix: tenant.inCluster(prefix ?? (threadPrefix ? undefined : "")) || undefined,
    threadPrefix: tenant.inCluster(threadPrefix || undefined),
    threadId: tenant.inCluster(threadId),
    status,
    tool,
    since,
    until,
    agent,
    ...metadataParameters(metadata ?? {}),
  };
  const query = new URLSearchParams({ consistency: "linearizable" });
  for (const [name, value] of Object.entries(parameters)) {
    if (value !== undefined && value !== null)
      query.set(name, String(value instanceof Date ? timeOfDate(value) : value));
  }
  if (query.has("minDurationMs")) await level.need(lifetimesLevel, "the filter minDurationMs", signal);
  if (threadPrefix) await level.need(changesLevel, "the filter threadPrefix", signal);
  const newerFilter = [...query.keys()].find((name) => name.startsWith("metadata.") || newer.includes(name));
  if (newerFilter) await level.need(retriesLevel, `the filter ${newerFilter}`, signal);
  return query;
}

/**
 * Returns the parameters of a metadata filter. It also rejects `undefined` as a value. Otherwise that filter would be
 * missing, and a user could get the threads of all others.
 * @param {object} metadata
 */
function metadataParameters(metadata) {
  if (typeof metadata !== "object" || Symbol.iterator in metadata)
    throw optionError("metadata", "an object with names and values", metadata);
  return Object.fromEntries(
    Object.entries(metadata).map(([name, value]) => {
      if (typeof value !== "string" && typeof value !== "boolean" && !Number.isFinite(value))
        throw optionError(`metadata.${name}`, "a string, a number or a boolean", value);
      return [`metadata.${name}`, value];
    }),
  );
}

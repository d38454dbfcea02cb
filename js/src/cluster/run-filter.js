// Turns the filter of a list, a search or statistics into a query string.
import { timeOfDate, optionError } from "../options/value-checks.js";
/** @import { Client, AgentOrName, RunFilter } from "../types.js" */

/**
 * Returns the query string of a list, a search or statistics. A program with a tenant gets only what belongs to this
 * tenant, also from a node that serves everybody.
 * @param {Client} log
 * @param {RunFilter<AgentOrName>} filter
 * @param {Record<string, string | number | boolean | undefined>} [more] other parameters
 */
export function filterQuery({ _tenant: tenant }, filter, more = {}) {
  const { prefix, threadPrefix, threadId, status, tool, since, until, agent, metadata } = filter;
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

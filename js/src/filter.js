/**
 * filterQuery returns the query string of a search or of statistics. A program with a tenant gets only the runs of this
 * tenant, also from a node that serves everybody.
 * @param {import("./tenant.js").Tenant} tenant
 * @param {import("../index.js").RunFilter} filter
 * @param {Record<string, string | number | undefined>} [more] other parameters
 */
export function filterQuery(tenant, { prefix, threadId, status, tool, since, until }, more = {}) {
  const parameters = {
    ...more, prefix: tenant.inCluster(prefix ?? "") || undefined, threadId: tenant.inCluster(threadId), status, tool, since, until,
  };
  const query = new URLSearchParams({ consistency: "linearizable" });
  for (const [name, value] of Object.entries(parameters)) {
    if (value !== undefined && value !== null) query.set(name, String(value instanceof Date ? value.getTime() : value));
  }
  return query;
}

// The link from a figure of the statistics to the list of its runs.

/** @import { Filters } from "../search/filters.js" */

/**
 * The address of the list that has exactly the runs which the statistics count in a period.
 * @param {Filters} filters
 * @param {{since: number, until: number}} period
 * @param {{[name: string]: string}} [moreFilters]
 */
export function runsAddress(filters, { since, until }, moreFilters) {
  const query = filters.forLink({ since: String(since), until: String(until), children: "all", ...moreFilters });
  query.delete("last");
  // The statistics count children and resumed runs under the values of their work. A list does that only on request.
  if ([...query.keys()].some((name) => name === "agent" || name.startsWith("metadata.")))
    query.set("inheritMetadata", "true");
  return `/ui/runs?${query}`;
}

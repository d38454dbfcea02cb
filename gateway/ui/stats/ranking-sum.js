// Adds up the most frequent messages or steps of a cause from two pages of GET /v1/stats.

/** @import { Ranking } from "../types.d.ts" */

/** How many texts a sum has. A response has the same limit. */
const maxTexts = 20;

/**
 * If a page has left texts out, the count of each text that it lacks is a lower bound.
 * @param {Ranking} [first]
 * @param {Ranking} [second]
 * @returns {Ranking | undefined}
 */
export function addRankings(first, second) {
  if (!first || !second) return first ?? second;
  const texts = new Set([...first.top, ...second.top].map(({ text }) => text));
  const top = [...texts].map((text) => {
    const [a, b] = [countOf(text, first), countOf(text, second)];
    return { text, runs: a.runs + b.runs, atLeast: a.atLeast || b.atLeast };
  });
  top.sort((a, b) => b.runs - a.runs || (a.text < b.text ? -1 : 1));
  const dropped = top.splice(maxTexts).reduce((sum, { runs }) => sum + runs, 0);
  return { top, otherRuns: (first.otherRuns ?? 0) + (second.otherRuns ?? 0) + dropped };
}

/**
 * @param {string} text
 * @param {Ranking} ranking
 */
const countOf = (text, { top, otherRuns = 0 }) =>
  top.find((counted) => counted.text === text) ?? { runs: 0, atLeast: otherRuns > 0 };

// Says in words what a sum of tokens or a cost lacks. The node names each gap by its model and its reason.
import { number } from "./text/format.js";
import { stripControls } from "./text/safe-html.js";

/** @import { Gap } from "./types.d.ts" */

/** How many models a text names for one reason. */
const maxNames = 10;

/** @typedef {{[reason: string]: (models: string, detail: string) => string}} Texts each fits behind "there is" */

/** @type {Texts} */
const ofTokens = {
  unfinished: (models) => `no final count for a call of ${models} that was stopped or broke off`,
  host_lost: () => "no count for the calls that a host may have sent just before it died",
  no_counts: (models) => `no token count for some replies of ${models}`,
  total_above_parts: (models) => `a total of ${models} with tokens that are neither input nor output`,
  no_usage: () => "a run with a reply that reports no tokens",
  not_indexed: () => "an archived run that this node has not read yet",
};

/** @type {Texts} */
const ofCostOnly = {
  no_price: (models) => `no price for ${models}`,
  unpriced_tier: (models, tier) => `no price for the tier or region "${tier}" of ${models}`,
  unpriced_count: (models, count) =>
    `no price for the ${count.replace(/[A-Z]|\d+/g, " $&").toLowerCase()} of ${models}`,
  summed_calls: (models) => `only a sum of the calls of ${models}, whose price depends on the size of each`,
  too_many_models: () => "a run with more models than the node can price",
};

const texts = new Map(Object.entries({ ...ofTokens, ...ofCostOnly }));

/**
 * "no price for openai/my-model", or "" without gaps.
 * @param {Gap[]} [gaps]
 */
export function gapsInWords(gaps = []) {
  /** @type {Map<string, Gap[]>} */
  const alike = new Map();
  for (const gap of gaps) {
    const key = JSON.stringify([gap.reason, gap.detail]);
    alike.set(key, [...(alike.get(key) ?? []), gap]);
  }
  const parts = [...alike.values()].map((same) => {
    const [{ reason, detail = "" }] = same;
    const models = listOf(same.map((gap) => gap.model ?? ""));
    return texts.get(reason)?.(models, stripControls(detail)) ?? `a gap of the kind ${reason} for ${models}`;
  });
  return parts.length > 1 ? `${parts.slice(0, -1).join("; ")}; and ${parts.at(-1)}` : parts.join("");
}

/** @param {string[]} models */
function listOf(models) {
  const names = models.slice(0, maxNames).map((name) => stripControls(name) || "a model without a name");
  const more = models.length - names.length;
  return `${names.join(", ")}${more > 0 ? ` and ${number(more)} more` : ""}`;
}

/**
 * Those gaps of a cost that its tokens have, too.
 * @param {Gap[]} [gaps]
 */
export const tokenGaps = (gaps = []) => gaps.filter(({ reason }) => !Object.hasOwn(ofCostOnly, reason));

/**
 * The gaps of two sums, each only once.
 * @param {Gap[]} [a]
 * @param {Gap[]} [b]
 */
export const joinGaps = (a = [], b = []) => [
  ...new Map([...a, ...b].map((gap) => [JSON.stringify([gap.model, gap.reason, gap.detail]), gap])).values(),
];

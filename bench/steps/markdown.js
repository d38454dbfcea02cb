// Figures and tables as Markdown, and their position in a page.
import { readFileSync, writeFileSync } from "node:fs";
import { median } from "./rounds.js";

/** @param {number} value */
export const short = (value) =>
  Number.isNaN(value) ? "" : value.toLocaleString("en", { maximumFractionDigits: value < 100 ? 1 : 0 });

/** @param {number} value */
const exact = (value) => (Number.isNaN(value) ? "" : value.toFixed(2));

/**
 * The lowest and the highest value, if there are several.
 * @param {number[]} values
 * @param {typeof short} show
 */
export const range = (values, show) =>
  values.length > 1 ? ` (${show(Math.min(...values))}–${show(Math.max(...values))})` : "";

/**
 * The ratio of the medians, and the range of the ratios in the rounds.
 * @param {number[]} a
 * @param {number[]} b
 */
export function ratio(a, b) {
  const each = a.map((value, round) => value / b[round]);
  return exact(median(a) / median(b)) + range(each.filter(Number.isFinite), exact);
}

/**
 * @param {string[]} head
 * @param {string[][]} body
 */
export function markdownTable(head, body) {
  const [title, ...lines] = [head, ...body].map((cells) => `| ${cells.join(" | ")} |`);
  return [title, `|${"---|".repeat(head.length)}`, ...lines].join("\n");
}

/**
 * Replaces the text between two comments of a page.
 * @param {string} page
 * @param {string} name
 * @param {string} text
 */
export function replaceTable(page, name, text) {
  const between = new RegExp(`(?<=<!-- ${name} -->\\n)[^]*?(?=\\n<!-- /${name} -->)`);
  const old = readFileSync(page, "utf8");
  if (!between.test(old)) throw new Error(`${page} has no comments <!-- ${name} --> and <!-- /${name} -->`);
  writeFileSync(
    page,
    old.replace(between, () => text),
  );
}

// Reads the examples of the manual, so that tests can run them.
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";

export const repository = resolve(import.meta.dirname, "../..");

/**
 * Returns the blocks of code in a page. The addresses of `runlog dev` become those of the nodes.
 * @param {string} page a path from the root of the repository
 * @param {string[]} urls
 */
export function blocksOf(page, urls) {
  const text = readFileSync(join(repository, page), "utf8").replace(
    /http:\/\/127\.0\.0\.1:(443[789])/g,
    (_, port) => urls[(port - 4437) % urls.length],
  );
  return [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, code]) => ({ language, code }));
}

/**
 * Returns the first block of a page in a language.
 * @param {string} page
 * @param {string} language
 * @param {string[]} urls
 */
export function firstBlock(page, language, urls) {
  const found = blocksOf(page, urls).find((block) => block.language === language);
  if (!found) throw new Error(`${page} has no block of ${language}`);
  return found.code;
}

// The code and the commands of the guides in docs/howto.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** @param {string} page */
const read = (page) => readFileSync(join(import.meta.dirname, "../../docs/howto", page), "utf8");

/**
 * Copies the plain Next.js chat, and ports it.
 * @param {string} dir
 * @param {{ keepsTable: boolean }} options
 */
export function portChat(dir, { keepsTable }) {
  cpSync(join(import.meta.dirname, "next"), dir, { recursive: true });
  applySection("ai-sdk.md", "Port a Next.js chat", dir);
  if (keepsTable) applySection("your-app.md", "Next.js", dir);
}

/**
 * Returns the section of a guide whose heading begins with a text.
 * @param {string} page
 * @param {string} heading
 */
export const sectionOf = (page, heading) =>
  read(page)
    .split("\n## ")
    .find((text) => text.startsWith(heading)) ?? assert.fail(`${page} lacks ${heading}`);

/**
 * Makes the changes of a section in an app. The first line of each block names its file.
 * @param {string} page
 * @param {string} heading
 * @param {string} dir
 */
export function applySection(page, heading, dir) {
  for (const [, language, name, code] of sectionOf(page, heading).matchAll(/^```(\w+)\n\S+ (\S+)\n(.*?)^```/gms)) {
    const file = join(dir, name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, language === "diff" ? patched(readFileSync(file, "utf8"), code) : code);
  }
}

/**
 * @param {string} text
 * @param {string} diff
 */
function patched(text, diff) {
  const [before, after] = ["+", "-"].map((sign) =>
    diff
      .split("\n")
      .filter((line) => line[0] !== sign)
      .map((line) => line.slice(1))
      .join("\n"),
  );
  assert.ok(text.includes(before), `the plain app lacks:\n${before}`);
  return text.replace(before, () => after);
}

/** The tables of the Next.js chat, with the columns that the guide adds. */
export const schema =
  readFileSync(join(import.meta.dirname, "next/schema.sql"), "utf8") +
  [...read("your-app.md").matchAll(/`(\w+ (?:INTEGER|TEXT)[^`]*)`/g)]
    .map(([, column]) => `ALTER TABLE messages ADD ${column};`)
    .join("");

/**
 * Returns the words of the first line that has this text, without npx.
 * @param {string} page
 * @param {string} text
 */
export const commandWith = (page, text) =>
  (
    read(page)
      .split("\n")
      .find((line) => line.includes(text)) ?? assert.fail(text)
  )
    .replace("npx ", "")
    .split(" ");

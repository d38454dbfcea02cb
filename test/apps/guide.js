// The code and the commands of docs/howto/your-app.md.
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const guide = readFileSync(join(import.meta.dirname, "../../docs/howto/your-app.md"), "utf8");

/**
 * Copies a plain app, and makes the changes of a section.
 * @param {string} heading
 * @param {string} app a folder beside this file
 * @param {string} dir
 */
export function followGuide(heading, app, dir) {
  cpSync(join(import.meta.dirname, app), dir, { recursive: true });
  applySection(heading, dir);
}

/**
 * Makes the changes of a section in an app. The first line of each block names its file.
 * @param {string} heading
 * @param {string} dir
 */
export function applySection(heading, dir) {
  const section = guide.split("\n## ").find((text) => text.startsWith(heading)) ?? "";
  for (const [, language, name, code] of section.matchAll(/^```(\w+)\n\S+ (\S+)\n(.*?)^```/gms)) {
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
  [...guide.matchAll(/`(\w+ (?:INTEGER|TEXT)[^`]*)`/g)]
    .map(([, column]) => `ALTER TABLE messages ADD ${column};`)
    .join("");

/**
 * Returns the words of the first line that has this text, without npx.
 * @param {string} text
 */
export const commandWith = (text) =>
  (guide.split("\n").find((line) => line.includes(text)) ?? assert.fail(text)).replace("npx ", "").split(" ");

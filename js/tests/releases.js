// The last release, which scripts/releases.sh names. old-runs.js has what the hosts of earlier ones have stored.
import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/**
 * @param {string} name
 * @param {string[]} args
 */
const script = (name, ...args) =>
  execFileSync(join(import.meta.dirname, "../../scripts", name), args, { encoding: "utf8" }).trim();

export const releasedCommit = () => script("releases.sh", "last");

/** Returns the highest level that the release supports. */
export const releasedLevel = () => Number(script("releases.sh").split("\n").at(-1));

/** Returns the path of the release's binary. It is built once for each machine. */
export const releasedBinary = () => script("old-binary.sh", "last");

/**
 * Puts the JavaScript package of the release into a folder, with today's dependencies and some further paths.
 * @param {string} dir
 * @param {string[]} paths
 */
export function unpackRelease(dir, ...paths) {
  script("old-source.sh", "last", dir, "js", ...paths);
  cpSync(join(import.meta.dirname, "../../node_modules"), join(dir, "node_modules"), { recursive: true });
}

/**
 * Puts the release's package into a folder, and returns a function that imports an entry of it, such as "ai-sdk".
 * @param {string} dir
 * @returns {(entry: string) => Promise<any>}
 */
export function releasedPackage(dir) {
  unpackRelease(dir);
  return (entry) => import(pathToFileURL(join(dir, "js", `${entry}.js`)).href);
}

// The last release, which scripts/releases.sh names. old-runs.js has what the hosts of earlier ones have stored.
import { execFileSync } from "node:child_process";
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
 * Puts some paths of the release into a folder.
 * @param {string} dir
 * @param {string[]} paths
 */
export function unpackRelease(dir, ...paths) {
  script("old-source.sh", "last", dir, ...paths);
}

/**
 * Puts the release's package into a folder, and returns a function that imports an entry of it, such as "ai-sdk".
 * @param {string} dir
 * @returns {(entry: string) => Promise<any>}
 */
export function releasedPackage(dir) {
  unpackRelease(dir, "js");
  return (entry) => import(pathToFileURL(join(dir, "js", `${entry}.js`)).href);
}

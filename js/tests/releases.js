// The earlier releases. A release is named by its level, and scripts/releases.sh has the table.
import { execFileSync } from "node:child_process";
import { join } from "node:path";

/**
 * @param {string} name
 * @param {(string | number)[]} args
 */
const script = (name, ...args) =>
  execFileSync(join(import.meta.dirname, "../../scripts", name), args.map(String), { encoding: "utf8" }).trim();

/** Returns the level of the newest release. */
export const lastRelease = () => Number(script("releases.sh").split("\n").at(-1));

/**
 * Returns the path of a release's binary. It is built once for each machine.
 * @param {number} level
 */
export const releasedBinary = (level) => script("old-binary.sh", level);

/**
 * Puts some paths of a release into a folder.
 * @param {number} level
 * @param {string} dir
 * @param {string[]} paths
 */
export function unpackRelease(level, dir, ...paths) {
  script("old-source.sh", level, dir, ...paths);
}

// The earlier releases. A release is named by its level, and scripts/releases.sh has the table.
import { execFileSync } from "node:child_process";
import { join } from "node:path";

/**
 * @param {string} name
 * @param {(string | number)[]} args
 */
const script = (name, ...args) =>
  execFileSync(join(import.meta.dirname, "../../scripts", name), args.map(String), { encoding: "utf8" }).trim();

/** Returns the levels of the releases that this run builds, the oldest first. A narrow run has only the last one. */
export const testedReleases = () => script("releases.sh", "tested").split("\n").map(Number);

/**
 * Returns the options of a test that builds a release. They skip it if this run leaves the release out.
 * @param {number} level
 */
export const needsRelease = (level) => ({
  skip: !testedReleases().includes(level) && `the release of level ${level} is in .ci/run all`,
});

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

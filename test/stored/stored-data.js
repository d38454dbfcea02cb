// The files in the folder "data". README.md says what they contain.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { packageLevel } from "../../js/src/cluster/level-check.js";
import { provideBinary } from "../../js/tests/stage.js";
import { prepareNodes } from "./nodes.js";

/** @typedef {import("./nodes.js").Node} Node */
/** @typedef {{ responses: import("./responses.js").Responses } & import("./record.js").Notes} Expected */

/** The levels of all releases, the oldest first. */
export const levels = execFileSync(join(import.meta.dirname, "../../scripts/releases.sh"), { encoding: "utf8" })
  .trim()
  .split("\n")
  .map(Number);

export const lastLevel = Math.max(...levels);

/** The first release with an archive, steps and adapters. */
export const firstWithArchive = 7;

/** .ci/run leaves a part of the cases to .ci/run all. */
export const isNarrow = process.env.RUNLOG_BREADTH === "narrow";

/** @param {number | string} name */
export const fileOf = (name) => join(import.meta.dirname, "data", `${name}.tar.xz`);

/**
 * Unpacks a file, and prepares today's nodes for its data. All of this ends with the test.
 * @param {import("node:test").TestContext} t
 * @param {number | string} name
 * @param {string[]} [raftAddresses]
 */
export async function unpack(t, name, raftAddresses) {
  const dir = mkdtempSync(join(tmpdir(), "runlog-stored-"));
  execFileSync("tar", ["-xf", fileOf(name), "-C", dir]);
  const nodes = await prepareNodes(provideBinary(), dir, raftAddresses);
  t.after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    rmSync(dir, { recursive: true });
  });
  /** @type {Expected} */
  const expected = JSON.parse(readFileSync(join(dir, "expected.json"), "utf8"));
  return { dir, nodes, expected };
}

/** @type {(...path: string[]) => void} */
const remove = (...path) => rmSync(join(...path), { recursive: true, force: true });

/** @typedef {(node: Node, dir: string) => unknown} Source */

/**
 * The sources from which a node can get the data. Each prepares the unpacked folder.
 * @satisfies {Record<string, Source>}
 */
const sources = {
  directory() {},
  /** The node replays its whole log. */
  log: (node) => remove(node.data, "state"),
  /** A backup also has the events of archived runs. */
  async backup(node, dir) {
    remove(node.data);
    remove(node.archive);
    await node.restore(join(dir, "backup"));
  },
  async archive(node, dir) {
    remove(node.data);
    await node.run("verify", "--archive", node.archive);
    await node.run("backup", "--from-archive", node.archive, "-o", join(dir, "from-archive"));
    await node.restore(join(dir, "from-archive"));
  },
};

/**
 * Starts today's node with the data of a release.
 * @param {import("node:test").TestContext} t
 * @param {number} level
 * @param {keyof typeof sources} source
 */
export async function open(t, level, source) {
  const { dir, nodes, expected } = await unpack(t, level);
  const [node] = nodes;
  await /** @type {Source} */ (sources[source])(node, dir);
  await node.start();
  await node.reachLevel(packageLevel);
  return { dir, node, expected };
}

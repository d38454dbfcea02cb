// Node.js looks for a peer dependency beside the real files of a package, and this repository has none there.
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";

/**
 * Makes an app that has a copy of this package, and the libraries of a suite. It is deleted when the process ends.
 * @param {string} suite a folder with node_modules
 */
export function install(suite) {
  const root = mkdtempSync(join(tmpdir(), "runlog-installed-"));
  const dir = join(root, "app");
  const copy = join(dir, "node_modules/@runlog/client");
  process.once("exit", () => rmSync(root, { recursive: true }));
  symlinkSync(join(suite, "node_modules"), join(root, "node_modules"));
  mkdirSync(copy, { recursive: true });
  cpSync(join(import.meta.dirname, ".."), copy, { recursive: true, filter: (path) => basename(path) !== "tests" });
  symlinkSync(join(import.meta.dirname, "../../node_modules"), join(copy, "node_modules")); // its own dependencies
  return {
    dir,
    /** @param {string} entry such as "ag-ui" */
    load: (entry) => import(pathToFileURL(join(copy, `${entry}.js`)).href),
  };
}

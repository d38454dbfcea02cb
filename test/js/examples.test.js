// The crash tests of the examples, with the packages of this folder. They share this process, so their code is compiled
// only once.
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { it, mock } from "node:test";
import { pathToFileURL } from "node:url";
import { provideBinary } from "../../js/tests/stage.js";

provideBinary();

const copies = mkdtempSync(join(tmpdir(), "runlog-examples-"));
process.on("exit", () => rmSync(copies, { recursive: true }));
symlinkSync(join(import.meta.dirname, "node_modules"), join(copies, "node_modules"));
const warn = mock.method(console, "warn");
mock.method(console, "error", () => {}); // TanStack AI logs each crash

for (const [example, test] of [
  ["research", "agents.test.js"],
  ["react-chat", "agent.test.js"],
  ["use-chat", "agent.test.js"],
]) {
  const filter = (/** @type {string} */ path) => !["node_modules", "runlog-data"].includes(basename(path));
  cpSync(resolve(import.meta.dirname, "../../examples", example), join(copies, example), { recursive: true, filter });
  await import(pathToFileURL(join(copies, example, test)).href);
}

it("no example fails without a crash", () =>
  assert.doesNotMatch(warn.mock.calls.map((call) => call.arguments).join("\n"), /even without a crash/));

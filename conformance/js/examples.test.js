// The crash tests of the examples, with the packages of this folder.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { it } from "node:test";
import { promisify } from "node:util";
import { provideBinary } from "../../js/tests/stage.js";

provideBinary();

for (const example of ["research", "react-chat", "use-chat"]) {
  it(`examples/${example} survives each crash`, async (t) => {
    const copy = mkdtempSync(join(tmpdir(), "runlog-example-"));
    t.after(() => rmSync(copy, { recursive: true }));
    cpSync(resolve(import.meta.dirname, "../../examples", example), copy, { recursive: true, filter: (path) => !["node_modules", "runlog-data"].includes(basename(path)) });
    symlinkSync(join(import.meta.dirname, "node_modules"), join(copy, "node_modules"));
    const { NODE_TEST_CONTEXT: _, ...env } = process.env; // with it, the inner test would not run
    const { stdout } = await promisify(execFile)(process.execPath, ["--test", "--test-reporter=tap"], { cwd: copy, env }).catch((error) => error);
    assert.ok(stdout.includes("\n# pass 1\n# fail 0\n") && !stdout.includes("even without a crash"), stdout);
  });
}

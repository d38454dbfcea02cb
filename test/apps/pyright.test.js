// Editors check Python with pyright, which is stricter than mypy about the attributes of a package.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { applySection } from "./guide.js";

const python = join(import.meta.dirname, "../../python");

test("the guide to OpenAI Agents passes pyright", (t) => {
  const dir = mkdtempSync(join(tmpdir(), "runlog-pyright-"));
  t.after(() => rmSync(dir, { recursive: true }));
  cpSync(join(import.meta.dirname, "frameworks"), dir, { recursive: true });
  for (const heading of ["Make the", "Serve the chat"]) applySection("openai-agents.md", heading, dir);
  writeFileSync(
    join(dir, "pyrightconfig.json"),
    JSON.stringify({ include: ["agent.py", "main.py"], extraPaths: [join(python, "src")] }),
  );

  const environment = execFileSync(join(python, "environment"), ["newest"], { encoding: "utf8" }).trim();
  const options = ["--warnings", "--project", dir, "--pythonpath", join(environment, "bin/python")];
  const checked = spawnSync(join(import.meta.dirname, "node_modules/.bin/pyright"), options, { encoding: "utf8" });
  assert.equal(checked.status, 0, checked.stdout + checked.stderr);
});

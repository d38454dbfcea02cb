// Editors check Python with pyright, which is stricter than mypy about the attributes of a package.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const python = join(import.meta.dirname, "../../python");
const given = 'import runlog\nfrom agents import Agent\n\nassistant = Agent(name="assistant")\n';

test("the README's example for OpenAI Agents passes pyright", (t) => {
  const readme = readFileSync(join(python, "README.md"), "utf8");
  const [, example] = /^## OpenAI Agents SDK$.*?```python\n(.*?)```/ms.exec(readme) ?? [];
  assert.match(example, /invoke\(/);
  const dir = mkdtempSync(join(tmpdir(), "runlog-pyright-"));
  t.after(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, "example.py"), given + example);
  writeFileSync(join(dir, "pyrightconfig.json"), JSON.stringify({ extraPaths: [join(python, "src")] }));

  const environment = execFileSync(join(python, "environment"), ["newest"], { encoding: "utf8" }).trim();
  const options = ["--warnings", "--project", dir, "--pythonpath", join(environment, "bin/python")];
  const checked = spawnSync(join(import.meta.dirname, "node_modules/.bin/pyright"), options, { encoding: "utf8" });
  assert.equal(checked.status, 0, checked.stdout + checked.stderr);
});

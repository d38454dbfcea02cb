// The compiler reads only the .d.ts beside an entry file. This test shows it both, and compares them.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";

const here = import.meta.dirname;
const source = join(here, "../../js");

const prelude = `
import type { optionNames } from "./src/options/option-names.js";
import type { RecordContext, Runlog } from "./index.js";
import type { Runlog as Built } from "./index.built.js";
import type { PageClient } from "./page.js";
import type { runlog as builtPage } from "./page.built.js";
type None<T extends never> = T;
type Differing<A, B> = Exclude<A, B> | Exclude<B, A>;
export type Methods = None<Differing<Exclude<keyof Built, \`_\${string}\`>, keyof Runlog>>;
export type PageMethods = None<Differing<Exclude<keyof ReturnType<typeof builtPage>, \`_\${string}\`>, keyof PageClient>>;
type Api = Runlog & Pick<RecordContext, "step" | "tool" | "inbox" | "call" | "defer" | "interrupt">;
type OptionsOf<F> = F extends (...all: infer All) => unknown ? (Required<All> extends [...unknown[], infer Last] ? keyof Last : never) : never;
export type Options = None<{ [M in keyof Api & keyof typeof optionNames]: Differing<OptionsOf<Api[M]>, (typeof optionNames)[M][number]> }[keyof Api & keyof typeof optionNames]>;
`;

it("the entry files have the names, the methods and the options that they declare", (t) => {
  const dir = mkdtempSync(join(tmpdir(), "runlog-declarations-"));
  t.after(() => rmSync(dir, { recursive: true }));
  cpSync(source, dir, { recursive: true });
  symlinkSync(join(source, "../node_modules"), join(dir, "node_modules"));
  const { exports } = JSON.parse(readFileSync(join(dir, "package.json"), "utf8"));
  const entries = Object.values(exports).flatMap((entry) => entry.default?.replace(/\.js$/, "") ?? []);
  const checks = entries.map((entry, i) => {
    copyFileSync(join(dir, `${entry}.js`), join(dir, `${entry}.built.js`));
    return `export type Names${i} = None<Differing<keyof typeof import("${entry}.js"), keyof typeof import("${entry}.built.js")>>;\n`;
  });
  writeFileSync(join(dir, "compared.ts"), prelude + checks.join(""));
  const compilerOptions = { typeRoots: [join(here, "node_modules/@types")] };
  writeFileSync(
    join(dir, "tsconfig.json"),
    JSON.stringify({ extends: join(here, "tsconfig.json"), compilerOptions, include: ["compared.ts"] }),
  );
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(here, "node_modules/typescript/bin/tsc"), "-p", dir],
    { encoding: "utf8" },
  );
  assert.deepEqual({ status, output: stdout + stderr }, { status: 0, output: "" });
});

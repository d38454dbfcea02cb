// Compares the table of features with the real packages. A new method or option of JavaScript fails here until the
// others have it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { it } from "node:test";
import { Runlog } from "../../js/index.js";
import { optionNames } from "../../js/src/options/option-names.js";
import { features, onlyPython } from "./features.js";

const repository = resolve(import.meta.dirname, "../..");

/** @type {(program: string, ...args: string[]) => string} */
const outputOf = (program, ...args) =>
  execFileSync(program, args, {
    cwd: repository,
    encoding: "utf8",
    env: { ...process.env, PYTHONPATH: join(repository, "python/src") },
  });

/** @type {(text: string, pattern: RegExp) => string[]} */
const allIn = (text, pattern) => [...text.matchAll(pattern)].map(([, name]) => name);

/** @param {string} name */
const plain = (name) => name.replace(/Ms$/, "").replaceAll("_", "").toLowerCase();

/**
 * Returns the names of a package, with the fields of its structs and the parameters of its functions.
 * @param {string} path
 */
function goNames(path) {
  const text = outputOf("go", "doc", "-all", `./${path}`);
  const functions = [...text.matchAll(/^func (?:\(\w+ \*?(\w+)(?:\[.*?\])?\) )?(\w+)(?:\[.*?\])?\((.*)/gm)].flatMap(
    ([, type, name, rest]) =>
      ["", ...allIn(rest, /(?:^|, )(\w+) /g).map((parameter) => `.${parameter}`)].map(
        (tail) => `${type ? `${type}.` : ""}${name}${tail}`,
      ),
  );
  const fields = [...text.matchAll(/^type (\w+) struct \{\n(.*?)^\}/gms)].flatMap(([, type, body]) =>
    allIn(body, /^\t(\w+(?:, \w+)*)/gm).flatMap((names) => names.split(", ").map((name) => `${type}.${name}`)),
  );
  return [...functions, ...fields, ...allIn(text, /^(?:const|type) (\w+)/gm)].map(
    (name) => `${path.split("/").at(-1)}.${name}`,
  );
}

/**
 * Returns the features that a package lacks, and those that it has although the table says otherwise.
 * @param {"python" | "go"} language
 * @param {string[]} names
 */
function wrongIn(language, names) {
  const known = new Set(names.map(plain));
  const lacking = (/** @type {{ uses: string }} */ { uses }) =>
    uses
      .split(" ")
      .filter((name) => name && !known.has(plain(name)))
      .map((name) => `${name} is missing`);
  return features.flatMap(([feature, python, go, differing]) => {
    const place = { python, go }[language];
    if (typeof place !== "string") return lacking(place);
    const owners = place.split(" ");
    if (!known.has(plain(owners[0]))) return [`${feature} is missing`];
    const has = (/** @type {string} */ option) =>
      (option.includes(".") ? [option] : owners.map((owner) => `${owner}.${option}`)).some((name) =>
        known.has(plain(name)),
      );
    return optionsOf(feature).flatMap((option) => {
      const there = differing?.[option]?.[language] ?? option;
      if (typeof there === "string") return has(there) ? [] : [`${option} of ${feature} is missing`];
      return has(option) ? [`${option} of ${feature} exists`] : lacking(there);
    });
  });
}

/** @param {string} feature */
function optionsOf(feature) {
  const all = /** @type {Record<string, readonly string[] | undefined>} */ (optionNames);
  // The options are those of `log.tail`, `log.history` and `step.usage`.
  if (["run.tail", "run.history", "run.usage"].includes(feature)) return [];
  return (all[feature.replace(/.*\./, "")] ?? []).filter((option) => option !== "signal");
}

it("the table has all methods and values of JavaScript", () => {
  const declared = ["index", "models"]
    .map((name) => readFileSync(join(repository, `js/${name}.d.ts`), "utf8"))
    .join("\n");
  const membersOf = (/** @type {string} */ type) =>
    allIn(
      new RegExp(`^export interface ${type}\\b.*?^\\}`, "ms").exec(declared)?.[0] ?? "",
      /^ {2}(?:readonly )?(\w+)/gm,
    );
  const names = [
    ...allIn(declared, /^export declare function (\w+)/gm),
    ...[Runlog.prototype, Object.getPrototypeOf(Runlog.prototype)]
      .flatMap(Object.getOwnPropertyNames)
      .filter((name) => !/^_|^constructor$/.test(name))
      .map((name) => `log.${name}`),
    ...["StepRunner", "RecordContext", "ServeContext"].flatMap(membersOf).map((name) => `run.${name}`),
    ...membersOf("Step").map((name) => `step.${name}`),
  ];
  assert.deepEqual(new Set(features.map(([name]) => name)), new Set(names.filter((name) => !name.endsWith(".signal"))));
});

it("Python has the features of the table", () => {
  const names = outputOf(
    join(repository, "python/check"),
    "oldest",
    "python",
    join(import.meta.dirname, "hosts/names.py"),
  );
  assert.deepEqual(wrongIn("python", names.split(/\s+/)), []);
  const listed = [...features.map(([, python]) => python), ...Object.keys(onlyPython)];
  assert.deepEqual(
    allIn(names, /^((?:Client|Run|Step)\.[a-z]\w*)$/gm).filter((name) => !listed.includes(name)),
    [],
  );
});

it("Go has the features of the table", () => {
  assert.deepEqual(wrongIn("go", ["client", "client/steps", "event"].flatMap(goNames)), []);
});

// Gives the description that a node serves to a linter and to two generators, and runs the generated clients.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { startCluster } from "../../js/tests/stage.js";

process.chdir(import.meta.dirname);
const cluster = await startCluster({ single: true });
after(() => cluster.stop());
const description = await (await fetch(`${cluster.urls[0]}/openapi.json`)).text();
mkdirSync("generated", { recursive: true });
writeFileSync("generated/openapi.json", description);
const env = {
  ...process.env,
  RUNLOG_SERVER: cluster.urls[0],
  REDOCLY_TELEMETRY: "off",
  REDOCLY_SUPPRESS_UPDATE_NOTICE: "true",
};

/** @param {string} command */
function run(command) {
  const { status, stdout, stderr } = spawnSync(command, { env, shell: true, encoding: "utf8" });
  assert.equal(status, 0, `${command}\n${stdout}${stderr}`);
}

test("Redocly finds no error", () => {
  // The routes /python/ and /v1/agents/ really end with a slash.
  run("node_modules/.bin/redocly lint generated/openapi.json --format stylish --skip-rule no-path-trailing-slash");
});

test("no schema makes a generator drop fields or bits", () => {
  JSON.parse(description, (name, schema) => {
    if (schema?.type === "object")
      assert(schema.properties || schema.allOf || schema.additionalProperties, `${name} needs additionalProperties`);
    if (schema?.type === "integer") assert(schema.format || schema.maximum < 2 ** 31, `${name} needs format: int64`);
    return schema;
  });
});

// In the default Java client of openapi-generator, a oneOf uses only the Gson adapters of schemas whose names sort before
// its own. Without its adapter, an Event loses all fields but `type`. java/clients.js runs the real generator before a
// release.
test("the name of a oneOf sorts after the names of its objects", () => {
  const { schemas } = JSON.parse(description).components;
  for (const [name, { oneOf = [] }] of Object.entries(schemas)) {
    for (const member of oneOf.map(({ $ref }) => $ref.split("/").at(-1)))
      assert(!schemas[member].properties || member < name, `${name} drops fields of ${member}`);
  }
});

test("the client of openapi-typescript", () => {
  run("node_modules/.bin/openapi-typescript generated/openapi.json -o generated/api.d.ts");
  run("node_modules/.bin/tsc");
  run("node generated/client.js");
});

test("the client of oapi-codegen", (t) => {
  t.after(() => rmSync("go/api.go", { force: true })); // the checks of the source must not see it
  run("go -C go tool oapi-codegen -generate types,client -package api -o api.go ../generated/openapi.json");
  run("go -C go test -vet=all -count=1");
  run('staticcheck=$(go tool -n staticcheck) && cd go && "$staticcheck"');
});

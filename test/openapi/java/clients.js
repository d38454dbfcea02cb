// Generates Java clients with openapi-generator, and runs Main.java with each. It needs a JDK 25 or later, and Maven.
// .ci/prerelease runs it:
//
//   node --test test/openapi/java/clients.js
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { delimiter, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { startCluster } from "../../../js/tests/stage.js";

const guide = readFileSync(join(import.meta.dirname, "../../../docs/howto/http.md"), "utf8");
const [generator, version] = guide.match(/openapi-generator-cli-([\d.]+)\.jar/);
const optionsOfGuide = guide.match(/--additional-properties \S+/)[0].split(" ");

const cluster = await startCluster({ single: true });
after(() => cluster.stop());

/**
 * @param {string} program
 * @param {string[]} args
 * @param {Record<string, string>} [env]
 */
async function run(program, args, env) {
  try {
    await promisify(execFile)(program, args, {
      cwd: cluster.dir,
      env: { ...process.env, ...env },
      maxBuffer: Infinity,
    });
  } catch (error) {
    assert.fail(`${error.message}${error.stdout}`);
  }
}

/** @param {string[]} args */
const maven = (...args) => run("mvn", ["--batch-mode", "--quiet", ...args]);
const dependencyPlugin = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1";

writeFileSync(join(cluster.dir, "openapi.json"), await (await fetch(`${cluster.urls[0]}/openapi.json`)).text());
await maven(
  `${dependencyPlugin}:copy`,
  `-Dartifact=org.openapitools:openapi-generator-cli:${version}`,
  "-DoutputDirectory=.",
);

/**
 * Generates a client, compiles it with Main.java, and returns the class path.
 * @param {string} name of its folder
 * @param {"okhttp-gson" | "native"} library
 * @param {string[]} options of the generator
 */
async function build(name, library, options) {
  const dir = join(cluster.dir, name);
  const classes = join(dir, "target/classes");
  await run("java", ["-jar", generator, "generate", "-g", "java", "-i", "openapi.json", "-o", dir, ...options]);
  await maven("--file", dir, "compile", `${dependencyPlugin}:build-classpath`, "-Dmdep.outputFile=libraries");
  const classPath = classes + delimiter + readFileSync(join(dir, "libraries"), "utf8");
  const sources = ["Main.java", `${library}/Clients.java`].map((file) => join(import.meta.dirname, file));
  await run("javac", [
    "-encoding",
    "UTF-8",
    "-Xlint:all,-path,-classfile",
    "-Werror",
    "-cp",
    classPath,
    "-d",
    classes,
    ...sources,
  ]);
  return classPath;
}

/**
 * Gives each run and each envelope a new field, and each run a new value of an enum.
 * @param {string} _
 * @param {any} value
 */
function asLaterVersion(_, value) {
  if (value?.grammar) return { ...value, grammar: "later", later: 1 };
  return value?.event ? { ...value, later: 1 } : value;
}

/**
 * Returns the address of a proxy whose responses have more than the description says.
 * @param {import("node:test").TestContext} t
 * @param {string} node
 */
async function startLaterVersion(t, node) {
  const proxy = createServer(async (request, response) => {
    const body = await buffer(request);
    const epoch = request.headers["run-epoch"];
    const headers = { Accept: request.headers.accept, ...(epoch && { "Run-Epoch": epoch }) };
    const original = await fetch(node + request.url, {
      method: request.method,
      headers,
      body: body.length > 0 ? body : undefined,
    });
    response.writeHead(original.status, { "Content-Type": original.headers.get("Content-Type") });
    response.end(JSON.stringify(JSON.parse(await original.text(), asLaterVersion)));
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  t.after(() => proxy.close());
  return `http://127.0.0.1:${proxy.address().port}`;
}

/**
 * Runs the program with a new node.
 * @param {import("node:test").TestContext} t
 * @param {string} classPath
 */
async function runMain(t, classPath, { later = false } = {}) {
  const {
    urls: [node],
    stop,
  } = await startCluster({ single: true });
  t.after(stop);
  await run("java", ["-cp", classPath, "Main"], { RUNLOG_SERVER: later ? await startLaterVersion(t, node) : node });
}

test("the default library without options works until a response gains a field", async (t) => {
  const classPath = await build("plain", "okhttp-gson", []);
  await runMain(t, classPath);
  await assert.rejects(runMain(t, classPath, { later: true }), /The field `later` in the JSON string is not defined/);
});

for (const [library, choice] of [
  ["okhttp-gson", []],
  ["native", ["--library", "native"]],
]) {
  test(`the library ${library} with the options of the guide also works with a later version`, async (t) => {
    const classPath = await build(library, library, [...choice, ...optionsOfGuide]);
    await runMain(t, classPath);
    await runMain(t, classPath, { later: true });
  });
}

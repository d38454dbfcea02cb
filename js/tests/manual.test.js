// Runs the programs and commands of the manual. The package comes from a git URL, into a project outside the checkout.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { runlog } from "../index.js";
import { blocksOf, firstBlock, repository } from "./manual.js";
import { kill, startCluster, until } from "./stage.js";

const run = promisify(execFile);

/** @type {import("./stage.js").Cluster} */
let cluster;
let project = "";

before(async () => {
  // With three nodes, a command could read from a node that lacks the write of the command before it.
  cluster = await startCluster({ single: true });
  const clone = join(cluster.dir, "clone"); // with the files as they are now, not as they were committed
  for (const name of ["package.json", "js"]) cpSync(join(repository, name), join(clone, name), { recursive: true });
  for (const command of ["init -q", "add .", "-c user.name=test -c user.email=test@example.com commit -q -m test"]) {
    await run("git", command.split(" "), { cwd: clone });
  }
  project = join(cluster.dir, "project");
  mkdirSync(project);
  writeFileSync(join(project, "package.json"), "{}");
  await run(
    "npm",
    ["install", "--no-audit", "--no-fund", `--cache=${join(cluster.dir, "npm")}`, `git+file://${clone}`],
    { cwd: project },
  );
  mkdirSync(join(cluster.dir, "bin"));
  symlinkSync(cluster.binary, join(cluster.dir, "bin", "runlog"));
});
after(() => cluster?.stop());

/**
 * Writes the first program of a page into the project, and returns its path. Each page gets its own thread.
 * @param {string} page
 * @param {string} name
 */
function save(page, name) {
  const file = join(project, `${name}.mjs`);
  writeFileSync(file, firstBlock(page, "js", cluster.urls).replaceAll("acme:chat-42", `acme:${name}`));
  return file;
}

describe("the package from a git URL", () => {
  it("has all modules and types, and no tests", async () => {
    const [root, own] = ["package.json", "js/package.json"].map((name) =>
      JSON.parse(readFileSync(join(repository, name), "utf8")),
    );
    for (const member of ["name", "version", "sideEffects", "engines", "dependencies"])
      assert.deepEqual(root[member], own[member], member);
    assert.deepEqual(root.exports, JSON.parse(JSON.stringify(own.exports).replace(/(?<=:")\.\//g, "./js/")));
    const installed = (/** @type {string} */ name) => existsSync(join(project, "node_modules/@runlog/client/js", name));
    assert.deepEqual(["index.d.ts", "tests"].map(installed), [true, false]);
    const imports = 'import "@runlog/client/ai-sdk"; import "@runlog/client/tanstack";';
    await run(process.execPath, ["--input-type=module", "-e", imports], { cwd: project });
  });

  it("runs the program of its README", async () => {
    const { stdout } = await run(process.execPath, [save("js/README.md", "package")]);
    assert.match(stdout, /RUN_FINISHED\n.*status: 'completed'/s);
  });

  it("runs the tests and the check of the guide", async () => {
    for (const { language, code } of blocksOf("docs/howto/test.md", cluster.urls)) {
      if (language === "js") writeFileSync(join(project, code.slice("// ".length, code.indexOf("\n"))), code);
    }
    const env = {
      ...process.env,
      NODE_TEST_CONTEXT: undefined,
      RUNLOG_BINARY: cluster.binary,
      RUNLOG_SERVER: cluster.urls[0],
    };
    const node = async (/** @type {string} */ name) =>
      (await run(process.execPath, [name], { cwd: project, env })).stdout;
    const [tests, check] = await Promise.all(["bakery.test.mjs", "check.mjs"].map(node));
    assert.match(tests, /pass 2/);
    assert.match(check, /^0 of \d+ runs diverge/);
  });

  it("runs the agent of the project's README, which charges once although it is killed", async (t) => {
    const file = save("README.md", "pizza");
    const log = runlog(cluster.urls);
    let printed = "";
    const start = () => {
      const host = spawn(process.execPath, [file], { stdio: ["ignore", "pipe", "inherit"] });
      host.stdout.on("data", (text) => (printed += text));
      t.after(() => kill(host));
      return host;
    };
    const first = start();
    await until("the sleep", async () => {
      const { runs } = await (await fetch(`${cluster.urls[0]}/v1/runs?threadId=acme:pizza`)).json();
      return (
        runs[0] && (await (await fetch(`${cluster.urls[0]}/v1/runs/${runs[0].runId}/records`)).text()).includes("bake")
      );
    });
    await kill(first);
    start();
    const { messages } = await until("the answer", async () => {
      const thread = await log.thread("acme:pizza");
      return !thread.activeRun && printed ? thread : undefined;
    });
    const euros = /^charged (\d+) euros\n$/.exec(printed)?.[1];
    assert.deepEqual(
      messages.map(({ content }) => content),
      ["A pizza!", `Your pizza is ready. You paid ${euros} euros.`],
      printed,
    );
  });
});

/** @param {string} json */
const withoutTimes = (json) => JSON.parse(json, (name, value) => (name === "expiresInMs" ? undefined : value));

// A block of `sh` must succeed. A block of `json` directly after it is its output.
describe("the commands", () => {
  for (const page of ["http", "approvals", "chat", "queues", "inspect"]) {
    it(`of ${page}.md`, async () => {
      const env = {
        ...process.env,
        PATH: `${join(cluster.dir, "bin")}:${process.env.PATH}`,
        RUNLOG_SERVER: cluster.urls[0],
      };
      const blocks = blocksOf(`docs/howto/${page}.md`, cluster.urls);
      assert.ok(blocks.some(({ language }) => language === "sh"));
      for (const [i, { language, code }] of blocks.entries()) {
        if (language !== "sh") continue;
        const script = `curl() { command curl --fail-with-body --noproxy '*' "$@"; }\n${code}`;
        const { stdout } = await run("bash", ["-ec", script], { cwd: repository, env }).catch((error) =>
          assert.fail(`${error.message}${error.stdout}`),
        );
        if (blocks[i + 1]?.language === "json")
          assert.deepEqual(withoutTimes(stdout), withoutTimes(blocks[i + 1].code), code);
      }
    });
  }
});

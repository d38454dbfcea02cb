// What a bundler makes of the package.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { it } from "node:test";
import { gzipSync } from "node:zlib";
import * as models from "@runlog/client/models";
import { build } from "esbuild";
import { cluster, log } from "../../js/tests/shared-cluster.js";

/** The folders that a frontend may need. All others are for hosts. */
const pageFolders = ["ag-ui", "ai-sdk", "client", "cluster", "conversation", "options", "platform", "tanstack"];

const foldersOf = (/** @type {object} */ inputs) =>
  Object.keys(inputs).flatMap((path) => /src\/([\w-]+)\//.exec(path)?.[1] ?? []);

/**
 * Returns the code of a module, the folders of the package that it comes from, and its exports.
 * @param {string} contents
 */
async function bundle(contents) {
  const {
    outputFiles: [{ text }],
    metafile,
  } = await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    bundle: true,
    minify: true,
    format: "esm",
    write: false,
    metafile: true,
  });
  const folders = foldersOf(Object.values(metafile.outputs)[0].inputs);
  return {
    text,
    folders: [...new Set(folders)],
    exports: await import(`data:text/javascript,${encodeURIComponent(text)}`),
  };
}

const adapters = {
  "no framework": "",
  "the AI SDK": 'export { chatTransport, toUIMessages } from "@runlog/client/ai-sdk";',
  "TanStack AI": 'export { tailChunks, toChatMessages } from "@runlog/client/tanstack";',
};

for (const [name, adapter] of Object.entries(adapters)) {
  it(`a frontend with ${name} has no code of a host, and at most 45 kB with gzip`, async (t) => {
    const { text, folders, exports } = await bundle(`export * from "@runlog/client/page"; ${adapter}`);
    const { length } = gzipSync(text);
    t.diagnostic(`${text.length} bytes, ${length} with gzip`);
    assert.deepEqual(
      [folders.includes("cluster"), folders.filter((folder) => !pageFolders.includes(folder))],
      [true, []],
    );
    assert.ok(length <= 45_000, `${length} bytes`);

    const page = exports.runlog(cluster.urls);
    const agent = crypto.randomUUID();
    t.after(() => log.close());
    void log.serve((run) => run.step("double", () => 2 * run.input.n), { agent, result: true });
    assert.equal(await page.result((await page.ask({ n: 21 }, { agent })).runId), 42);
  });
}

const source = `${import.meta.dirname}/../../js`;
const entryPoints = readdirSync(source).filter((name) => name.endsWith(".js"));
const withoutLibraries = /** @type {const} */ ({
  absWorkingDir: source,
  bundle: true,
  packages: "external",
  format: "esm",
  outdir: "unused",
  write: false,
  metafile: true,
});

it("no module imports itself through others", async () => {
  const {
    metafile: { inputs },
  } = await build({ ...withoutLibraries, entryPoints });
  const checked = new Set();
  /**
   * @param {string} path
   * @param {string[]} importers
   */
  function check(path, importers) {
    assert.ok(!importers.includes(path), [...importers, path].join(" → "));
    if (!checked.has(path))
      for (const imported of inputs[path].imports) if (!imported.external) check(imported.path, [...importers, path]);
    checked.add(path);
  }
  for (const path of entryPoints) check(path, []);
  assert.ok(checked.has("src/cluster/thread-and-branch-reads.js"));
});

it("only two entries need a peer dependency, and they have no code of a host", async () => {
  /** @type {Record<string, string[]>} */
  const libraries = { "ag-ui.js": ["@ag-ui/client"], "tanstack-page.js": ["@tanstack/ai/client"] };
  for (const entry of entryPoints) {
    const { metafile } = await build({ ...withoutLibraries, entryPoints: [entry] });
    const [{ imports, inputs }] = Object.values(metafile.outputs);
    assert.deepEqual(
      imports.map(({ path }) => path).filter((path) => !/^(node:|@noble\/hashes\/|eventsource-parser$)/.test(path)),
      libraries[entry] ?? [],
      entry,
    );
    if (libraries[entry])
      assert.deepEqual(
        foldersOf(inputs).filter((folder) => !pageFolders.includes(folder)),
        [],
        entry,
      );
  }
});

/** @type {[string, RequestInit]} */
const modelRequest = ["http://model.test/v1/chat/completions", { method: "POST", body: '{"model":"m","messages":[]}' }];
const modelReply = { choices: [{ index: 0, message: { role: "assistant", content: "Hello" }, finish_reason: "stop" }] };

it("a second copy of the package works with the runs of the first one", async () => {
  const { exports: copy } = await bundle(
    'export { runlog } from "@runlog/client"; export { fetchFor } from "@runlog/client/models";',
  );
  const fetch = async () => Response.json(modelReply);
  const { threadId, done } = await log.record(async (run) => {
    await copy.fetchFor(run, { fetch })(...modelRequest);
    const withoutNodes = copy.runlog(cluster.urls, {
      holder: log.holder,
      fetch: () => assert.fail("the copy does not know the run"),
    });
    await assert.rejects(
      withoutNodes.record(() => {}, { runId: run.runId }),
      { code: "lease_held" },
    );
  });
  assert.equal((await done).error, undefined);
  assert.deepEqual(
    (await log.history(threadId)).messages.map(({ content }) => content),
    ["Hello"],
  );
});

it("a tool of a second copy is a step, so a retry does not run it again", async (t) => {
  const { exports: copy } = await bundle(
    'export { currentRun } from "@runlog/client"; export { bindToRun, durableTool } from "@runlog/client/models";',
  );
  let charges = 0;
  const charge = copy.durableTool("charge", () => ++charges);
  const agent = crypto.randomUUID();
  const serving = new AbortController();
  t.after(() => serving.abort());
  t.mock.method(console, "error", () => {});
  void log.serve(
    async (run) => {
      await copy.bindToRun(charge, run)({ euros: 20 });
      await run.step("ship", () => assert.ok(run.retryOf));
      return { charges, findsRun: copy.currentRun() === run };
    },
    { agent, result: true, signal: serving.signal },
  );

  const { runId } = await log.ask({}, { agent });
  await assert.rejects(log.result(runId));
  const retry = await log.retry(runId);
  assert.deepEqual(await log.result(retry.runId), { charges: 1, findsRun: true });
});

it("a second copy gives a library the failures of its steps as the first copy does", async (t) => {
  t.mock.method(console, "warn", () => {});
  const { exports: copy } = await bundle('export * from "@runlog/client/models";');
  const fetch = async () => Response.json({ error: { message: "The prompt is too long." } }, { status: 400 });
  /** @type {(run: import("@runlog/client").RecordContext, entry: typeof models) => Promise<object>} */
  const failuresWith = async (run, { bindToRun, durableTool, fetchFor }) => {
    const hang = durableTool("hang", () => new Promise(() => {}), { repeat: false, timeoutMs: 1 });
    const { status } = await fetchFor(run, { fetch })(...modelRequest);
    return { status, result: await bindToRun(hang, run)({}) };
  };
  const { runId } = await log.record(async (run) => [await failuresWith(run, models), await failuresWith(run, copy)], {
    result: true,
  });
  const [first, second] = await log.result(runId);
  assert.equal(first.status, 400);
  assert.deepEqual(second, first);
});

it("a request that passes the durable fetches of two copies is one step", async () => {
  const { exports: copy } = await bundle('export { fetchFor } from "@runlog/client/models";');
  const { runId, done } = await log.record(async (run) => {
    const inner = models.fetchFor(run, { fetch: async () => Response.json(modelReply) });
    await copy.fetchFor(run, { fetch: inner })(...modelRequest);
  });
  assert.equal((await done).error, undefined);
  const { steps } = await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/steps`)).json();
  assert.equal(steps.length, 1);
});

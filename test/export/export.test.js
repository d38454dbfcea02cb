// Imports recorded runs with the command line, and checks their export with the packages of OpenAI and Anthropic, and
// with the reference parser of CommonMark.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { after, before, test } from "node:test";
import { Parser } from "commonmark";
import { startCluster } from "../../js/tests/stage.js";
import { checkAnthropic, checkOpenAI } from "./rules.js";

const root = resolve(import.meta.dirname, "../..");
const overlapping = "39 RUN_STARTED twice"; // the import rejects this stream
const lines = (/** @type {string} */ text) =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));

/**
 * Returns the events of the corpus (see internal/test/corpus).
 * @returns {unknown[][]}
 */
function recordings() {
  const recorded = process.env.RUNLOG_CORPUS ? [join(process.env.RUNLOG_CORPUS, "real-runs.ndjson")] : [];
  const own = ["ag-ui-golden", "generated-runs"].map((name) => join(root, `internal/test/corpus/${name}.ndjson`));
  const all = [...own, ...recorded].flatMap((file) => lines(readFileSync(file, "utf8")));
  return all.filter(({ name }) => name !== overlapping).map(({ events }) => events);
}

/**
 * Appends a run for each case of the export. An import would refuse them, because they have parts that no model gets.
 * @returns {Promise<{ runId: string, threadId: string }[]>}
 */
function appendCases() {
  const cases = join(root, "projection/prompt/testdata/export");
  return Promise.all(
    readdirSync(cases).map(async (name) => {
      const ids = { runId: name, threadId: name };
      const messages = lines(readFileSync(join(cases, name), "utf8").split(/^-- .* --$/m)[1]);
      const events = [{ type: "MESSAGES_SNAPSHOT", messages }, { type: "RUN_FINISHED" }];
      const request = { method: "POST", headers: { "content-type": "application/json" } };
      for (const [path, body] of Object.entries({ "": { ...ids, grammar: "lenient" }, [`/${name}/events`]: events })) {
        const response = await fetch(`${cluster.urls[0]}/v1/runs${path}`, { ...request, body: JSON.stringify(body) });
        assert.ok(response.ok, await response.text());
      }
      return ids;
    }),
  );
}

// The files are below node_modules, so that the type checker finds the packages.
mkdirSync(join(import.meta.dirname, "node_modules/.cache"), { recursive: true });
const dir = mkdtempSync(join(import.meta.dirname, "node_modules/.cache/export-"));
const files = recordings().map((events, i) => {
  const file = join(dir, `${i}.ndjson`);
  writeFileSync(file, events.map((e) => JSON.stringify(e)).join("\n"));
  return file;
});

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {{ runId: string, threadId: string, added: number }[]} */
let imported;
/** @type {{ runId: string, threadId: string }[]} */
let runs;
const runlog = (/** @type {string[]} */ ...args) =>
  execFileSync(cluster.binary, [...args, "--server", cluster.urls.join(",")], { encoding: "utf8" });
const threads = () => [...new Set(runs.map(({ threadId }) => threadId))];

before(async () => {
  cluster = await startCluster();
  imported = lines(runlog("import", "-o", "json", ...files));
  runs = [...imported, ...(await appendCases())];
});
after(async () => {
  await cluster?.stop();
  rmSync(dir, { recursive: true });
});

/**
 * @param {string} kind
 * @param {string} id
 * @param {string} rest
 */
async function get(kind, id, rest) {
  const url = new URL(`${cluster.urls[0]}/v1/${kind}/${encodeURIComponent(id)}/${rest}`);
  url.searchParams.set("consistency", "linearizable");
  const answer = await fetch(url);
  assert.equal(answer.status, 200, url.href);
  return answer.text();
}

/**
 * Returns what TypeScript says about requests that are written as literals. It also finds unknown fields.
 * @param {string} type
 * @param {unknown[]} requests
 */
function typeErrors(type, requests) {
  const file = join(dir, "requests.ts");
  const imports = 'import type { OpenAI } from "openai"; import type { Anthropic } from "@anthropic-ai/sdk";';
  writeFileSync(
    file,
    [imports, ...requests.map((request, i) => `const request${i}: ${type} = ${JSON.stringify(request)};`)].join("\n"),
  );
  const options = ["--ignoreConfig", "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext"];
  const { status, stdout, stderr } = spawnSync(join(import.meta.dirname, "node_modules/.bin/tsc"), [...options, file], {
    encoding: "utf8",
  });
  return status === 0 ? "" : stdout + stderr;
}

if (!process.env.RUNLOG_CORPUS) test.skip("recorded runs: RUNLOG_CORPUS is not set");

test("each file becomes a run of its own, and a second import adds nothing", () => {
  assert.ok(new Set(imported.map(({ runId }) => runId)).size >= files.length);
  const again = lines(runlog("import", "-o", "json", ...files));
  assert.deepEqual(
    again.map(({ runId, added }) => [runId, added]),
    imported.map(({ runId }) => [runId, 0]),
  );
});

const providers = [
  { format: "openai", type: "OpenAI.ChatCompletionCreateParamsNonStreaming", check: checkOpenAI },
  { format: "anthropic", type: "Anthropic.MessageCreateParamsNonStreaming", check: checkAnthropic },
];
for (const { format, type, check } of providers) {
  test(`${format} accepts every thread, also when it is shortened`, async () => {
    const requests = [];
    for (const thread of threads()) {
      for (const maxChars of [10_000_000, 2500]) {
        const { system, messages } = JSON.parse(
          await get("threads", thread, `envelope?format=${format}&maxChars=${maxChars}`),
        );
        requests.push({ model: "m", max_tokens: 1, system, messages });
        assert.doesNotThrow(() => check({ messages }), `thread ${thread}`);
      }
    }
    const last = threads().at(-1) ?? "";
    const { system, messages } = requests[requests.length - 2];
    assert.deepEqual(JSON.parse(runlog("transcript", "--thread", last, "-o", format, "--linearizable")), {
      ...(system && { system }),
      messages,
    });

    const wrong = { model: "m", max_tokens: 1, messages: [{ role: "user", content: "Hi", id: "1" }] };
    const errors = typeErrors(type, [...requests, wrong])
      .split("\n")
      .filter((line) => /^\S/.test(line));
    assert.equal(errors.length, 1, errors.join("\n"));
    assert.match(
      errors[0],
      new RegExp(`requests.ts\\(${requests.length + 2},`),
      "only the wrong request may be rejected",
    );
  });
}

test("responses accepts every thread", async () => {
  const requests = [];
  for (const thread of threads())
    requests.push({
      input: JSON.parse(await get("threads", thread, "envelope?format=responses&maxChars=10000000")).messages,
    });
  assert.equal(typeErrors("OpenAI.Responses.ResponseCreateParamsNonStreaming", requests), "");
});

test("in Markdown, each result is a code block", async () => {
  let results = 0;
  for (const { runId } of runs) {
    const blocks = [];
    const document = new Parser().parse(await get("runs", runId, "markdown"));
    for (let node = document.firstChild; node; node = node.next) {
      assert.notEqual(node.type, "html_block", `run ${runId}`);
      if (node.type === "code_block") blocks.push(node.literal?.trim());
    }
    for (const { role, content } of JSON.parse(await get("runs", runId, "transcript")).messages) {
      // Control characters are replaced.
      if (role !== "tool" || typeof content !== "string" || /[^\P{Cc}\n\t]/u.test(content)) continue;
      assert.ok(blocks.includes(content.trim().toWellFormed()), `run ${runId}: ${content}`);
      results++;
    }
  }
  assert.ok(results > 0);
});

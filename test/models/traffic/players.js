// Starts the players of both languages, and lets them play exchanges.
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { after } from "node:test";
import { unpackRelease } from "../../../js/tests/releases.js";
import { cluster } from "../stage.js";
import { lineOf } from "./lines.js";

const here = import.meta.dirname;
const repository = join(here, "../../..");
const python = execFileSync(join(repository, "python/check"), ["newest", "sh", "-c", "command -v python"], {
  encoding: "utf8",
}).trim();

/** Returns a function for each language, which gives a job to its player. They can have the last release. */
export function startPlayers({ isReleased = false } = {}) {
  const root = isReleased ? mkdtempSync(join(tmpdir(), "runlog-")) : repository;
  if (isReleased) {
    unpackRelease(root, "python/src");
    after(() => rmSync(root, { recursive: true }));
  }
  return { JavaScript: start(process.execPath, "player.js", root), Python: start(python, "player.py", root) };
}

function start(program, file, root) {
  const child = spawn(program, [join(here, file), cluster.url, join(root, "js")], {
    env: { ...process.env, PYTHONPATH: join(root, "python/src") },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const waiting = new Map();
  let jobs = 0;
  after(() => child.stdin.end());
  child.on("exit", (code) => waiting.forEach(({ reject }) => reject(new Error(`${file} has ended with ${code}`))));
  createInterface({ input: child.stdout }).on("line", (line) => {
    const { number, error, ...result } = JSON.parse(line);
    const { resolve, reject } = waiting.get(number);
    waiting.delete(number);
    return error ? reject(new Error(error)) : resolve(result);
  });
  return (job) =>
    new Promise((resolve, reject) => {
      waiting.set(++jobs, { resolve, reject });
      child.stdin.write(lineOf({ ...job, number: jobs }));
    });
}

const read = async (path) => (await fetch(`${cluster.url}/v1/runs/${path}`)).json();
const question = () => ({ messages: [{ id: crypto.randomUUID(), role: "user", content: "Go on." }] });

/** Lets one player send the requests and release its run. The second one takes that over, and sends them again. */
export async function play(exchanges, player, successor = player, thread) {
  const runId = crypto.randomUUID();
  const threadId = thread ?? runId;
  const first = await player({ task: "begin", exchanges, runId, threadId, input: question() });
  const second = await successor({ task: "finish", exchanges, runId });
  const [lines, { usage = [] }] = await Promise.all([linesOfRun(runId), read(runId)]);
  const history = async (api, model) =>
    (await player({ task: "history", api, model, threadId, input: question() })).history;
  return { runId, first, second, usage, history, lines };
}

/** Returns the transcript of a run without the user's messages. */
export async function linesOfRun(runId) {
  const { messages } = await read(`${runId}/transcript`);
  return messages.filter(({ role }) => role !== "user").flatMap(linesOf);
}

/** Returns a message without its ids. */
function linesOf({ role, content, toolCalls = [], metadata }) {
  if (role === "activity") return [content];
  const mark = (of) => `${of?.providerTool ? "built-in " : ""}${of?.failed ? "failed " : ""}`;
  const calls = toolCalls.map(
    (call) => `${mark(call.metadata)}call: ${call.function.name} ${spelled(call.function.arguments)}`,
  );
  return [...(content ? [`${mark(metadata)}${role}: ${role === "tool" ? spelled(content) : content}`] : []), ...calls];
}

/** Python writes 1.0 where JavaScript writes 1. */
function spelled(text) {
  try {
    return /^[[{]/.test(text) ? JSON.stringify(JSON.parse(text)) : text;
  } catch {
    return text;
  }
}

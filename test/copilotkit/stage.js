// The app of docs/howto/copilotkit.md, on a node with access control.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { runlog } from "../../js/index.js";
import { install } from "../../js/tests/installed.js";
import { freePorts, kill, startCluster, until } from "../../js/tests/stage.js";

const here = import.meta.dirname;

/** Returns a folder with the files of the guide, and the bundle of its frontend. */
async function buildApp() {
  const { dir } = install(here);
  const guide = readFileSync(join(here, "../../docs/howto/copilotkit.md"), "utf8")
    .replace("{ access: process", "{ leaseMs: 5000, access: process")
    .replace("stopWhen:", 'approvalsNeed: run.threadId.endsWith("/staff") ? "write" : undefined, stopWhen:');
  cpSync(join(here, "app"), dir, { recursive: true });
  writeFileSync(join(dir, "package.json"), '{ "type": "module" }');
  for (const [, name, code] of guide.matchAll(/^```jsx?\n\/\/ (\S+)\n(.*?)^```/gms))
    writeFileSync(join(dir, name), code);
  await build({
    absWorkingDir: dir,
    entryPoints: ["main.jsx"],
    outdir: "public",
    bundle: true,
    splitting: true,
    minify: true,
    format: "esm",
    jsx: "automatic",
    loader: { ".css": "empty" },
    // large, and loaded only on demand
    external: ["mermaid", "@shikijs/langs/*", "@shikijs/themes/*", "@copilotkit/web-inspector", "maplibre-gl"],
  });
  return dir;
}

/**
 * Returns a request of the model with the means to reply. `lines` has its messages, without the host's instructions.
 */
function modelCall(server, { id, prompt: [instructions, ...messages], tools }) {
  const send = (...parts) => parts.forEach((part) => server.send({ to: id, part }));
  const finish = (unified) => ({
    type: "finish",
    finishReason: { unified },
    usage: { inputTokens: {}, outputTokens: {} },
  });
  const textOf = (part) => part.text ?? part.output?.value ?? part.output?.type ?? part.toolName ?? part;
  return {
    tools,
    instructions: instructions.content,
    lines: messages.map(({ role, content }) => `${role}: ${[content].flat().map(textOf)}`),
    call: (toolName) => send({ type: "tool-call", toolCallId: id, toolName, input: "{}" }, finish("tool-calls")),
    begin: (delta) => send({ type: "text-start", id }, { type: "text-delta", id, delta }),
    end: (delta) => send({ type: "text-delta", id, delta }, { type: "text-end", id }, finish("stop")),
  };
}

export async function startStage() {
  const dir = await buildApp();
  const cluster = await startCluster({ secure: true, single: true });
  const port = await freePorts();
  const key = cluster.key("--tenant", "acme", "--may", "read,write,create");
  const env = {
    ...process.env,
    PORT: port,
    RUNLOG_SERVER: cluster.urls[0],
    RUNLOG_KEY: key,
    NODE_EXTRA_CA_CERTS: cluster.ca,
    COPILOTKIT_TELEMETRY_DISABLED: "true",
    DO_NOT_TRACK: "1",
  };
  const calls = [];
  const effects = [];
  const output = [];
  let server;

  async function startServer() {
    server = fork("server.js", { cwd: dir, env, execArgv: [], silent: true });
    for (const stream of [server.stdout, server.stderr]) stream.on("data", (data) => output.push(data));
    server.on("message", ({ request, effect }) => {
      if (request) calls.push(modelCall(server, request));
      if (effect) effects.push(effect);
    });
    await until(
      "the server",
      () => (assert.equal(server.exitCode, null, output.join("")), fetch(url).catch(() => false)),
    );
  }

  const url = `http://127.0.0.1:${port}`;
  await startServer();
  return {
    url,
    /** The client of the staff. */
    log: runlog(cluster.urls, { access: key, fetch: cluster.fetch }),
    nextCall: () => until("a request of the model", () => calls.shift()),
    /** What the server's tools have done since the last call. */
    takeEffects: () => effects.splice(0),
    /** What the server has printed since the last call. */
    takeOutput: () => output.splice(0).join(""),
    crash: () => kill(server).then(startServer),
    stop: () => kill(server).then(cluster.stop),
  };
}

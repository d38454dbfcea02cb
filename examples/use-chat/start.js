// Starts everything: a cluster unless RUNLOG names one, the host of the agent, and the page. Before the packages are
// installed, this file can import only the modules of Node.js.
import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";

process.chdir(import.meta.dirname);
const port = Number(process.env.PORT ?? 3000);
const exit = () => process.exit();
process.once("SIGINT", exit).once("SIGTERM", exit);

try {
  process.env.RUNLOG ??= await startCluster();
  await install(process.env.RUNLOG.split(","));
  const { servePage } = await import("./server.js");
  await servePage(port, startHost());
  // Now Vite ends this process, after the host has drained. Without a listener, its bundler would end it at once.
  process.off("SIGTERM", exit).on("SIGTERM", () => {});
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exit(1);
}

/** Runs `runlog dev` on the six ports after the page's port. It returns the addresses of the nodes. */
async function startCluster() {
  const inRepository = existsSync("../../cmd/runlog");
  if (inRepository) execFileSync("go", ["build", "-o", "bin/", "./cmd/runlog"], { cwd: "../..", stdio: "inherit" });
  const env = { RUNLOG_HTTP_PORT: String(port + 1), RUNLOG_RAFT_PORT: String(port + 4), ...process.env };
  const dev = spawn(inRepository ? resolve("../../bin/runlog") : "runlog", ["dev"], {
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.once("exit", () => dev.kill());
  await once(dev, "spawn").catch(() => {
    throw new Error("The program runlog is not in your PATH. Install it, or set RUNLOG to the addresses of a cluster.");
  });
  for await (const line of createInterface(dev.stdout)) {
    if (line.startsWith("ready ")) return line.split(" ").slice(1).join(",");
  }
  throw new Error("The cluster did not start.");
}

/**
 * Installs the packages. Each node serves the version of `@runlog/client` that matches it.
 * @param {string[]} nodes
 */
async function install(nodes) {
  const download = async (/** @type {string} */ node) => {
    const answer = await fetch(new URL("/js/client.tgz", node));
    if (!answer.ok) throw new Error(`${node} answers with the status ${answer.status}`);
    return Buffer.from(await answer.arrayBuffer());
  };
  const client = await Promise.any(nodes.map(download)).catch(({ errors: [first] }) => {
    throw new Error(`No node of RUNLOG answers: ${first.cause?.message ?? first.message}`);
  });
  const folder = mkdtempSync(join(tmpdir(), "use-chat-"));
  try {
    writeFileSync(join(folder, "client.tgz"), client);
    execFileSync(
      "npm",
      ["install", "--no-save", "--no-audit", "--no-fund", "--loglevel=error", join(folder, "client.tgz")],
      { stdio: "inherit" },
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Runs host.js, and starts it again when it was killed. */
function startHost() {
  let drains = false;
  const start = () =>
    fork("host.js").once("exit", (code) => {
      if (code) process.exit(code); // the host has said what is wrong
      if (!drains) host = start();
    });
  let host = start();
  process.once("exit", () => host.kill("SIGINT"));
  return {
    kill: () => void host.kill("SIGKILL"),
    async drain() {
      drains = true;
      if (host.kill("SIGTERM")) await once(host, "exit");
    },
  };
}

// runlog for TanStack AI: a chat with steps, and stores, locks and run logs. tanstack.d.ts describes these names.
import { Runlog, runlog } from "./index.js";
import { interruptStore } from "./src/tanstack/interrupts.js";
import { lockStore } from "./src/tanstack/locks.js";
import { messageStore } from "./src/tanstack/messages.js";
import { metadataStore } from "./src/tanstack/metadata.js";
import { runLog } from "./src/tanstack/run-log.js";
import { runStore } from "./src/tanstack/runs.js";

export { tailChunks, toChatMessages } from "./src/tanstack/chunks.js";
export { invoke } from "./src/tanstack/invoke.js";

/**
 * runlogPersistence returns what TanStack AI's middleware and transports take. tanstack.d.ts describes it.
 * @param {string | readonly string[] | Runlog} urls
 * @param {import("./index.js").Options & { prefix?: string }} [options]
 */
export function runlogPersistence(urls, { prefix: name = "", ...options } = {}) {
  if (urls instanceof Runlog && options.tenant !== undefined) throw new TypeError("runlog: give the tenant to the client, as in runlog(urls, { tenant })");
  const log = /** @type {any} */ (urls instanceof Runlog ? urls : runlog(/** @type {string[]} */ (urls), options));
  const prefix = log._tenant.inCluster(name);
  return {
    log,
    stores: {
      messages: messageStore(log, prefix),
      runs: runStore(log),
      interrupts: interruptStore(log._nodes, prefix),
      metadata: metadataStore(log._nodes, prefix),
    },
    locks: lockStore(log, prefix),
    durability: (/** @type {string | Request} */ run, init = {}) => runLog(log, run, init),
    close: () => log.close(),
  };
}

// runlog for TanStack AI: a chat with steps, and stores, locks and run logs. tanstack.d.ts describes these names.
import { Runlog, runlog } from "./index.js";
import { checkOptions } from "./src/options/option-checks.js";
import { interruptStore } from "./src/tanstack/interrupt-store.js";
import { lockStore } from "./src/tanstack/lock-store.js";
import { messageStore } from "./src/tanstack/message-store.js";
import { metadataStore } from "./src/tanstack/metadata-store.js";
import { streamDurability } from "./src/tanstack/stream-durability.js";
import { runStore } from "./src/tanstack/run-store.js";
import { warnOnce } from "./src/warnings.js";

export { tailChunks, toChatMessages } from "./src/tanstack/to-tanstack-messages.js";
export { counted } from "./src/tanstack/counted-adapter.js";
export { invoke } from "./src/tanstack/invoke.js";

/**
 * Returns the stores, locks and run logs for TanStack AI's middleware and transports. tanstack.d.ts describes them.
 * @param {string | readonly string[] | import("./index.js").Runlog} urls
 * @param {import("./index.js").Options & { prefix?: string }} [given]
 */
export function runlogPersistence(urls, given) {
  const { prefix: name = "", ...options } = checkOptions("runlogPersistence", given);
  if (urls instanceof Runlog) {
    if (options.tenant !== undefined)
      throw new TypeError("runlog: give the tenant to the client, as in runlog(urls, { tenant })");
    const [unused] = Object.entries(options).find(([, value]) => value !== undefined) ?? [];
    if (unused)
      warnOnce(
        `runlogPersistence has got a client, so it ignores ${unused}. Give that option to runlog(urls, options)`,
      );
  }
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
    durability: (/** @type {string | Request} */ run, init = {}) =>
      streamDurability(log, run, checkOptions("durability", init)),
    close: () => log.close(),
  };
}

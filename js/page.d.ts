import type { Options, Runlog } from "./index.js";

export { RunlogError, defineAgent } from "./index.js";

/** A client that creates, reads and stops runs, but hosts none. Each `Runlog` is one, too. */
export type PageClient = Omit<Runlog, "holder" | "record" | "serve" | "handler" | "check" | "drain" | "close">;

/** The options of a client, without those of a host. */
export type PageOptions = Omit<Options, "holder" | "leaseMs" | "maxTakeovers" | "globalHooks">;

/**
 * Returns a client for a frontend in a browser. A bundler leaves the code of hosts out, also with `chatTransport` or
 * `tailChunks`.
 */
export declare function runlog(urls: string | readonly string[], options?: PageOptions): PageClient;

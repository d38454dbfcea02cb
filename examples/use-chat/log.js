// The client of the cluster, for the host and the server.
import { runlog } from "@runlog/client";

export const nodes = (process.env.RUNLOG ?? "http://127.0.0.1:4437,http://127.0.0.1:4438,http://127.0.0.1:4439").split(
  ",",
);

// With a lease of 3 seconds, you need not wait long for the next host. The default is 15 seconds.
export const log = runlog(nodes, { tenant: "use-chat", access: process.env.RUNLOG_KEY, leaseMs: 3000 });

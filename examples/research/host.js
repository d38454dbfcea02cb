// A host for both agents. Any number of hosts can run.
import { runlog } from "@runlog/client";
import process from "node:process";
import { researcher, scout } from "./agents.js";

// With a lease of 3 seconds, you need not wait long for the next host. The default is 15 seconds.
const log = runlog(String(process.env.RUNLOG).split(","), { leaseMs: 3000 });

process.on("disconnect", () => process.exit()); // start.js has ended
await Promise.all([log.serve(researcher, { agent: "researcher" }), log.serve(scout, { agent: "scout" })]);

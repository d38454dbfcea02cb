// Executes the runs that pages create, and gives each page access to its conversation.
import { runlog } from "@runlog/client";
import { agent } from "./agent.js";

export const nodes = (process.env.RUNLOG ?? "http://127.0.0.1:4437,http://127.0.0.1:4438,http://127.0.0.1:4439").split(
  ",",
);
const log = runlog(nodes, {
  tenant: "react-chat",
  access: process.env.RUNLOG_KEY,
  leaseMs: 3000,
  onRetry: (error) => console.warn(error.message),
});

let problem; // why this process cannot execute runs

/** Executes runs. Other processes can do the same. If one dies, another one finishes its replies. */
export async function serve() {
  try {
    await log.serve(agent, { onEnd: ({ runId, status, error }) => console.log(runId, status, error ?? "") });
  } catch (error) {
    console.error(error.message);
    problem = error;
  }
}

/** Lets the work in progress finish, and leaves the rest to other hosts. */
export const drain = () => log.drain();

/**
 * Gives a page a credential for one conversation, valid for an hour. Check here whether the user may see the
 * conversation. The nodes check tickets only if they have access control.
 */
export async function ticket(request, response) {
  const thread = new URL(request.url, "http://page").searchParams.get("thread");
  try {
    if (problem) throw problem;
    // The page reaches only the hosts without an agent name. In an application, the key of the limit is the user's id.
    response.end(
      await log.ticket([
        { may: ["read", "create"], thread, runs: { agent: "", onBusy: "enqueue", limit: { key: thread, max: 1 } } },
      ]),
    );
  } catch (error) {
    response.writeHead(403).end(error.message);
  }
}

// A serverless function. Its platform is the parent process, which sends it each request with the time for the work.
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../index.js";

const log = runlog(JSON.parse(process.argv[2]));

process.on(
  "message",
  async (
    /** @type {{ id: number, body: string, headers: Record<string, string>, workMs: number }} */ {
      id,
      body,
      headers,
      workMs,
    },
  ) => {
    /**
     * Each step lasts until the time for the work is over.
     * @param {import("../index.js").ServeContext} run
     */
    const agent = async (run) => {
      for (let n = 0; n < 10; n++) {
        await run.step(
          `step ${n}`,
          async () => {
            process.send?.({ began: n });
            await sleep(workMs);
          },
          { repeat: false },
        );
      }
    };
    const handler = log.handler(agent, { agent: "frozen", workMs, withinMs: 600_000, idleMs: 0 });
    const answer = await handler(new Request("http://function.test/wake", { method: "POST", headers, body }));
    process.send?.({ id, status: answer.status, body: await answer.text() });
  },
);

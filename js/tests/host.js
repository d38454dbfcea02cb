// A host in a process of its own, which tests can kill and pause. Its arguments are the options of the recording as
// JSON.
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../index.js";
import { turns } from "./agent.js";

const { urls, client, stopAfter, cut, words, ...options } = JSON.parse(process.argv[2]);

async function* agent() {
  let sent = 0;
  for (const event of turns({ runId: options.runId, cut, words })) {
    if (sent++ === stopAfter) await sleep(600_000); // the tests kill the host here
    yield event;
  }
}

const run = await runlog(urls, client).record(agent, options);
process.stdout.write("recording\n");
const { status, tail } = await run.done;
process.stdout.write(JSON.stringify({ status, tail }) + "\n");
process.exit();

// The agent of travel.py as a JavaScript host. It takes the arguments of host.py: travel.mjs RUN_ID URL...
import { appendFileSync } from "node:fs";
import { runlog } from "../../../js/index.js";

const [runId, ...urls] = process.argv.slice(2);
const note = (entry) => appendFileSync(process.env.LEDGER, entry + "\n");

async function reach(point) {
  note(point);
  if (point === process.env.HANG_AT) await new Promise(() => setInterval(() => {}, 1000));
}

async function model(step, number, calls) {
  const [first, second] = [`answer${number}-${crypto.randomUUID()} `, crypto.randomUUID()];
  step.text(first);
  await reach(`model ${number}`);
  step.text(second);
  for (const name of calls) step.toolCall(name, name, { city: "Zürich" });
  return first + second;
}

async function book({ key, attempt }) {
  note(`key ${key} ${attempt}`);
  await reach("book");
  return "booked";
}

async function agent(run) {
  const first = await run.step("model", (step) => model(step, 1, ["weather", "book"]));
  await reach("between");
  const results = await Promise.all([run.tool("weather", () => (note("weather"), { celsius: 21 })), run.tool("book", book)]);
  const second = await run.step("model", (step) => model(step, 2, []));
  await reach("after");
  return [first, ...results, second];
}

const { status, result } = await (await runlog(urls, { leaseMs: 1000 }).record(agent, { runId, waitMs: 60_000 })).done;
console.log(JSON.stringify({ status, result }));

// The JavaScript host of growth.js: `node growth.js PACKAGE URL`. The package can be that of an earlier commit.
import { randomBytes } from "node:crypto";

/** @type {typeof import("../../../js/index.js")} */
const { runlog } = await import(process.argv[2]);

await runlog(process.argv[3]).serve(async (run) => {
  const { rounds, children = 0, atOnce } = run.input;
  for (let called = 0; called < Number(children); called += Number(atOnce)) {
    await Promise.all(Array.from({ length: Number(atOnce) }, () => run.call("child", {}, { agent: "child" })));
  }
  if (children) return;
  if (!rounds) return run.step("model", (step) => step.text(randomBytes(500).toString("hex")));
  for (let round = 0; round < Number(rounds); round++) {
    await run.step("work", () => round);
    await run.sleep("pause", 0);
  }
  for (;;) await run.inbox("mail", { waitMs: 86_400_000 });
});

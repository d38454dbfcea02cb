// @ts-check
// Writes the pictures of the manual. web-page.png shows a run whose first host is killed in a tool call. With
// arguments, this program is such a host. statistics.png shows a sample month.
import { fork } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../../js/index.js";
import { withSampleMonth } from "./sample-month.js";

const [holder, ...urls] = process.argv.slice(2);
const agent = "on-call";
const runId = "checkout-7731";

/**
 * @param {import("../../js/index.js").Step} step
 * @param {string} text
 * @param {number} inputTokens
 */
async function say(step, text, inputTokens) {
  for (const word of text.split(/(?= )/)) step.text(await sleep(120, word));
  step.usage({ model: "large-1", inputTokens, cachedInputTokens: 1024, outputTokens: text.length });
}

const host = () =>
  runlog(urls, { holder, leaseMs: 3000 }).serve(
    async (run) => {
      await run.step("model", async (step) => {
        await say(step, "I look at the deploys and the traces of `tax.lookup` first.", 1840);
        step.toolCall("c1", "list_deploys", { service: "tax.lookup" });
        step.toolCall("c2", "read_traces", { service: "tax.lookup", since: "17:04" });
      });
      await run.tool("c1", () => sleep(900, "no deploy since 09:12"));
      await run.tool("c2", async () => {
        await sleep(900);
        if (holder === "host-a") process.kill(process.pid, "SIGKILL");
        return "412 traces, 412 × certificate expired, 3 retries each";
      });
      await run.step("model", (step) =>
        say(
          step,
          "The certificate of `tax.lookup` **expired at 17:04**. Each call fails and is retried three times. Renew it, and checkout is fast again.",
          2310,
        ),
      );
    },
    { agent },
  );

async function takePictures() {
  const { applied, cluster, open, stop } = await import("./stage.js");
  const log = runlog(cluster.urls);
  await log.ask(
    { messages: [{ id: "m1", role: "user", content: "Why is checkout slow since 17:04?" }] },
    { runId, threadId: "acme:incident-12", agent },
  );
  await once(fork(import.meta.filename, ["host-a", ...cluster.urls]), "exit");
  const second = fork(import.meta.filename, ["host-b", ...cluster.urls]);
  try {
    await log.result(runId);
    await applied();
    const { page } = await open(`/ui/runs/${runId}?tab=steps`);
    await page.waitForLoadState("networkidle");
    await page.screenshot({ path: resolve(import.meta.dirname, "../../docs/web-page.png") });
    await withSampleMonth(page);
    await page.goto(`${cluster.urls[0]}/ui/stats?last=30d&by=metadata.customer`);
    const groups = await page.getByRole("table", { name: "Groups" }).boundingBox();
    await page.screenshot({
      path: resolve(import.meta.dirname, "../../docs/howto/statistics.png"),
      fullPage: true,
      clip: { x: 0, y: 0, width: 1280, height: groups ? groups.y + groups.height + 16 : 800 },
    });
  } finally {
    second.kill("SIGKILL");
    await log.close().then(stop);
  }
}

await (holder ? host() : takePictures());

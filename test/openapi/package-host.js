// The agent of the guide's host, written with the JavaScript package.
import { runlog } from "../../js/index.js";

/**
 * @param {string} service
 * @param {unknown[]} values
 */
async function call(service, ...values) {
  const answer = await fetch(`${process.env.SHOP}/${service}`, { method: "POST", body: JSON.stringify(values) });
  if (!answer.ok) throw new Error(`${service} is down`);
  return answer.json();
}

runlog(process.argv.slice(2)).serve(
  async (run) => {
    const euros = await run.step("model", async (step) => {
      step.text("It costs ");
      const euros = await call("model", run.messages[0].content);
      step.text(`${euros}.`);
      return euros;
    });
    const receipt = await run.step("charge", ({ key }) => call("charge", euros, key));
    await run.step("mail", ({ key }) => call("mail", receipt, key));
  },
  { agent: "shop" },
);

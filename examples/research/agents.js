// A researcher, and the scout that it starts for each city. Neither has code for crashes.
import { invoke, toModelMessages } from "@runlog/client/ai-sdk";
import { streamText } from "ai";
import { researcherModel, scoutModel } from "./models.js";

/** @param {import("@runlog/client").ServeContext} run */
export async function researcher(run, cities = ["Lisbon", "Oslo", "Prague", "Turin", "Vienna"]) {
  const say = (/** @type {string} */ text) => run.step("say", (step) => step.text(text));
  const messages = [...run.messages];

  await say(`I send scouts to ${cities.join(", ")}.`);
  const reports = Promise.allSettled(
    cities.map((city) => run.call(city, { messages: [{ id: city, role: "user", content: city }] }, { agent: "scout" })),
  );

  // While the scouts work, the user can send messages.
  let scoutsWork = true;
  void reports.then(() => (scoutsWork = false));
  while (scoutsWork) {
    for (const input of await run.inbox("corrections", { waitMs: 2000 })) {
      messages.push(...(input.messages ?? []));
      await say("Noted. The scouts go on.");
    }
  }

  // No host keeps a run that sleeps for more than 5 seconds. The same line can wait for a week.
  await say("The scouts are back. I sleep for 8 seconds, and then I decide.");
  await run.sleep("think it over", 8000);

  const findings = (await reports).flatMap((report) => (report.status === "fulfilled" ? [report.value] : []));
  return invoke(run, streamText, {
    model: researcherModel,
    instructions: `Recommend one city. The scouts report:\n${findings.join("\n")}`,
    messages: await toModelMessages(messages),
    steer: true, // the model also gets the messages that have come during the sleep
  });
}

/**
 * The caller gets the text of the model.
 * @param {import("@runlog/client").ServeContext} run
 */
export const scout = (run) =>
  invoke(run, streamText, { model: scoutModel, instructions: "Find the price of a meeting room in this city." });

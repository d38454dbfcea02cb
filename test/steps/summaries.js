// Hosts with the option `summarize`. The function `write` reports its messages to the job of its host, and is the step
// "summary".
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { approval, cutOff, stop } from "./office.js";
import { history, model, prompt, step } from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Office } from "./office.js"
 * @import { Run } from "./play.js"
 * @import { Job } from "./processes.js"
 */

/** Two of the turns below fit, and one stays after a summary. */
const summarize = { aboveChars: 3000, keepChars: 1500 };
const roomy = { aboveChars: 100_000 };
const tight = { aboveChars: 1 };
const answer = [history, prompt, model("answer")];

/**
 * Creates a run whose input has so many earlier turns.
 * @param {Office} office
 * @param {number} turns
 */
function chat(office, turns, program = answer) {
  const messages = Array.from({ length: turns + 1 }, (_, n) => [
    { id: `q${n}`, role: "user", content: `Q${n}` },
    { id: `a${n}`, role: "assistant", content: "a".repeat(1000) },
  ]);
  return office.ask(program, { members: { messages: messages.flat().slice(0, -1) } });
}

/**
 * Returns the user's messages in each conversation that a job has reported. A summary is "S".
 * @param {Job} job
 */
const seenBy = (job) =>
  job.all("history").map(({ messages }) =>
    messages
      .filter(({ role }) => role === "user")
      .map(({ content }) => (content.startsWith("[Summary") ? "S" : content))
      .join(" "),
  );

/**
 * Waits until the log has the start of a step.
 * @param {Run} run
 * @param {string} name
 */
const begun = (run, name) =>
  until(`${name} has begun`, async () => JSON.stringify(await run.records()).includes(`"${name}"`));

/**
 * `next` is the language of a later host.
 * @type {Record<string, (office: Office, next: Host) => Promise<void>>}
 */
export const summaries = {
  async "a long thread catches up, and only hosts with the option see that"(office, next) {
    const { run, job } = await chat(office, 5);
    const host = office.serve({ summarize }).openAll();
    job.openAll();
    const { usage } = await run.ended("completed");
    assert.deepEqual(
      [seenBy(host), seenBy(job)],
      [
        ["Q0 Q1", "S Q2 Q3"],
        ["S Q4 Q5", "S Q4 Q5"],
      ],
    );
    for (const { messages } of job.all("history")) assert.ok(messages[0].content.endsWith(host.all("began")[1].word));
    assert.deepEqual(
      (await run.messages()).slice(10).map(({ role }) => role),
      ["user", "activity", "activity", "assistant"],
    );
    assert.equal(usage[0].inputTokens, 14);

    const ordinary = await office.say(run, "Q6", {}, answer);
    await ordinary.run.ended("completed");
    assert.deepEqual(seenBy(ordinary.job), ["S Q4 Q5 Q6", "S Q4 Q5 Q6"]);
    assert.doesNotMatch(JSON.stringify(await ordinary.run.records()), /%summary/);
    await stop(host);

    const plain = office.serve({}, "lives", next);
    const last = await office.say(run, "Q7", {}, [history]);
    await last.run.ended("completed");
    await last.job.message("history"); // the program has no gate, so its report can come after the run's end
    assert.deepEqual(seenBy(last.job), ["Q0 Q1 Q2 Q3 Q4 Q5 Q6 Q7"]);
    await stop(plain);
  },

  async "write gets the names of files, and a short form of a large turn"(office) {
    const bill = { type: "document", source: { type: "url", value: "https://files.example/bill.pdf" } };
    const messages = [
      { id: "q0", role: "user", content: [bill] },
      { id: "a0", role: "assistant", content: "a".repeat(50_000) },
      { id: "q1", role: "user", content: "Q1" },
    ];
    const { run, job } = await office.ask(answer, { members: { messages } });
    const host = office.serve({ summarize }).openAll();
    job.openAll();
    await run.ended("completed");
    assert.deepEqual([seenBy(host), seenBy(job)], [[`[left out: document ${bill.source.value}]`], ["S Q1", "S Q1"]]);
    assert.match(host.all("history")[0].messages[1].content, /^a{1000,2400} \[… \d+ characters cut\] a{100,800}$/);
    await stop(host);
  },

  async "later hosts get the same messages, whatever their limits are"(office, next) {
    const { run, job } = await chat(office, 3, [history, model("first"), model("second")]);
    const first = office.serve({ summarize }).openAll();
    await job.pass("first");
    await job.message("gate", "second");
    await cutOff(first);
    for (const [n, limits] of [tight, roomy].entries()) {
      const host = office.serve({ summarize: limits }, "lives", next);
      await job.until("the second step", () => job.all("gate", "second")[n + 1]);
      await cutOff(host);
      assert.deepEqual([job.all("history")[n + 1].messages, seenBy(host)], [job.all("history")[0].messages, []]);
    }
    const { epoch } = await run.read();
    const plain = office.serve({}, "lives", next);
    await until("a host without the option has given the run back", async () => {
      const state = await run.read();
      return state.epoch > epoch && state.lease?.state !== "held";
    });
    job.openAll();
    const last = office.serve({ summarize });
    assert.equal((await run.ended("completed")).epoch, epoch + 2);
    await Promise.all([stop(plain), stop(last)]);
  },

  async "the next host finishes a summary, or drops it if the conversation fits"(office, next) {
    for (const [limits, seen] of /** @type {const} */ ([
      [summarize, "S Q2 Q3"],
      [roomy, "Q0 Q1 Q2 Q3"],
    ])) {
      const { run, job } = await chat(office, 3);
      const first = office.serve({ summarize });
      await begun(run, "%summary#1");
      await cutOff(first);
      job.openAll();
      const second = office.serve({ summarize: limits }, "lives", next).openAll();
      await run.ended("completed");
      assert.deepEqual(seenBy(job), [seen, seen]);
      await stop(second);
    }
  },

  async "a failed or empty summary fails the run, and a retry keeps the finished ones"(office) {
    const { run: first, job } = await chat(office, 5, [history, prompt, step("work", { uncaught: true })]);
    const host = office.serve({ summarize });
    let run = first;
    for (const [n, verdict] of ["pass", "fail", "empty", "pass"].entries()) {
      await host.until("a summary", () => host.all("gate")[n]);
      host.open("summary", verdict);
      if (verdict === "pass") continue;
      await run.ended("failed");
      run = await run.retry();
    }
    await job.fail("work");
    await run.ended("failed");
    job.openAll();
    await (await run.retry()).ended("completed");
    assert.deepEqual([seenBy(host), seenBy(job)], [["Q0 Q1", ...Array(3).fill("S Q2 Q3")], Array(4).fill("S Q4 Q5")]);
    await stop(host);
  },

  async "no summary in a run that has begun, or that answers a question"(office, next) {
    const { run, job } = await chat(office, 3, [history, step("ask", { asks: true })]);
    const plain = office.serve();
    await begun(run, "ask#1");
    await cutOff(plain);
    job.openAll();
    const host = office.serve({ summarize }, "lives", next).openAll();
    await run.ended("waiting");
    const answered = await office.say(run, "", approval("ask"), [history]);
    await answered.run.ended("completed");
    await answered.job.message("history");
    assert.deepEqual([...seenBy(host), ...seenBy(job), ...seenBy(answered.job)], Array(3).fill("Q0 Q1 Q2 Q3"));
    await stop(host);
  },
};

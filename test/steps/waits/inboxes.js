// run.inbox: a message is taken exactly once, or becomes the next turn.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { cutOff, stop } from "../office.js";
import { fail, inbox, model, nap, native, parallel, race, step, timeout } from "../program.js";
import { hourMs } from "./sleeps.js";

/**
 * @param {any} inputs
 * @returns {string[]}
 */
const textsOf = (inputs) =>
  inputs.flatMap((/** @type {any} */ { messages }) => messages.map((/** @type {any} */ { content }) => content));

/**
 * @param {import("../processes.js").Job} job
 * @param {string} label
 */
const taken = async (job, label) => textsOf((await job.message("got", label)).value);

/**
 * @param {import("../play.js").Run} run
 * @returns {Promise<string[]>}
 */
async function conversation({ thread }) {
  const { messages } = await thread.send("GET", `/v1/threads/${thread.id}?consistency=linearizable`);
  return messages.map((/** @type {any} */ { content }) => content);
}

/**
 * Sends a message while a native program is in its step "work". In each second case, another host has taken over.
 * @param {import("../office.js").Office} office
 * @param {string} name
 * @param {(asked: import("../office.js").Asked, message: import("../play.js").Run) => Promise<void>} check
 */
async function atWork(office, name, check) {
  for (const takeover of [false, true]) {
    const { run, job } = await office.ask([native(name)]);
    let host = office.serve();
    await job.openAll("work").message("gate", "work");
    if (takeover) {
      await cutOff(host);
      host = office.serve();
      await job.until("the second attempt", () => job.all("gate", "work").length > 1);
    }
    await check({ run, job }, (await office.say(run, "No, stop")).run);
    await stop(host);
  }
}

/** @type {import("./sleeps.js").Scenarios} */
export const inboxes = {
  async "an inbox takes the queued messages, oldest first, at its place"(office) {
    const { run, job } = await office.ask([inbox("empty"), model("a"), inbox("full"), model("b"), inbox("short", 200)]);
    const host = office.serve();
    await job.message("gate", "a");
    const queued = [await office.say(run, "one"), await office.say(run, "two \u{1F600}")];
    job.openAll();
    await run.ended("completed");
    assert.deepEqual(
      [await taken(job, "empty"), await taken(job, "full"), await taken(job, "short")],
      [[], ["one", "two \u{1F600}"], []],
    );
    assert.deepEqual(await conversation(run), ["Hello", "a 1.", "one", "two \u{1F600}", "b 1."]);
    for (const other of queued) {
      const { status, takenBy } = await other.run.read();
      assert.deepEqual([status, takenBy, other.job.messages], ["completed", run.id, []]);
    }
    await stop(host);
  },

  async "an inbox stops before a run for another agent or a later time"(office) {
    const host = office.serve();
    for (const options of [{ agent: "other" }, { startAt: Date.now() + hourMs }]) {
      const { run, job } = await office.ask([step("work"), inbox("inbox")]);
      await office.say(run, "before");
      await office.say(run, "not for this run", options);
      await office.say(run, "after");
      assert.deepEqual(await taken(job.openAll(), "inbox"), ["before"]);
      await run.ended("completed");
    }
    await stop(host);
  },

  async "a message wakes a run that waits for several things"(office) {
    const { run, job } = await office.ask([
      race("first", [inbox("message", 2 * hourMs)], [nap("timeout", hourMs)]),
      model("answer"),
    ]);
    job.openAll();
    const host = office.serve();
    await Promise.all([run.recorded("begin", "message#1"), run.recorded("begin", "timeout#1")]);
    await run.asleep("message");
    await office.say(run, "wake up");
    await run.ended("completed");
    assert.deepEqual(await conversation(run), ["Hello", "wake up", "answer 1."]);
    await stop(host);
  },

  async "two inboxes inside steps never get the same message"(office) {
    const { run, job } = await office.ask([
      parallel(...["a", "b"].map((label) => [step(`outer ${label}`, { inner: [inbox(label, hourMs)] })])),
    ]);
    job.openAll();
    const host = office.serve();
    await Promise.all([run.recorded("begin", "outer a#1/a#1"), run.recorded("begin", "outer b#1/b#1")]);
    await office.say(run, "one");
    await job.until("the first message", () => job.all("got").length > 0);
    await office.say(run, "two");
    await run.ended("completed");
    assert.deepEqual([await taken(job, "a"), await taken(job, "b")].sort(), [["one"], ["two"]]);
    await stop(host);
  },

  async "a message after the end of the agent becomes the next turn"(office) {
    const { run, job } = await office.ask([race("first", [step("work")], [inbox("loser", hourMs)])]);
    const host = office.serve();
    await run.recorded("begin", "loser#1");
    job.openAll();
    await run.ended("completed");
    const next = await office.say(run, "late");
    assert.equal((await next.run.ended("completed")).takenBy, undefined);
    await stop(host);
  },

  "an inbox that has lost a race takes nothing": (office) =>
    atWork(office, "an inbox loses a race", async ({ run, job }, message) => {
      await sleep(500); // the time for a wrong take
      job.openAll();
      await run.ended("completed");
      assert.deepEqual([(await message.ended("completed")).takenBy, job.all("note")], [undefined, []]);
    }),

  async "an inbox that has lost a race takes a message when it is awaited again"(office) {
    if (office.host !== "Python") return; // Go and JavaScript end the loser of a race
    await atWork(office, "an inbox loses a race, and is awaited again", async ({ run, job }, message) => {
      job.openAll();
      await Promise.all([run.ended("completed"), job.message("note", "No, stop")]);
      assert.equal((await message.ended("completed")).takenBy, run.id);
    });
  },

  "an inbox that listens beside steps takes a message at once": (office) =>
    atWork(office, "an inbox listens beside steps", async ({ run, job }, message) => {
      await job.message("note", "No, stop");
      job.openAll();
      await run.ended("completed");
      assert.equal((await message.ended("completed")).takenBy, run.id);
    }),

  async "an inbox in a function that has lost a race takes nothing"(office) {
    const { run, job } = await office.ask([
      timeout("first", [inbox("loser", hourMs)], [nap("deadline", 50)]),
      step("work"),
      step("last"),
    ]);
    const host = office.serve();
    await job.message("gate", "work");
    const next = await office.say(run, "No, stop");
    await sleep(500); // the time for a wrong take
    job.openAll();
    await run.ended("completed");
    assert.equal((await next.run.ended("completed")).takenBy, undefined);
    await stop(host);
  },

  async "an inbox still takes a message after the waits and steps beside it have ended"(office) {
    const { run, job } = await office.ask([parallel([inbox("message", hourMs)], [nap("nap", 50), step("work")])]);
    const host = office.serve();
    await job.openAll().message("got", "work");
    await office.say(run, "late");
    await run.ended("completed");
    assert.deepEqual(await taken(job, "message"), ["late"]);
    await stop(host);
  },

  async "a message stays in the history if the run that took it fails"(office) {
    const { run } = await office.ask([inbox("inbox"), fail]);
    await office.say(run, "taken");
    const host = office.serve();
    await run.ended("failed");
    const next = await office.say(run, "next");
    await next.run.ended("completed");
    assert.deepEqual(
      (await next.run.messages("branch")).map(({ content }) => content),
      ["Hello", "taken", "next"],
    );
    await stop(host);
  },

  async "each message of a stream is taken once or gets its turn, also while runs end"(office) {
    const program = [inbox("first"), inbox("second", 20), step("work")];
    const host = office.serve();
    const asked = [await office.ask(program, { content: "0" })];
    asked[0].job.openAll();
    for (let n = 1; n < 30; n++) asked.push(await office.say(asked[0].run, String(n), {}, program));
    const seen = [];
    for (const [n, { run, job }] of asked.entries()) {
      if ((await run.ended("completed")).takenBy) assert.deepEqual(job.messages, []);
      else seen.push(String(n), ...(await taken(job, "first")), ...(await taken(job, "second")));
    }
    const all = asked.map((_, n) => String(n));
    assert.deepEqual([seen, await conversation(asked[0].run)], [all, all]);
    await stop(host);
  },
};

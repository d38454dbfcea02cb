// The three languages accept the same times and sizes, and refuse the others before any effect.
import assert from "node:assert/strict";
import { attemptsOf, stop } from "../office.js";
import { call, defer, inbox, nap, quick, step, uncaught } from "../program.js";
import { hourMs } from "../waits/sleeps.js";

const dayMs = 24 * hourMs;
const longestMs = 400 * dayMs;
const mebibyte = 1 << 20;

/** @type {import("../waits/sleeps.js").Scenarios} */
export const limits = {
  async "a timeout can have 1 ms to 400 days"(office) {
    const long = [25 * dayMs, longestMs].flatMap((timeoutMs, n) => [
      step(`step ${n}`, { timeoutMs, inner: [nap(`nap ${n}`, 20)] }),
      call(`call ${n}`, office.child([nap("nap", 20)]), { timeoutMs }),
    ]);
    const { run, job } = await office.ask(
      [
        ...long,
        step("short", { timeoutMs: 1 }),
        call("short call", office.child([]), { timeoutMs: 1, agent: "nobody" }),
      ],
      { timeoutMs: longestMs },
    );
    job.openAll("short");
    const host = office.serve();
    await run.ended("completed");
    await stop(host);
    assert.deepEqual(
      [
        ...new Set(
          job
            .all("got")
            .filter(({ error }) => error)
            .map(({ label, code }) => `${label}: ${code}`),
        ),
      ],
      ["short: step_timeout", "short call: step_timeout"],
    );
  },

  async "a wrong option fails the agent with its name, before any effect"(office) {
    const child = office.child([]);
    /** @type {[import("../program.js").Instruction, RegExp][]} */
    const wrong = [
      [step("work", { timeoutMs: -1 }), /timeout/i],
      [step("work", { timeoutMs: longestMs + 1000 }), /timeout/i],
      [call("child", child, { timeoutMs: -1 }), /timeout/i],
      [call("child", child, { timeoutMs: longestMs + 1000 }), /timeout/i],
      [defer("child", child, { on: ["canceled"] }), /canceled/],
      [defer("child", child, { on: ["running"] }), /running/],
    ];
    const host = office.serve();
    await Promise.all(
      wrong.map(async ([it, text]) => {
        const { run, job } = await office.ask([it]);
        job.openAll();
        await run.ended("failed", "agent_failed");
        assert.match((await run.failure()).message, text);
        assert.deepEqual([attemptsOf(job), await run.children(), (await run.records()).length], [[], [], 1]);
      }),
    );
    await stop(host);
  },

  async "a wait whose time is over returns"(office) {
    const { run, job } = await office.ask([nap("sleep", -5000), inbox("inbox", -5000)]);
    const host = office.serve();
    await run.ended("completed");
    assert.deepEqual((await job.message("got", "inbox")).value, []);
    await stop(host);
  },

  async "a call that is too deep fails with that reason"(office) {
    /** @type {(levels: number) => import("../program.js").Instruction} */
    const descend = (levels) => uncaught(call("child", office.child(levels > 1 ? [descend(levels - 1)] : [])));
    const { run } = await office.ask([descend(16)]);
    const host = office.serve();
    assert.match(
      (await run.ended("failed", "agent_failed")).error.message,
      /^the child was not created: calls are nested too deeply/,
    );
    assert.match((await run.failure()).cause.message, /deep|depth/);
    await stop(host);
  },

  async "readers of the root get the refusal of a grandchild, but not its exception"(office) {
    const host = office.serve();
    /** @type {[import("../program.js").Instruction, RegExp][]} */
    const ends = [
      [{ op: "return", bytes: 17 * mebibyte }, /16 MiB|16777216/],
      [uncaught(defer("cleanup", office.child([]), { agent: "x".repeat(300) })), /^the child was not created/],
      [uncaught(step("work", { fails: true, code: "too_large" })), /^The agent failed\.$/],
    ];
    for (const [end, text] of ends) {
      const grandchild = office.child([end]);
      grandchild.job.openAll();
      const child = office.child([uncaught(step("outer", { inner: [uncaught(call("grandchild", grandchild))] }))]);
      const { run } = await office.ask([uncaught(call("child", child))]);
      assert.match((await run.ended("failed", "agent_failed")).error.message, text);
    }
    await stop(host);
  },

  async "an inbox takes messages of 2 MiB"(office) {
    const { run, job } = await office.ask([inbox("mail")]);
    for (const letter of "ab") await office.say(run, letter.repeat(2 * mebibyte));
    const host = office.serve();
    await run.ended("completed");
    const inputs = /** @type {any[]} */ ((await job.message("got", "mail")).value);
    assert.deepEqual(
      inputs.map(({ messages }) => messages[0].content.length),
      [2 * mebibyte, 2 * mebibyte],
    );
    await stop(host);
  },

  async "a step can return 2 MiB, and fails with too_large above 16 MiB"(office) {
    const { run, job } = await office.ask([
      quick("large", { bytes: 2 * mebibyte }),
      quick("too large", { bytes: 17 * mebibyte }),
    ]);
    const host = office.serve();
    await run.ended("completed");
    assert.deepEqual((await job.message("got", "large")).value, { bytes: 2 * mebibyte });
    assert.match((await job.message("got", "too large")).error ?? "", /too_large/);
    await stop(host);
  },

  async "a child can return 2 MiB, also if readers get its result"(office) {
    const large = () => office.child([{ op: "return", bytes: 2 * mebibyte }]);
    const { run, job } = await office.ask([call("private", large()), call("public", large(), { agent: "public" })]);
    const hosts = [office.serve(), office.serve({ agent: "public", result: true })];
    await run.ended("completed");
    for (const label of ["private", "public"])
      assert.deepEqual((await job.message("got", label)).value, { bytes: 2 * mebibyte }, label);
    await Promise.all(hosts.map(stop));
  },
};

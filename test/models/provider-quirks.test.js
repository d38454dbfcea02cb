// The quirks of real providers, in both languages, also with the hosts of the last release and the runs of old ones.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, it } from "node:test";
import { resumeResponse, toModelMessages, toUIMessages } from "@runlog/client/ai-sdk";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { cluster, recordsOf } from "./stage.js";
import { differences, framesIn } from "./traffic/content.js";
import { chunk, habits, streamed } from "./traffic/habits.js";
import { linesOfRun, play, startPlayers } from "./traffic/players.js";

const released = startPlayers({ isReleased: true });
const old = oldThreads("provider-quirks");
const ofLevel18 = oldThreads("provider-quirks-18");

for (const [language, player] of Object.entries(startPlayers())) {
  describe(language, () => {
    for (const [name, { exchanges, lines, tokens = {}, next = [], frames, crashes }] of Object.entries(habits)) {
      it(name, async () => {
        const { first, second, usage, history, runId, ...played } = await play(exchanges, player);
        assert.deepEqual(
          exchanges.flatMap(({ body }, at) => differences(body, first.replies[at].body)),
          [],
        );
        if (frames) assert.equal(framesIn(first.replies[0].body).length, frames);
        assert.deepEqual([first.requests.length, second], [exchanges.length, { ...first, requests: [] }]);
        assert.deepEqual(played.lines, lines);
        assert.deepEqual(
          Object.fromEntries(
            usage
              .filter((one) => one.totalTokens)
              .map((one) => [one.model, [one.inputTokens, one.outputTokens, one.totalTokens]]),
          ),
          tokens,
        );
        const shown = (await recordsOf(runId)).flatMap((record) => record.shown ?? []);
        assert.deepEqual(shown, [...new Set(shown)]);
        for (const [api, model] of [[exchanges[0].api, "m"], ["openai"], ["responses"], ["anthropic"], ["gemini"]]) {
          const prompt = JSON.stringify(await history(api, model));
          for (const text of next)
            assert.ok(
              prompt.includes(text),
              `the prompt for ${api} ${model} lacks ${text.slice(0, 30)}: ${prompt.slice(0, 600)}`,
            );
        }
      });

      if (crashes)
        it(`${name}, with each crash`, async () => assert.ok((await player({ task: "crash", exchanges })).points >= 3));

      const oldThread = old[`${language}: ${name}`];
      if (oldThread)
        it(`${name}, in an old run`, async () => {
          const runId = await restoreThread({ urls: [cluster.url] }, oldThread);
          const { replies, requests } = await player({ task: "finish", exchanges, runId });
          assert.deepEqual(replies, oldThread.seen.replies);
          assert.deepEqual(
            requests,
            exchanges.filter(({ request }) => !request).map(({ path }) => path),
          );
        });

      const threadOfLevel18 = ofLevel18[`${language}: ${name}`];
      if (threadOfLevel18)
        it(`${name}, in a run of level 18`, async () => {
          const runId = await restoreThread({ urls: [cluster.url] }, threadOfLevel18);
          const second = await player({ task: "finish", exchanges, runId });
          const { replies } = threadOfLevel18.seen;
          assert.deepEqual([second, await linesOfRun(runId)], [{ replies, requests: [] }, lines]);
        });

      it(`${name}, in an upgrade and on the way back`, async () => {
        for (const hosts of [
          [released[language], player],
          [player, released[language]],
        ]) {
          const { first, second, ...played } = await play(exchanges, ...hosts);
          assert.deepEqual([second, played.lines], [{ ...first, requests: [] }, lines]);
        }
      });
    }

    it("shows a frontend of the AI SDK the sources, and that it must not run a built-in tool", async () => {
      const { runId: threadId } = await play(habits["a search between two texts"].exchanges, player);
      const history = await cluster.log.history(threadId);
      for (const parts of [
        framesIn(await (await resumeResponse(cluster.log, threadId)).text()),
        toUIMessages(history)[1].parts,
      ]) {
        assert.deepEqual(
          [
            parts.find(({ toolCallId }) => toolCallId).providerExecuted,
            parts.some(({ type }) => type === "source-url"),
          ],
          [true, true],
        );
      }
      assert.deepEqual(
        (await toModelMessages(history)).map(({ role }) => role),
        ["user", "assistant", "tool", "assistant"],
      );
    });

    it("gives a shell its result in the next run", async () => {
      const [call, result] = habits["a shell that the program runs"].exchanges;
      const { runId: threadId } = await play([call], player);
      await play([result], player, player, threadId);
      assert.match(
        (await cluster.log.history(threadId)).messages.find(({ role }) => role === "tool").content,
        /map\.txt/,
      );
    });

    it("stores no unfinished poll inside a step, whose next attempt would get it again", async () => {
      const { exchanges, lines } = habits["an answer from the background"];
      const played = await play(
        exchanges.map((one) => ({ ...one, inStep: true })),
        player,
      );
      assert.deepEqual(
        [(await recordsOf(played.runId)).flatMap(({ value }) => value?.body.status ?? []), played.lines],
        [["queued", "completed", "completed"], lines],
      );
    });

    it("takes [DONE] for no end in the middle of a call", async () => {
      const { first, lines } = await play(
        [
          streamed("openai", [
            chunk({ tool_calls: [{ index: 0, id: "c", function: { name: "pay", arguments: '{"euros":1' } }] }),
          ]),
        ],
        player,
      );
      assert.deepEqual([first.requests.length, lines], [2, []]);
    });

    it("takes [DONE] for no end if the usage is missing, too", async () => {
      const { first, lines } = await play(
        [streamed("openai", [chunk({ content: "Ha" })], { stream_options: { include_usage: true } })],
        player,
      );
      assert.deepEqual([first.requests.length, lines], [2, []]);
    });

    it("gives the library an error that has a field of its own in the stream", async () => {
      const exchange = streamed("openai", [chunk({ content: "Ha" })]);
      const { first, lines } = await play(
        [{ ...exchange, body: exchange.body.replace("data: [", 'error: {"code":400,"message":"full"}\n\n$&') }],
        player,
      );
      assert.deepEqual(
        [first.requests.length, framesIn(first.replies[0].body)[0].error.message, lines],
        [1, "full", []],
      );
    });

    it("joins a long stream of unknown deltas, so that its record fits", async () => {
      const chunks = Array.from({ length: 500 }, (_, at) => ({
        ...chunk({ content: "a" }),
        trace: createHash("shake128", { outputLength: 800 }).update(`${at}`).digest("base64"),
      }));
      const { first } = await play([streamed("openai", chunks)], player);
      const got = framesIn(first.replies[0].body);
      assert.deepEqual(
        [got.length < 5, got.map(({ choices }) => choices[0].delta.content).join("")],
        [true, "a".repeat(500)],
      );
    });
  });
}

// The crash test finds the mistakes of agents, names their lines, and reports nothing else.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it, mock } from "node:test";
import { setImmediate, setTimeout } from "node:timers/promises";
import { StepInterrupted } from "../index.js";
import { crashTest } from "../testing.js";
import { provideBinary } from "./stage.js";

provideBinary();

const hour = 3_600_000;
const source = readFileSync(import.meta.filename, "utf8").split("\n");

/**
 * Fails unless the test rejects with this message, and names a line that ends with `// here`.
 * @param {RegExp} message
 * @param {Parameters<typeof crashTest>} test
 */
async function finds(message, ...test) {
  await assert.rejects(crashTest(...test), (/** @type {Error} */ error) => {
    assert.match(error.message, message);
    const lines = [...error.message.matchAll(/crash-test\.test\.js:(\d+)\)/g)].map(
      ([, number]) => source[Number(number) - 1],
    );
    assert.ok(
      lines.some((line) => line.endsWith("// here")),
      error.message,
    );
    return true;
  });
}

describe("a mistake", { concurrency: 3 }, () => {
  it("a step writes a variable that later code reads", () =>
    finds(
      /after the result of the step price#1 is stored.*\nThe result at \.euros is 0, but 12 without a crash\./,
      () => async (run) => {
        let euros = 0;
        await run.step("greet", () => "hello");
        await run.step("price", () => void (euros = 12)); // here
        return { euros };
      },
    ));

  it("a step writes a variable of the host before a sleep", () =>
    finds(/lacks the message.*12 euros/, () => {
      const cart = { euros: 0 };
      return async (run) => {
        await run.step("price", () => void (cart.euros = 12)); // here
        await run.sleep("bake", 8 * hour);
        if (cart.euros > 0) await run.step("say", (step) => step.text(`${cart.euros} euros`));
      };
    }));

  it("a decision uses a random number", () =>
    finds(/^Two runs without a crash differ\.[^]*scripted model/, () => async (run) => {
      await run.step("greet", () => "hello");
      return run.step(`door ${Math.random()}`, () => Math.random()); // here
    }));

  it("the model has no script", () =>
    finds(
      /^Two runs without a crash differ\.\nMessage 2 of the transcript[^]*step model#1[^]*scripted model/,
      () => async (run) => {
        await run.step("greet", () => "hello");
        await run.step("model", (step) => (step.text(String(Math.random())), Math.random())); // here
      },
      { input: { messages: [{ id: "q", role: "user", content: "Go." }] } },
    ));

  it("a decision uses the clock", () =>
    finds(/The status is failed \(.*step early#1.*\), but completed[^]*calls the step late#1/, () => async (run) => {
      const now = performance.now();
      const opened = await run.step("open", () => performance.now());
      await run.step(now <= opened ? "early" : "late", () => {}); // here
    }));

  it("an effect is outside steps", () =>
    finds(
      /The effect "mail" .* happens 2 times, but 1 time without a crash\.\nIt is outside steps/,
      (effect) => async (run) => {
        effect("mail"); // here
        await run.step("log", () => {});
      },
    ));

  it("an effect follows the last step", () =>
    finds(/before the end of the run is stored[^]*It is outside steps/, (effect) => async (run) => {
      await run.step("log", () => {});
      effect("mail"); // here
    }));

  it("an effect in a step has no key", () =>
    finds(
      /after the function of the step charge#1, before its result is stored[^]*It has no key/,
      (effect) => async (run) => {
        await run.step("charge", () => effect("charge")); // here
      },
    ));

  it("an effect has a new key in each attempt", () =>
    finds(/Its key changes when the step charge#1 runs again/, (effect) => async (run) => {
      await run.step("charge", () => effect("charge", crypto.randomUUID())); // here
    }));

  it("a loop has no fixed order", () =>
    finds(/The effect "mail" .* (happens|has the key)/, (effect) => async (run) => {
      const users = run.epoch === 1 ? ["ann", "bob"] : ["bob", "ann"];
      for (const user of users) await run.step("mail", () => effect("mail", user)); // here
    }));

  it("the agent repeats a step that must not run again", () =>
    finds(/happens 2 times[^]*repeat: false/, (effect) => async (run) => {
      const pay = () => run.step("pay", () => effect("pay"), { repeat: false }); // here
      await pay().catch((error) => (error instanceof StepInterrupted ? pay() : Promise.reject(error)));
    }));

  it("the agent repeats a finished step after an interruption", () =>
    finds(/"charge" .* happens 2 times[^]*repeated a step that had finished/, (effect) => async (run) => {
      const order = async () => {
        await run.step("charge", ({ key }) => effect("charge", key)); // here
        await run.step("print", () => {}, { repeat: false });
      };
      await order().catch((error) => (error instanceof StepInterrupted ? order() : Promise.reject(error)));
    }));

  it("steps with one name overlap, and have no fixed order", () =>
    finds(/The status is failed \(.*share the name invoice and have no fixed order/, () => async (run) => {
      const second = setImmediate().then(() => run.step("invoice", () => "Bob")); // here
      await run.step("invoice", () => second.then(() => "Ann")); // here
    }));

  it("steps with one name have no fixed order, and are too quick to overlap", () =>
    finds(/share the name invoice and have no fixed order/, () => async (run) => {
      // The pause stands for a lookup.
      const second = setTimeout(300).then(() => run.step("invoice", () => "Bob")); // here
      await Promise.all([run.step("invoice", () => "Ann"), second]);
    }));

  it("a child has the mistake", () =>
    finds(
      /step book#1, before its result is stored in the child hotel/,
      () => (run) => run.call("book", {}, { agent: "hotel" }),
      {
        agents: (effect) => ({ hotel: (run) => run.step("book", () => effect("book")) }), // here
      },
    ));

  it("the run after a decision has the mistake", () =>
    finds(
      /It has no key/,
      (effect) => async (run) => {
        if (run.input.resume?.[0].payload === "yes")
          await run.step("order", () => effect("order")); // here
        else await run.step("ask", () => run.interrupt("ok", { message: "Order?" }));
      },
      { answer: ({ message }) => (message === "Order?" ? "yes" : "no") },
    ));
});

describe("a correct agent", { concurrency: 3 }, () => {
  it("dies at each point", async () => {
    let hosts = 0;
    const { points } = await crashTest(
      (effect) => (
        hosts++,
        async (run) => {
          const euros = await run.step("model", (step) => (step.text("It costs "), step.text("12 euros."), 12));
          await run.step("charge", ({ key }) => effect("charge", key));
          await run.sleep("bake", 8 * hour);
          return { euros, order: run.runId };
        }
      ),
    );
    assert.equal(points, 4 + 3 + 2 + 1);
    assert.equal(hosts, 2 + 2 * points);
  });

  it("may end in another way if a step with repeat: false is interrupted", async () => {
    assert.deepEqual(await crashTest((effect) => (run) => run.step("mail", () => effect("mail"), { repeat: false })), {
      points: 4,
    });
  });

  it("may report an interruption with an effect that it has had before", () =>
    crashTest((effect) => async (run) => {
      const mail = (/** @type {string} */ name) => run.step(name, ({ key }) => effect("mail", key));
      await mail("confirm");
      await run.step("print", () => {}, { repeat: false }).catch(() => mail("apologize"));
    }).then(({ points }) => assert.equal(points, 7)));

  it("may share a name in a loop with lookups", () =>
    crashTest(() => async (run) => {
      const bill = async (/** @type {string} */ item) => {
        await setImmediate();
        return run.step("invoice", () => item);
      };
      return [await bill("Ann"), await bill("Bob")];
    }).then(({ points }) => assert.equal(points, 7)));

  it("keeps the input of a declared agent after a decision", async () => {
    const orders = new Set();
    await crashTest(
      () => async (run) => {
        orders.add(run.input.order).add(run.firstInput.order);
        if (!run.input.resume) run.interrupt("ok");
      },
      { input: { order: 7 }, answer: () => true, declared: true },
    );
    assert.deepEqual([...orders], [7]);
  });

  it("keeps the new path of changed beside a parallel step", async () => {
    assert.deepEqual(await crashTest(() => (run) => Promise.all([run.changed("new"), run.step("other", () => {})])), {
      points: 7,
    });
  });

  it("sees its waits end in their real order", async () => {
    /** @type {Set<unknown>} */
    const winners = new Set();
    await crashTest(
      () => async (run) => {
        winners.add(await Promise.race([run.call("child", {}, { agent: "slow" }), run.sleep("deadline", 3 * hour)]));
      },
      { agents: { slow: async (run) => (await run.sleep("one", hour), await run.sleep("two", hour), "child") } },
    );
    assert.deepEqual([...winners], ["child"]);
  });

  it("fails without a crash, which gives a warning", async () => {
    const warn = mock.method(console, "warn", () => {});
    await crashTest(() => (run) => run.step("typo", () => Promise.reject(new Error("no such tool")))).finally(() =>
      warn.mock.restore(),
    );
    assert.match(warn.mock.calls[0].arguments[0], /fails even without a crash.*no such tool/);
  });
});

describe("a test that cannot work", { concurrency: 3 }, () => {
  it("names what the run waits for", async () => {
    await assert.rejects(
      crashTest(() => (run) => run.call("child", {}, { agent: "scout" })),
      /does not end\.\nIt waits for a child of the agent "scout"/,
    );
    await assert.rejects(
      crashTest(() => (run) => run.inbox("next", { waitMs: Infinity })),
      /It waits for a message/,
    );
  });

  it("names the step that does not end", () =>
    finds(
      /still works after 1 s, in the step stuck#1/,
      () => (run) => {
        return run.step("stuck", () => new Promise(() => {})); // here
      },
      { timeoutMs: 1000 },
    ));

  it("refuses children in another form", async () => {
    /** @type {any} */
    const create = () => (/** @type {any} */ run) => run.call("ask", {}, { agent: "child" });
    await assert.rejects(crashTest(create, { agents: { child: create } }), /agents\.child returns a function/);
    await assert.rejects(crashTest(create, { agents: /** @type {any} */ (new Map()) }), /agents must be an object/);
  });

  it("refuses wrong arguments", async () => {
    await assert.rejects(
      crashTest(/** @type {any} */ (async (/** @type {any} */ run) => run.step("a", () => 1))),
      /must return the agent/,
    );
    await assert.rejects(
      crashTest(() => () => {}, /** @type {any} */ ({ inputs: {} })),
      /inputs/,
    );
    await assert.rejects(
      crashTest(() => async function* () {}),
      /must use steps/,
    );
  });
});

describe("the option status", { concurrency: 2 }, () => {
  /** @type {import("../testing.js").Agent} */
  const asking = async (run) => {
    assert.equal(run.metadata.user, "ann");
    if (!run.input.resume) return run.interrupt("ok");
    await run.step("pay", () => assert.ok(run.input.resume?.[0].payload, "no money"));
  };
  const options = /** @type {const} */ ({ status: "completed", metadata: { user: "ann" } });

  it("applies to the run after the last decision, which has the metadata, too", async () => {
    await crashTest(() => asking, { ...options, answer: () => true });
    await assert.rejects(
      crashTest(() => asking, { ...options, answer: () => false }),
      /after decision 1 ends as failed, not as completed\.\n.*no money/,
    );
  });

  it("finds an interrupt without a decision", () =>
    assert.rejects(
      crashTest(() => asking, options),
      /ends as waiting.*Pass answer/s,
    ));

  it("must be a status", () =>
    assert.rejects(
      crashTest(() => asking, { status: /** @type {any} */ ("done") }),
      /status must be one of/,
    ));
});

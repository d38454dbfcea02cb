// @ts-check
// A false clock for the pages, so that a test need not wait for their timers. It also runs by itself, as a real one does.
// The nodes keep the real time.
import assert from "node:assert/strict";
import { afterEach } from "node:test";
import { openPages, session } from "./browser.js";

/** @import { BrowserContext } from "playwright-core" */

/** The pages check their node, and ask for changes, at these intervals. */
export const pollMs = { node: 2000, agents: 2000, run: 3000, thread: 3000, list: 5000 };

/** A pause of the web UI has two timers, and the second begins when the first ends. So time passes in steps. */
const stepMs = 1000;

/** Runs in the browser. It keeps the end of the newest check of the node in `nodeCheck`. */
function watchNodeChecks() {
  const { fetch } = globalThis;
  globalThis.fetch = (path, init) => {
    const response = fetch(path, init);
    if (String(path).startsWith("/v1/access?"))
      Object.assign(globalThis, { nodeCheck: response.then((r) => r.clone().text()).catch(() => {}) });
    return response;
  };
}

/**
 * Gives all later pages of a session one false clock.
 * @param {BrowserContext} context
 */
export async function installClock(context) {
  await context.clock.install();
  await context.addInitScript(watchNodeChecks);
}

/** Gives `session` a false clock, which has the time of the nodes at the beginning of each test. */
export async function useFalseClock() {
  await installClock(session);
  afterEach(() => session.clock.setSystemTime(Date.now()));
}

/**
 * Lets at least this much time pass for the pages of `session`. Before each step, the node responds to their checks.
 * Otherwise the pages would find it silent.
 * @param {number} ms
 */
export async function elapse(ms) {
  for (let passed = 0; passed <= ms; passed += stepMs) {
    // A page that navigates has no check.
    await Promise.all(openPages().map((page) => page.evaluate("globalThis.nodeCheck").catch(() => {})));
    await session.clock.fastForward(stepMs);
  }
}

/**
 * Lets time pass for the pages of a node that does not respond, until an element is shown. It looks after each step,
 * because a notice stays only for some seconds.
 * @param {import("playwright-core").Locator} element
 */
export async function elapseUntilShown(element) {
  for (let passed = 0; !(await element.isVisible()); passed += stepMs) {
    assert.ok(passed < 60_000, `${element} is not shown after a minute`);
    await element.page().clock.fastForward(stepMs);
  }
}

// The agents of the examples pause before each word and in their tool, so that a person can act meanwhile. A test on a
// slow machine could miss that time. So the test decides how long these pauses take.
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** @typedef {{ id: string, words?: number, tools?: boolean }} Hold */

/**
 * Returns the control of one example. Its agent does not pause, until the test calls `hold`.
 * @param {string} folder for a file that the processes of the example read
 */
export function newPace(folder) {
  const file = join(folder, `pace-${crypto.randomUUID()}.json`);
  /**
   * Lets each process say only this number of further words. With `tools`, no tool ends.
   * @param {Omit<Hold, "id">} limits
   */
  function hold(limits) {
    writeFileSync(`${file}.new`, JSON.stringify({ id: crypto.randomUUID(), ...limits }));
    renameSync(`${file}.new`, file);
  }
  const proceed = () => hold({});
  proceed();
  return {
    hold,
    proceed,
    env: { PACE_FILE: file, NODE_OPTIONS: `--import=${new URL("paced-sleep.mjs", import.meta.url)}` },
  };
}

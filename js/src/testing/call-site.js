// The messages of a crash test name the line of the user's program that has called a step or an effect.
import { relative, sep } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

const ownFolder = fileURLToPath(new URL("..", import.meta.url));
/** A line of a stack trace, with its file or URL and its line number. */
const stackFrame = /^\s*at (?:async )?(?:.*? \()?(.+):(\d+):\d+\)?$/gm;

/** The line in a user's program from which the running code was called. */
export class CallSite {
  #trace = new Error();

  /** Returns ` (agent.js:12)`. It is empty if only libraries are on the stack. */
  toString() {
    for (const [, location, number] of String(this.#trace.stack).matchAll(stackFrame)) {
      const file = location.startsWith("file:") ? fileURLToPath(location) : location;
      if (!file.startsWith("node:") && !file.startsWith(ownFolder) && !file.includes(`${sep}node_modules${sep}`))
        return ` (${relative(process.cwd(), file)}:${number})`;
    }
    return "";
  }
}

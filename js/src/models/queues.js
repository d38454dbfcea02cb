// A queue begins its next job in the context of the job that has just ended, or in that of its worker. If runs share the queue, an answer
// would go into the conversation of another user. Only the code that adds a job knows its run, so the job must take the run along.
import { wrong } from "../options.js";
import { workingAgents } from "../steps/agents.js";
import { callerOf, withCurrentScopes } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";

/** @type {typeof import("../../models.js").bindToRun} */
export function bindToRun(fn) {
  if (typeof fn !== "function") throw wrong("the argument of bindToRun", "a function", fn);
  if (/Generator/.test(fn.constructor.name)) throw new TypeError("runlog: bindToRun cannot bind a generator. Bind the function that reads it");
  if (!callerOf()) throw new TypeError("runlog: call bindToRun inside the agent, where it adds the job to the queue");
  return withCurrentScopes(fn, true);
}

/** @type {WeakSet<object>} */
const extended = new WeakSet();

const { process } = /** @type {any} */ (globalThis);
let hasLooked = false;

/** loadLangChainsQueue loads that small module if the program has LangChain.js, which it may import only inside an agent. @param {any} loader */
function loadLangChainsQueue({ createRequire }) {
  hasLooked = true;
  try {
    createRequire(createRequire(process.argv[1]).resolve("@langchain/core/package.json"))("p-queue");
  } catch {
    // The program has none.
  }
}

/**
 * followQueues makes the jobs of p-queue 6 keep their run. LangChain.js has that queue inside each model, where a program cannot bind
 * the jobs. The cache of `require` has each copy, also after an `import`, but not the one in a bundle.
 */
export function followQueues() {
  const loader = process?.getBuiltinModule?.("node:module"), modules = loader?._cache ?? {};
  if (loader && !hasLooked) loadLangChainsQueue(loader);
  for (const path of Object.keys(modules)) {
    const queue = /[\\/]p-queue[\\/]dist[\\/]index\.js$/.test(path) ? modules[path]?.exports?.default?.prototype : undefined, add = queue?.add;
    if (typeof add !== "function" || extended.has(queue)) continue;
    extended.add(queue);
    if (workingAgents.size > 0) warnOnce("p-queue was imported while an agent worked, so its first jobs can be in another run. If runs share a queue, such as LangChain's maxConcurrency, import it before the agents begin");
    Reflect.set(queue, "add", /** @this {unknown} */ function (/** @type {() => unknown} */ job, /** @type {unknown[]} */ ...options) {
      return add.call(this, withCurrentScopes(job), ...options);
    });
  }
}

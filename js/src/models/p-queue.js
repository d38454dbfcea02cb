// p-queue 6 starts a job in the async context of the job before it, which can belong to another run. This patch keeps
// each job in its own run, for programs that do not name their run. Do not extend it to other queues.
import { currentMarks, withContext, isBound } from "../runtime/async-context.js";
import { workingAgents } from "../runtime/running-agents.js";
import { warnOnce } from "../warnings.js";

/** @type {WeakSet<object>} */
const patched = new WeakSet();

const { process } = /** @type {any} */ (globalThis);
let hasTriedLangChain = false;

/**
 * Loads p-queue if the program has LangChain.js, because the program may import that only later, inside an agent.
 * @param {any} loader
 */
function loadLangChainsQueue({ createRequire }) {
  hasTriedLangChain = true;
  try {
    createRequire(createRequire(process.argv[1]).resolve("@langchain/core/package.json"))("p-queue");
  } catch {
    // The program has none.
  }
}

/**
 * Makes the jobs of p-queue 6 keep their run. LangChain.js has that queue inside each model.
 * The cache of `require` has each copy, also after an `import`, but not the one in a bundle.
 */
export function followQueues() {
  const loader = process?.getBuiltinModule?.("node:module");
  const modules = loader?._cache ?? {};
  if (loader && !hasTriedLangChain) loadLangChainsQueue(loader);
  for (const path of Object.keys(modules)) {
    const queue = /[\\/]p-queue[\\/]dist[\\/]index\.js$/.test(path)
      ? modules[path]?.exports?.default?.prototype
      : undefined;
    const add = queue?.add;
    if (typeof add !== "function" || patched.has(queue)) continue;
    patched.add(queue);
    if (workingAgents.size > 0)
      warnOnce(
        "p-queue was imported while an agent worked, so its first jobs can be in another run. If runs share a queue, such as LangChain's maxConcurrency, import it before the agents begin",
      );
    Reflect.set(
      queue,
      "add",
      /** @this {unknown} */ function (/** @type {() => unknown} */ job, /** @type {unknown[]} */ ...options) {
        return add.call(
          this,
          withContext({ marks: currentMarks(), job: isBound() ? "bound" : "queued" }, job),
          ...options,
        );
      },
    );
  }
}

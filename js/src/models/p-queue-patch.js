// The durable fetch finds its run in the async context. But version 6 of the library p-queue, which LangChain.js has in
// each model, starts a job in the async context of the previous job. That job can belong to another run, and the reply
// would go into the wrong conversation.
//
// This file monkey-patches the queue's `add`, so that each job keeps the run that has added it. It is a fallback for
// programs that do not bind their fetch to a run. Do not extend it to other queues.
import { currentMarks, withContext, isBound } from "../runtime/async-context.js";
import { workingAgents } from "../runtime/running-agent-registry.js";
import { warnOnce } from "../warnings.js";

/** @type {WeakSet<object>} */
const patched = new WeakSet();

const { process } = /** @type {any} */ (globalThis);
let hasTriedLangChain = false;

/**
 * Loads LangChain's copy of p-queue, if there is one, so that it is patched before an agent imports LangChain.
 * @param {any} loader the module `node:module`
 */
function loadLangChainsQueue({ createRequire }) {
  hasTriedLangChain = true;
  try {
    const requireFromProgram = createRequire(process.argv[1]);
    const requireFromLangChain = createRequire(requireFromProgram.resolve("@langchain/core/package.json"));
    requireFromLangChain("p-queue");
  } catch {
    // The program does not have LangChain.
  }
}

/**
 * Patches each loaded copy of p-queue 6. It finds them in the cache of `require`, which also has the copies that were
 * loaded with `import`. It cannot find a copy inside a bundle.
 */
export function patchQueues() {
  const loader = process?.getBuiltinModule?.("node:module");
  const modules = loader?._cache ?? {};
  if (loader && !hasTriedLangChain) loadLangChainsQueue(loader);
  for (const path of Object.keys(modules)) {
    if (!/[\\/]p-queue[\\/]dist[\\/]index\.js$/.test(path)) continue;
    const prototype = modules[path]?.exports?.default?.prototype;
    const add = prototype?.add;
    if (typeof add !== "function" || patched.has(prototype)) continue;
    patched.add(prototype);
    if (workingAgents.size > 0)
      warnOnce(
        "p-queue was imported while an agent worked, so its first jobs can be in another run. If runs share a queue, such as LangChain's maxConcurrency, import it before the agents begin",
      );
    Reflect.set(
      prototype,
      "add",
      /** @this {unknown} */ function (/** @type {() => unknown} */ job, /** @type {unknown[]} */ ...options) {
        const jobInThisRun = withContext({ marks: currentMarks(), job: isBound() ? "bound" : "queued" }, job);
        return add.call(this, jobInThisRun, ...options);
      },
    );
  }
}

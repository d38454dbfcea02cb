// If the error of a step ends the agent, a retry of the run must execute that step again. So the record of the failure
// names the step, in its field `by`. The agent may have wrapped the error in others, for example as their `cause`. This
// file tracks which step an error comes from, and finds such errors inside an exception.

/**
 * For each error that comes from a failed step, the name of that step.
 * @type {WeakMap<object, string>}
 */
const blamedSteps = new WeakMap();

/** The most steps that one failure names in `by`. */
const maxBlamed = 100;
/** The most errors that are searched inside one exception. */
const maxWrapped = 10_000;

/**
 * Records that an error comes from a step, and returns the error.
 * @template T
 * @param {T} error
 * @param {string} name of the step
 */
export function blame(error, name) {
  if (typeof error === "object" && error !== null) blamedSteps.set(error, name);
  return error;
}

/**
 * Returns the steps whose failures are in an exception.
 * @param {unknown} error
 */
export function blamedFor(error) {
  const names = new Set(wrappedIn(error).flatMap((wrapped) => blamedSteps.get(wrapped) ?? []));
  return names.size > 0 ? [...names].slice(0, maxBlamed) : undefined;
}

/**
 * Returns an exception and all errors that it wraps, outermost first. It does not look inside the failure of a step.
 * @param {any} error
 */
export function wrappedIn(error) {
  const found = new Set([error]);
  try {
    // The loop also visits the errors that it adds.
    for (const outer of found) {
      if (blamedSteps.has(outer)) continue;
      for (const inner of directlyWrappedIn(outer)) {
        if (typeof inner === "object" && found.size < maxWrapped) found.add(inner);
      }
    }
  } catch {} // a getter has thrown
  return [...found];
}

/** @param {any} error */
const directlyWrappedIn = (error) => [
  error?.cause,
  error?.error,
  error?.suppressed,
  error?.reason,
  error?.headers, // the error of a provider's library keeps those of the response from the durable fetch
  ...(Array.isArray(error?.errors) ? error.errors : []),
];

// Node.js warns of a leak when a signal has more than ten listeners. Each parallel tool and request of a run adds one.
const events = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:events");

/** sharedController returns a controller whose signal can have any number of listeners. */
export function sharedController() {
  const controller = new AbortController();
  events?.setMaxListeners?.(Infinity, controller.signal);
  return controller;
}

/** @type {WeakMap<AbortSignal, AbortController[]>} */
const children = new WeakMap();

/**
 * childController returns a controller that also aborts with a signal of a run. It lives as long as that signal. In Node.js 20, a
 * signal of `AbortSignal.any` lives for ever if somebody leaves a listener on it.
 * @param {AbortSignal} parent
 */
export function childController(parent) {
  const child = sharedController();
  if (parent.aborted) child.abort(parent.reason);
  if (!children.has(parent)) {
    children.set(parent, []);
    parent.addEventListener("abort", () => children.get(parent)?.splice(0).forEach((each) => each.abort(parent.reason)), { once: true });
  }
  children.get(parent)?.push(child);
  return child;
}

/** @type {WeakMap<AbortSignal, AbortSignal>} */
const followers = new WeakMap();

/**
 * shared returns a signal that aborts with a caller's signal. All its users together add one listener to that.
 * @template {AbortSignal | null | undefined} Signal
 * @param {Signal} signal
 * @returns {Signal}
 */
export function shared(signal) {
  if (!signal || signal.aborted) return signal;
  if (!followers.has(signal)) {
    const follower = sharedController();
    signal.addEventListener("abort", () => follower.abort(signal.reason), { once: true });
    followers.set(signal, follower.signal);
  }
  return /** @type {Signal} */ (followers.get(signal));
}

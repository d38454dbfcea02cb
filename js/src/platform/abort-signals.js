// Helpers for abort signals with many listeners, which must cause neither warnings nor leaks.
import { perObject } from "./per-object-cache.js";

// Node.js warns of a leak when a signal has more than ten listeners. Each parallel tool and request of a run adds one.
const events = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:events");

/** Returns a controller whose signal can have any number of listeners. */
export function sharedController() {
  const controller = new AbortController();
  events?.setMaxListeners?.(Infinity, controller.signal);
  return controller;
}

/**
 * Calls a function when a signal aborts, or at once if it has. It returns the function that stops listening.
 * @param {AbortSignal | null | undefined} signal
 * @param {(reason: any) => void} react
 */
export function onAbort(signal, react) {
  const listener = () => react(signal?.reason);
  if (signal?.aborted) listener();
  else signal?.addEventListener("abort", listener, { once: true });
  return () => signal?.removeEventListener("abort", listener);
}

/**
 * Aborts a controller when a signal aborts. It returns the function that stops listening.
 * @param {AbortSignal | undefined} signal
 * @param {AbortController} controller
 */
export const abortWith = (signal, controller) => onAbort(signal, (reason) => controller.abort(reason));

/** Returns the list of the controllers that abort with a signal. They share one listener. */
const childrenOf = perObject((/** @type {AbortSignal} */ parent) => {
  /** @type {AbortController[]} */
  const children = [];
  onAbort(parent, (reason) => children.splice(0).forEach((child) => child.abort(reason)));
  return children;
});

/**
 * Returns a controller that also aborts with a signal of a run. It lives as long as that signal. `AbortSignal.any` is
 * not used here, because frontends need not have it.
 * @param {AbortSignal} parent
 */
export function childController(parent) {
  const child = sharedController();
  if (parent.aborted) child.abort(parent.reason);
  else childrenOf(parent).push(child);
  return child;
}

/** Returns one child controller for each signal, always the same. */
const sharedChildOf = perObject(childController);

/**
 * Returns a signal that aborts with a caller's signal. All its users together add one listener to that.
 * @template {AbortSignal | null | undefined} Signal
 * @param {Signal} signal
 * @returns {Signal}
 */
export const sharedSignal = (signal) =>
  !signal || signal.aborted ? signal : /** @type {Signal} */ (sharedChildOf(signal).signal);

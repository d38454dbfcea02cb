// Tells whether the browser tab is hidden. Other runtimes have no document, so they never count as hidden.
const scope = /** @type {any} */ (globalThis);

export const isHidden = () => scope.document?.visibilityState === "hidden";

/**
 * Adds a listener, and returns the function that removes it.
 * @param {(event: unknown) => unknown} listener
 * @returns {() => void}
 */
export function onVisibilityChange(listener) {
  const { document } = scope;
  document?.addEventListener?.("visibilitychange", listener);
  return () => document?.removeEventListener?.("visibilitychange", listener);
}

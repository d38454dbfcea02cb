/** Holds work at one point, so that something else can happen meanwhile. */
export class Gate {
  /** @type {PromiseWithResolvers<void> | undefined} */
  #opening;
  /** Whether work has arrived since the gate was closed. */
  isReached = false;

  close() {
    this.#opening ??= Promise.withResolvers();
    this.isReached = false;
  }

  open() {
    this.#opening?.resolve();
    this.#opening = undefined;
  }

  /** @param {AbortSignal} [signal] */
  async pass(signal) {
    signal?.throwIfAborted();
    this.isReached = true;
    await Promise.race([this.#opening?.promise, new Promise((resolve) => signal?.addEventListener("abort", resolve))]);
    signal?.throwIfAborted();
  }
}

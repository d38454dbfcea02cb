// The stream that a durable model (durable-model.js) returns to the AI SDK from `doStream`. It is fed by hand, because
// its parts come from the provider or from a step record.

export class ModelReplyStream {
  #scope;
  /** @type {ReadableStreamDefaultController | undefined} */
  #controller;
  #isCancelled = false;

  /**
   * @param {import("../../steps/scope.js").Scope} scope the code that runs the SDK's loop
   * @param {(reason: unknown) => void} [onCancel] is called if the SDK cancels the stream
   */
  constructor(scope, onCancel) {
    this.#scope = scope;
    /** The end that the SDK reads. */
    this.readable = new ReadableStream({
      start: (controller) => {
        this.#controller = controller;
      },
      cancel: (reason) => {
        this.#isCancelled = true;
        onCancel?.(reason);
      },
    });
  }

  /**
   * Gives the SDK a part. A stream can call its readers synchronously, and the steps that they start must not count as
   * steps inside the model's step. So this enters the scope of the loop.
   * @param {any} part
   */
  enqueue(part) {
    if (!this.#isCancelled) this.#scope.enter(() => this.#controller?.enqueue(part));
  }

  close() {
    if (!this.#isCancelled) this.#controller?.close();
  }
}

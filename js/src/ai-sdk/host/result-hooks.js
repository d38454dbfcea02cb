// A callback of the AI SDK can mask the output of a tool. If a program has one, the step of a tool does
// not publish its result (steps/held-results.js). The result is then the part that the SDK's stream has for the call.
// This file knows when no hook can change that part any more:
//
//   onToolExecutionEnd   when the stream has it
//   onChunk              when its call for the part has ended. The stream has the part before
//   onStepEnd            when the SDK goes on after its `finish-step`

/** The options with such a hook, in all versions of the SDK. */
const stepHooks = ["onStepEnd", "onStepFinish"];
const toolHooks = ["onToolExecutionEnd", "experimental_onToolCallFinish"];
const hooks = [...stepHooks, ...toolHooks, "onChunk"];

/**
 * Returns the calls whose results a hook has got.
 * @param {any} event the argument of any of the hooks
 * @returns {Array<{ toolCallId: string }>}
 */
function callsWithResultIn({ chunk, toolCall, toolResults }) {
  if (chunk) return chunk.type === "tool-result" ? [chunk] : [];
  return toolCall ? [toolCall] : toolResults;
}

/** Delays the results of one loop until the program's hooks have seen them. */
export class ResultHooks {
  #publish;
  /** Whether the program has a hook. */
  exist = false;
  #hasStepHook = false;
  /**
   * What `onChunk` has returned for each part.
   * @type {WeakMap<object, unknown>}
   */
  #chunkCalls = new WeakMap();
  /** Whether the stream is between `start-step` and `finish-step`. Approved calls come before, and are in no step. */
  #isInStep = false;
  /**
   * The parts of the last step that wait for its hook.
   * @type {any[]}
   */
  #waiting = [];
  /**
   * The ids of the calls whose hook has thrown. The SDK ignores that, and goes on with an output that may lack its mask.
   * @type {Set<string>}
   */
  unmaskedIds = new Set();

  /** @param {(part: any, hookEnded?: unknown) => void} publish */
  constructor(publish) {
    this.#publish = publish;
  }

  /**
   * Notes the hooks in options of the SDK.
   * @param {any} options
   */
  find(options) {
    const has = (/** @type {string} */ name) => Boolean(options?.[name]);
    this.exist ||= hooks.some(has);
    this.#hasStepHook ||= stepHooks.some(has);
  }

  /**
   * Returns options of the SDK whose hooks for the end of a tool or a step report their exceptions to `unmaskedIds`.
   * @param {any} options
   */
  watched(options) {
    const watched = { ...options };
    for (const name of [...toolHooks, ...stepHooks]) if (options[name]) watched[name] = this.#watch(options[name]);
    return watched;
  }

  /**
   * Returns the `onChunk` for the SDK.
   * @param {(event: { chunk: object }) => unknown} onChunk
   */
  tracked(onChunk) {
    const watched = this.#watch(onChunk);
    return (/** @type {{ chunk: object }} */ event) => {
      const returned = watched(event);
      this.#chunkCalls.set(event.chunk, returned);
      return returned;
    };
  }

  /** @param {(event: any) => unknown} hook */
  #watch(hook) {
    return async (/** @type {any} */ event) => {
      try {
        await hook(event);
      } catch (error) {
        for (const { toolCallId } of callsWithResultIn(event)) this.unmaskedIds.add(toolCallId);
        throw error;
      }
    };
  }

  /**
   * Publishes the outcome of a held call, now or later.
   * @param {any} part
   */
  add(part) {
    if (this.#hasStepHook && this.#isInStep) this.#waiting.push(part);
    else this.#publish(part, this.#chunkCalls.get(part));
  }

  /**
   * Follows the stream. The SDK sends a part only after it has awaited the hooks of the one before.
   * @param {{ type: string }} part
   */
  see({ type }) {
    this.stepHookEnded();
    if (type === "start-step") this.#isInStep = true;
    if (type === "finish-step") this.#isInStep = false;
  }

  /** Publishes the parts of a finished step. Call it only when the SDK has gone on. */
  stepHookEnded() {
    if (!this.#isInStep) for (const part of this.#waiting.splice(0)) this.#publish(part);
  }
}

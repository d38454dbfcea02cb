// Translates the parts in the AI SDK's UI message stream into AG-UI events: texts, tool calls, and custom parts. This
// file has what concerns all three kinds together.
//
// A "step" is here the SDK's word for one model call. The SDK can discard the current step with a `reset-step` chunk.
// The log is append-only, so the step's parts are then withdrawn: each gets an event that removes it from transcripts.
import { metadataOf } from "../messages/event-metadata.js";
import { TextTranslator } from "./ui-texts-to-ag-ui.js";
import { ToolCallTranslator } from "./ui-tool-calls-to-ag-ui.js";

export class PartTranslator {
  #stepHasCustom = false;

  /** @param {string} runId */
  constructor(runId) {
    this.texts = new TextTranslator(runId);
    this.calls = new ToolCallTranslator();
  }

  /**
   * Returns the event for a part that AG-UI does not know. A data part replaces an earlier one with the same id.
   * @param {any} chunk
   */
  custom({ type: name, ...rest }) {
    this.#stepHasCustom = true;
    return name.startsWith("data-")
      ? { type: "CUSTOM", name, value: rest.data ?? null, ...metadataOf({ id: rest.id }) }
      : { type: "CUSTOM", name, value: rest };
  }

  startStep() {
    this.texts.startStep();
    this.calls.startStep();
    this.#stepHasCustom = false;
  }

  /** Withdraws the parts of the current step. */
  *resetStep() {
    const hadCustom = this.#stepHasCustom;
    this.#stepHasCustom = false;
    yield* this.texts.withdrawStep();
    yield* this.calls.withdrawStep();
    if (hadCustom) yield { type: "CUSTOM", name: "reset-step", value: null }; // CUSTOM events cannot be withdrawn
  }

  /** Ends what is still open, because a run cannot end before its messages and calls. */
  *endAll() {
    yield* this.texts.endAll();
    yield* this.calls.endAll();
  }
}

// A provider runs its own tools in the middle of a reply, for example to create a ticket. The events of these calls
// wait for the step record, so that a failure or a takeover leaves nothing of them. But a cancel keeps the text of the
// reply, and the model must not create a second ticket. This file collects the calls that a cancel keeps, too.
import { asSdkMetadata, sdkFieldsOf } from "../messages/event-metadata.js";

/** Collects the events of the provider's calls in one reply. */
export class FinishedProviderCalls {
  /**
   * The events of each call without a result, by its id.
   * @type {Map<string, any[]>}
   */
  #open = new Map();
  /** @type {any[][]} */
  #finished = [];
  /**
   * Whether the provider's package sends earlier calls as references to stored items, as for OpenAI's Responses API.
   * The provider rejects a reference to an item of an unfinished reply.
   */
  #usesReferences;

  /** @param {string} provider */
  constructor(provider) {
    this.#usesReferences = provider.endsWith(".responses");
  }

  /**
   * Looks at each part of the reply. Behind a gateway, only the item ids show the API.
   * @param {any} part
   */
  inspect({ providerMetadata }) {
    if (providerMetadata) this.#usesReferences ||= Object.values(providerMetadata).some((fields) => fields?.itemId);
  }

  /** @param {any[]} events of a call that the provider executes */
  addCall(events) {
    this.#open.set(events[0].toolCallId, events);
  }

  /** @param {any} event the result of a call of this reply, or of an earlier one */
  addResult(event) {
    this.#finished.push([...(this.#open.get(event.toolCallId) ?? []), event]);
    this.#open.delete(event.toolCallId);
  }

  /** Returns the events of each call that has its result. */
  events() {
    return this.#usesReferences ? this.#finished.map(asOrdinaryCall) : this.#finished;
  }
}

/**
 * Gives a call the form in which the durable fetch stores it. A prompt has that as an ordinary call with its result.
 * @param {any[]} events
 */
function asOrdinaryCall(events) {
  if (events[0].type !== "TOOL_CALL_START") return events; // the call is in a finished reply
  return events.map((event) => {
    if (!event.metadata) return event;
    const sdkFields = { ...sdkFieldsOf(event), providerExecuted: undefined, providerMetadata: undefined };
    return { ...event, metadata: { ...event.metadata, ...asSdkMetadata(sdkFields), providerTool: true } };
  });
}

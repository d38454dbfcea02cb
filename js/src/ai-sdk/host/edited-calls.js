// An approver can change the arguments of a tool call, with `editedArgs` in the decision. This file validates the edit
// and puts the edited call into the SDK's messages, so that the SDK's approval policy and the model see it.
import { callIn } from "../../cluster/interrupt-call-lookup.js";
import { isEdit } from "../../conversation/verdicts.js";
import { callEvents } from "../../events.js";
import { isObject } from "../../json.js";
import { untrustedEditObstacle } from "../../steps/approved-call-checks.js";
import { callIdIn, inputsOf, isApprovedIn, isExecutedElsewhere, withInput } from "./approved-calls-in-prompt.js";
import { sdkFieldsOf, asSdkMetadata } from "../messages/event-metadata.js";
import { jsonOf } from "./durable-tools.js";
/** @import { ApprovedCall, ApprovedCalls } from "../../steps/approved-call-checks.js" */
/** @import { History } from "../../types.js" */

/** Applies the edits of the calls that a run has approved. */
export class EditedCalls {
  #approved;
  #readHistory;
  #allowsUntrusted;
  /**
   * The events that give a call its edited input, by the SDK's id of the call.
   * @type {Map<string, object[]>}
   */
  events = new Map();

  /**
   * @param {ApprovedCalls} approved
   * @param {() => Promise<History>} readHistory
   * @param {boolean | undefined} allowsUntrusted the option `allowUntrustedEdits`
   */
  constructor(approved, readHistory, allowsUntrusted) {
    this.#approved = approved;
    this.#readHistory = readHistory;
    this.#allowsUntrusted = allowsUntrusted;
  }

  /**
   * Returns options of `streamText` whose messages have the edited calls.
   * It fails the run if it cannot apply an edit.
   * @param {any} options
   * @param {ApprovedCall[]} calls all calls that the run has approved
   * @param {ApprovedCall[]} due the part of `calls` that the run has not executed yet
   */
  async apply(options, calls, due) {
    const name = options.messages === undefined ? "prompt" : "messages";
    let messages = options[name];
    if (!Array.isArray(messages)) return options;
    for (const call of calls.filter((one) => isEdited(one) && isApprovedIn(messages, one))) {
      const { input, obstacle } = await this.#inputOf(call, options, messages);
      if (obstacle === undefined) {
        const id = callIdIn(messages, call);
        messages = withInput(messages, call, input, call.editedArgs);
        this.events.set(id, editEvents(call, id, input, await this.#readHistory()));
      } else if (due.includes(call)) {
        // An obstacle matters only for a call that has still to run.
        throw this.#approved.rejectEditedArgs(call.interrupt.id, obstacle);
      }
    }
    return { ...options, [name]: messages };
  }

  /**
   * Returns the input that the tool gets for an edit. If the edit cannot be applied, `obstacle` is the end of the error
   * message.
   * @param {ApprovedCall} call
   * @param {any} options
   * @param {any[]} messages
   * @returns {Promise<{ input?: unknown, obstacle?: string }>}
   */
  async #inputOf(call, options, messages) {
    const tool = options.tools?.[call.name];
    const asItIs = "Approve the call as it is, or deny it.";
    if (!tool || isExecutedElsewhere(tool, messages, call)) {
      return { obstacle: `but invoke does not execute ${call.name}. ${asItIs}` };
    }
    if (options.experimental_toolApprovalSecret) {
      return { obstacle: `but experimental_toolApprovalSecret has signed the call. ${asItIs}` };
    }
    if (!this.#allowsUntrusted && !(await this.#approved.hasTrustedEdits())) {
      return { obstacle: untrustedEditObstacle };
    }
    try {
      const valid = await validated(tool.inputSchema, structuredClone(call.editedArgs));
      const refine = options.experimental_refineToolInput?.[call.name];
      return { input: refine ? await refine(valid) : valid };
    } catch {
      return { obstacle: `which do not fit the schema of ${call.name}. Correct them, and approve again.` };
    }
  }
}

/**
 * Reports whether an approver has changed a call. A form may have shown its input before or after the tool's schema.
 * @param {ApprovedCall} call
 */
const isEdited = (call) => isEdit(call.editedArgs, Object.values(inputsOf(call)));

/**
 * Returns the output of a schema, or throws. The SDK checks an approved input too, but it does not parse it.
 * @param {any} schema a Standard Schema such as Zod's, a schema of the SDK, or a function that returns one
 * @param {unknown} value
 * @returns {Promise<unknown>}
 */
async function validated(schema, value) {
  if (schema?.["~standard"]) {
    const result = await schema["~standard"].validate(value);
    if (result.issues) throw new TypeError("invalid input", { cause: result.issues });
    return result.value;
  }
  if (typeof schema === "function") return validated(schema(), value);
  const result = schema?.validate ? await schema.validate(value) : { success: isObject(value), value };
  if (!result.success) throw new TypeError("invalid input", { cause: result.error });
  return result.value;
}

/**
 * Returns the events that start a call again with another input.
 * @param {ApprovedCall} call
 * @param {string} toolCallId
 * @param {unknown} input
 * @param {History} history
 */
function editEvents({ id, name, editedArgs }, toolCallId, input, { messages }) {
  const logged = callIn(messages, id);
  const caller = messages.find(({ toolCalls }) => toolCalls?.includes(logged));
  const metadata = { ...logged?.metadata, ...asSdkMetadata({ ...sdkFieldsOf(logged), edited: true }) };
  const args = jsonOf(input) ?? editedArgs;
  return callEvents({ parentMessageId: caller?.id, toolCallId, toolCallName: name, args, metadata });
}

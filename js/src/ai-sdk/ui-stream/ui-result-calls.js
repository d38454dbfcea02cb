// Makes the usage records for a result of `streamText`. Its parts have the counts of each model call, which the SDK
// calls a step. But only `result.steps` names the provider, at the end. So the calls stay pending until then,
// and for ever after an error or an abort.
import { takeOperation } from "../../usage/ai-sdk-operations.js";
import { AiSdkReport, statusOf } from "../../usage/ai-sdk-report.js";
import { CallMeter } from "../../usage/call-meter.js";
import { randomCallId, usageRecordsSymbol } from "../../usage/source-usage.js";

/** @typedef {{ report: AiSdkReport, meter: CallMeter }} Call */

export class ResultCalls {
  /** @type {Call | undefined} */
  #current;
  /**
   * The calls whose `finish-step` has come.
   * @type {Call[]}
   */
  #finished = [];
  /** @type {object[]} */
  #records = [];
  #takeRecords = () => this.#records.splice(0);
  /** Whether the stream has shown a call. The first one begins with the stream. */
  #hasStarted = false;

  constructor() {
    this.#begin();
  }

  /** @param {any} part of the result's full stream */
  add(part) {
    const { type } = part;
    if (type === "start-step" && this.#hasStarted) this.#begin();
    this.#hasStarted ||= type === "start-step";
    // The program's own tools are not billed.
    if (type !== "tool-result" || part.providerExecuted) this.#current?.meter.add(part);
    if (type === "error" && this.#current && this.#hasStarted) this.#current.meter.cut();
    else if (type === "error") (this.#current ?? this.#begin()).meter.reject(statusOf(part.error));
    // The SDK shows a call only from its first part on, so one may have been sent.
    if (type === "abort") (this.#current ?? this.#begin()).meter.cut();
    if (type === "reset-step" && this.#current) this.#begin();
    if (type === "finish-step" && this.#current) {
      if (hasBrokenOff(part)) this.#current.meter.cut();
      this.#finished.push(this.#current);
      this.#current = undefined;
    }
  }

  /**
   * Ends the calls, and returns their entries.
   * @param {any[]} steps of the result
   */
  finish(steps) {
    this.#current?.meter.cut();
    const { hiddenCalls = [], tiers = [] } = takeOperation(steps[0]?.callId) ?? {};
    const shown = this.#finished.flatMap(({ report, meter }, index) => {
      report.setModel(steps[index]?.model);
      if (tiers[index]) meter.add({ request: { body: { service_tier: tiers[index] } } });
      meter.finish();
      return report.entries();
    });
    for (const state of hiddenCalls) this.#records.push({ modelCall: randomCallId(), ...state });
    return [...shown, ...hiddenCalls.flatMap(({ usage, pending }) => usage ?? pending ?? [])];
  }

  /**
   * Yields the events with a link to the records, for the host that stores them.
   * @param {Iterable<object>} events
   */
  *linked(events) {
    for (const event of events) yield { ...event, [usageRecordsSymbol]: this.#takeRecords };
  }

  #begin() {
    this.#current?.meter.cut();
    const modelCall = randomCallId();
    const report = new AiSdkReport();
    const meter = new CallMeter(report, (state) => this.#records.push({ modelCall, ...state }));
    return (this.#current = { report, meter });
  }
}

/** @param {any} part a `finish-step` */
const hasBrokenOff = ({ finishReason, rawFinishReason }) =>
  ["other", "interrupted", "error"].includes(finishReason) && !rawFinishReason;

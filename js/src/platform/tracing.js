// Connects the package with OpenTelemetry, if the program has registered a context manager. The cluster exports a span
// for each run and step. This module makes them the parents of the program's own spans.

// All copies of @opentelemetry/api 1.x find each other by these two symbols, so the package needs no import.
const apiKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");

/** @typedef {{ traceId: string, spanId: string, traceFlags: number }} SpanContext */

const contextManager = () => /** @type {any} */ (globalThis)[apiKey]?.context;

/** A valid W3C `traceparent`. The groups are the trace id and the flags, whose lowest bit means "sampled". */
const traceparentPattern = /^00-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-([0-9a-f]{2})$/;

/**
 * Returns the header with the program's active span, unless the program has set that header itself.
 * @param {Record<string, string> | undefined} given
 */
export function traceHeader(given) {
  /** @type {SpanContext | undefined} */
  const span = contextManager()?.active().getValue(spanKey)?.spanContext();
  if (!span || Object.keys(given ?? {}).some((name) => name.toLowerCase() === "traceparent")) return undefined;
  const traceparent = `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`;
  return traceparentPattern.test(traceparent) ? { traceparent } : undefined;
}

/** Computes the ids of the spans that the cluster will export for a run, and runs the program's code inside them. */
export class Spans {
  #run;
  /**
   * It is not set if the cluster exports no runs.
   * @type {Omit<SpanContext, "spanId"> | undefined}
   */
  #trace;
  /**
   * The number of this host's attempts, by step.
   * @type {Map<string, number>}
   */
  #attemptCounts = new Map();

  /** @param {{ runId: string, epoch: number }} run */
  constructor(run) {
    this.#run = run;
  }

  /**
   * Returns an agent that works in the span of its run.
   * @param {(run: any) => any} agent
   * @returns {(run: any) => any}
   */
  around(agent) {
    if (!contextManager()) return agent;
    return (run) => {
      const [, traceId, flags] = traceparentPattern.exec(run.metadata?.["runlog.traceparent"]) ?? [];
      if (!traceId) return agent(run);
      this.#trace = { traceId, traceFlags: parseInt(flags, 16) & 1 };
      const result = this.#inside(this.#run.runId, () => agent(run));
      if (result?.[Symbol.toStringTag] === "AsyncGenerator") {
        // The code of a generator runs in the context of the caller of `next`.
        const next = result.next.bind(result);
        result.next = () => this.#inside(this.#run.runId, next);
      }
      return result;
    };
  }

  /**
   * Calls a function in the span of a step's next attempt.
   * @template T
   * @param {string} step
   * @param {() => T} work
   * @returns {T}
   */
  inAttempt(step, work) {
    if (!this.#trace) return work();
    const number = (this.#attemptCounts.get(step) ?? 0) + 1;
    this.#attemptCounts.set(step, number);
    // The cluster builds the same name, and so gets the same id for the span.
    const spanName = [number, this.#run.epoch, step, this.#run.runId].join("\0");
    return this.#inside(spanName, work);
  }

  /**
   * @param {string} name from which the id of the span follows
   * @param {() => any} work
   */
  #inside(name, work) {
    const manager = contextManager();
    const span = new ExportedSpan({ ...this.#trace, spanId: spanId(name), isRemote: true });
    return manager ? manager.with(manager.active().setValue(spanKey, span), work) : work();
  }
}

/**
 * Returns the id of a span: the 64-bit FNV-1a hash of its name, as in the Go package internal/traceparent.
 * @param {string} name
 */
function spanId(name) {
  let hash = 0xcbf29ce484222325n;
  for (const byte of new TextEncoder().encode(name)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash.toString(16).padStart(16, "0");
}

/** A span of OpenTelemetry that records nothing, because the cluster computes it. */
class ExportedSpan {
  #context;

  /** @param {object} context */
  constructor(context) {
    this.#context = context;
  }

  spanContext() {
    return this.#context;
  }
  isRecording() {
    return false;
  }
  setAttribute() {
    return this;
  }
  setAttributes() {
    return this;
  }
  addEvent() {
    return this;
  }
  addLink() {
    return this;
  }
  addLinks() {
    return this;
  }
  setStatus() {
    return this;
  }
  updateName() {
    return this;
  }
  recordException() {}
  end() {}
}

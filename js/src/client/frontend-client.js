// The client for frontends, which the client for hosts (index.js) extends. Most methods have the same three parts:
//
//   checkName("the run", runId ?? null)     Check the arguments. undefined would pass, so `?? null` requires a name.
//   this._tenant.inCluster(runId)           Add the tenant's prefix to an id, and send the request.
//   this._tenant.received(response)         Remove the prefix from the ids of the response (`inProgram`: from one id).
import { checkFixed } from "../cluster/credential-checks.js";
import { changes, sync } from "../cluster/change-feed.js";
import { connectBranch, connectThread } from "../cluster/thread-connect.js";
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { filterQuery } from "../cluster/run-filter.js";
import { withPendingCalls } from "../cluster/pending-call-reads.js";
import { readBranch, readThread } from "../cluster/thread-and-branch-reads.js";
import { list } from "../cluster/paginated-lists.js";
import { Nodes } from "../cluster/nodes.js";
import { readRun, runPath, threadPath } from "../cluster/api-paths.js";
import { tail } from "../cluster/tail.js";
import { Tenant } from "../cluster/tenant.js";
import { fallback } from "../errors.js";
import {
  checkName,
  flagOf,
  limitOf,
  priorityOf,
  retentionOf,
  timeoutOf,
  optionError,
} from "../options/value-checks.js";
import { checkOptions, checkSelection, rejectMistakes, withoutUnknown } from "../options/option-checks.js";
import { checkJsonLoss } from "../value-codec.js";
import { agentOf } from "./typed-agent.js";
import { ask } from "./ask.js";
import { resultOf } from "./run-result.js";
import { submit } from "./submit.js";
/** @import { AskOptions, Client, Hit, AgentOrName, Options, ScheduleOptions } from "../types.js" */

/** Creates, reads and stops runs, but hosts none. index.d.ts describes its methods. */
export class PageClient {
  #keepWaiting;
  /**
   * This object, as the other modules see it.
   * @type {Client}
   */
  #client = /** @type {any} */ (this);

  /**
   * @param {string | readonly string[] | PageClient} urls or the client whose connections it uses
   * @param {Options} [options]
   */
  constructor(urls, options) {
    const { takeoverMs = 60_000, keepWaiting, tenant, ...connection } = checkOptions("runlog", options);
    const parent = urls instanceof PageClient ? urls.#client : undefined;
    this.#keepWaiting = flagOf("keepWaiting", keepWaiting);
    /** The other modules of this package use the properties that begin with `_`. */
    this._nodes = parent?._nodes ?? new Nodes(/** @type {string} */ (urls), connection);
    this._tenant = new Tenant(this._nodes, tenant);
    this._takeoverMs = takeoverMs;
  }

  /**
   * @param {object} input
   * @param {AskOptions<AgentOrName>} [rawOptions]
   */
  async ask(input, rawOptions = {}) {
    if (typeof rawOptions === "string")
      throw optionError("the second argument of ask", "an object with options such as agent", rawOptions);
    const { takeoverMs = this._takeoverMs, ...options } = withoutUnknown("ask", checkOptions("ask", rawOptions));
    return ask(this.#client, input, { ...options, takeoverMs, keepWaiting: options.keepWaiting ?? this.#keepWaiting });
  }

  /** @type {Client["retry"]} */
  async retry(failedRunId, options) {
    if (typeof options === "boolean")
      throw optionError("the second argument of retry", "an object such as { force: true }", options);
    const { force: rawForce, from, retryKept: rawRetryKept, signal } = checkOptions("retry", options);
    checkName("the run of retry", failedRunId ?? null);
    checkName("from", from);
    const force = flagOf("force", rawForce);
    const retryKept = flagOf("retryKept", rawRetryKept) || undefined;
    const path = runPath(this._tenant.inCluster(failedRunId), "/retry");
    const request = { method: "POST", json: { force, from, retryKept }, signal };
    const { runId, threadId, passedRunIds, keptFailures } = await this._nodes.json(path, request);
    const passed = passedRunIds && {
      passedRunIds: passedRunIds.map((/** @type {string} */ id) => this._tenant.inProgram(id)),
    };
    return this._tenant.received({ runId, threadId, ...passed, ...(keptFailures && { keptFailures }) });
  }

  /**
   * @param {string} id
   * @param {object} input
   * @param {ScheduleOptions<AgentOrName>} options
   */
  async schedule(id, input, options) {
    const path = this.#schedulePath(id);
    if (typeof options !== "object" || options === null)
      throw optionError("the third argument of schedule", 'an object such as { cron: "@daily" }', options);
    rejectMistakes("schedule", options); // throws only for an unknown option that was surely meant as another one
    checkJsonLoss("the input of schedule", input);
    const { signal, ...fields } = options; // the cluster rejects the fields that it does not know
    checkName("cron", fields.cron ?? null);
    const json = {
      ...fields,
      input,
      agent: agentOf(fields.agent),
      limit: limitOf(fields.limit ?? undefined),
      priority: priorityOf(fields.priority),
      timeoutMs: timeoutOf("timeoutMs", fields.timeoutMs),
      retainMs: retentionOf(fields.retainMs),
    };
    return this._tenant.received(await this._nodes.json(path, { method: "PUT", json, signal }));
  }

  /** @type {Client["schedules"]} */
  async *schedules(options = {}) {
    yield* list(this.#client, "schedules", checkSelection("schedules", options));
  }

  /** @type {Client["unschedule"]} */
  async unschedule(id, options) {
    const { signal } = checkSelection("unschedule", options);
    const path = this.#schedulePath(id);
    await this._nodes.json(path, { method: "DELETE", signal });
  }

  /** @param {string} id */
  #schedulePath(id) {
    checkName("the id of a schedule", id ?? null);
    return `/v1/schedules/${encodeURIComponent(this._tenant.inCluster(id))}`;
  }

  /** @type {Client["tail"]} */
  async *tail(runId, options = {}) {
    const events = tail(this._nodes, this._tenant.inCluster(runId), checkOptions("tail", options));
    for await (const { offset, event } of events) {
      yield { offset, event: this._tenant.receivedEvent(event) };
    }
  }

  /**
   * @param {string} runId
   * @param {{ agent?: AgentOrName, signal?: AbortSignal }} [options]
   */
  async result(runId, options) {
    const { agent, signal } = checkOptions("result", options);
    return resultOf(this.#client, runId, agentOf(agent), signal);
  }

  /** @type {Client["follow"]} */
  async *follow(threadId, options = {}) {
    const events = conversationCacheOf(this._nodes).follow(
      this._tenant.inCluster(threadId),
      checkOptions("follow", options),
    );
    for await (const { cursor, event } of events) {
      yield { cursor, event: this._tenant.receivedEvent(event) };
    }
  }

  /** @type {Client["connect"]} */
  async connect(input, options) {
    const { scope, signal } = checkOptions("connect", options);
    if (scope && scope !== "thread" && scope !== "branch") throw optionError("scope", '"thread" or "branch"', scope);
    const connect = scope === "branch" ? connectBranch : connectThread;
    return connect(this._nodes, { ...input, threadId: this._tenant.inCluster(input.threadId) }, signal ?? undefined);
  }

  /** @type {Client["submit"]} */
  async submit(input, options) {
    checkName("the threadId of submit", checkOptions("submit", options).threadId ?? null);
    if (!Array.isArray(input?.messages)) throw optionError("messages", "the list of the frontend", input?.messages);
    return submit(this.#client, input, options);
  }

  /** @type {Client["run"]} */
  async run(runId, options) {
    const { signal } = checkOptions("run", options);
    const id = this._tenant.inCluster(runId);
    const run = await readRun(this._nodes, id, { signal }).catch(fallback(null, "run_not_found"));
    return this._tenant.received(run);
  }

  /** @type {Client["transcript"]} */
  async transcript(runId, options) {
    const { scope, signal } = checkOptions("transcript", options);
    checkName("the run of transcript", runId ?? null);
    const query = new URLSearchParams({ scope: scope ?? "run", consistency: "linearizable" });
    const path = runPath(this._tenant.inCluster(runId), `/transcript?${query}`);
    return this._tenant.received(await this._nodes.json(path, { signal }));
  }

  /** @type {Client["thread"]} */
  async thread(threadId, options) {
    const { signal } = checkOptions("thread", options);
    const id = this._tenant.inCluster(threadId);
    const path = threadPath(id, "?consistency=linearizable");
    return this._tenant.received(await conversationCacheOf(this._nodes).of(id).read(path, { signal }, "thread"));
  }

  /** @type {Client["history"]} */
  async history(threadId, options) {
    const { signal, turns, before } = checkOptions("history", options);
    const page =
      turns === undefined && before === undefined ? undefined : { turns: /** @type {number} */ (turns), before };
    const thread = await readThread(this._nodes, this._tenant.inCluster(threadId), { signal });
    const branch = await readBranch(this._nodes, thread, { signal, page });
    const { messages, interrupts, nextCursor, pendingToolCallIds } = await withPendingCalls(this._nodes, branch, {
      signal,
    });
    return this._tenant.received({
      messages,
      interrupts,
      ...(nextCursor && { nextCursor }),
      ...(pendingToolCallIds && { pendingToolCallIds }),
    });
  }

  /** @type {Client["search"]} */
  async search(words, options) {
    const { limit, cursor, ...filter } = checkSelection("search", options);
    const query = filterQuery(this.#client, filter, { q: words, limit, cursor });
    const page = await this._nodes.json(`/v1/search?${query}`, { signal: filter.signal });
    return { ...page, hits: page.hits.map((/** @type {Hit} */ hit) => this._tenant.received(hit)) };
  }

  /** @type {Client["stats"]} */
  async stats(options = {}) {
    const { interval, timeZone, by, inheritMetadata: inherits, ...filter } = checkSelection("stats", options);
    const inheritMetadata = flagOf("inheritMetadata", inherits ?? true) ? undefined : "false";
    const query = filterQuery(this.#client, filter, { interval, timeZone, by, inheritMetadata });
    return this._tenant.received(await this._nodes.json(`/v1/stats?${query}`, { signal: filter.signal }));
  }

  /** @type {Client["threads"]} */
  async *threads(options) {
    const { children, ...filter } = checkSelection("threads", options);
    const includesChildren = flagOf("children", children ?? true);
    yield* list(this.#client, "threads", filter, includesChildren ? {} : { children: "none" });
  }

  /** @type {Client["runs"]} */
  async *runs(options) {
    yield* list(this.#client, "runs", checkSelection("runs", options));
  }

  /** @type {Client["interrupts"]} */
  async *interrupts(options = {}) {
    checkSelection("interrupts", options);
    yield* list(this.#client, "interrupts", options, flagOf("outcomes", options.outcomes) ? { outcomes: "true" } : {});
  }

  /** @param {import("../../index.js").ChangesOptions & { edits?: boolean }} [options] */
  async *changes(options) {
    yield* changes(this.#client, checkSelection("changes", options));
  }

  /** @type {Client["sync"]} */
  async *sync(options) {
    yield* sync(this.#client, checkSelection("sync", options));
  }

  /** @type {Client["patchRun"]} */
  async patchRun(runId, patch) {
    const { metadata, retainMs, signal } = checkOptions("patchRun", patch);
    checkName("the run of patchRun", runId ?? null);
    const json = { metadata: metadata ?? undefined, retainMs: retentionOf(retainMs) };
    const path = runPath(this._tenant.inCluster(runId));
    return this._tenant.received(await this._nodes.json(path, { method: "PATCH", json, signal }));
  }

  /** @type {Client["patchThread"]} */
  async patchThread(threadId, patch) {
    const { metadata, signal } = checkOptions("patchThread", patch);
    checkName("the thread of patchThread", threadId ?? null);
    if (typeof metadata !== "object") throw optionError("metadata", "an object", metadata);
    const path = threadPath(this._tenant.inCluster(threadId));
    return this._tenant.received(await this._nodes.json(path, { method: "PATCH", json: { metadata }, signal }));
  }

  /** @type {Client["deleteThread"]} */
  async deleteThread(threadId, options) {
    const { cancel, children, signal } = checkSelection("deleteThread", options);
    checkName("the thread of deleteThread", threadId ?? null);
    const query = Object.entries({ cancel, children })
      .filter(([name, value]) => flagOf(name, value) || value === false)
      .map(([name, value]) => `${name}=${value}`)
      .join("&");
    const path = threadPath(this._tenant.inCluster(threadId), query && `?${query}`);
    await this._nodes.json(path, { method: "DELETE", signal });
  }

  /** @type {Client["cancel"]} */
  async cancel(runId, options) {
    const { reason, withinMs, signal } = checkOptions("cancel", options);
    await this._nodes
      .json(runPath(this._tenant.inCluster(runId), "/cancel"), { method: "POST", json: { reason, withinMs }, signal })
      .catch(fallback(null, "run_ended")); // a run that has ended needs no cancel
  }

  /** @type {Client["ticket"]} */
  async ticket(grants, options) {
    const { expiresInMs, sub, signal } = checkSelection("ticket", options);
    // `runs` has the values that the ticket fixes for new runs. `checkFixed` throws for undefined, which JSON drops.
    for (const grant of grants) checkFixed("runs", checkSelection("a grant", grant).runs ?? {});
    const { ticket } = await this._nodes.json("/v1/tickets", {
      method: "POST",
      json: { grants: grants.map((grant) => this._tenant.grant(grant)), expiresInMs, sub },
      signal,
    });
    return ticket;
  }
}

// The features of the three packages. Each row has a function or a value of JavaScript, and where Python and Go have
// it.
//
// An option needs no entry if all packages give it the same name, apart from case, "_" and "Ms". The first name for Go
// is the feature itself, and the others are the types with its options. `signal` is a task's cancel in Python, and a
// context in Go.
import { optionNames } from "../../js/src/options/option-names.js";

/**
 * @typedef {string | { uses: string, how: string }} Place a name, or the usual way of that language with the names that
 *   it uses
 * @typedef {[javaScript: string, python: Place, go: Place, options?: Record<string, { python?: Place, go?: Place }>]}
 *   Feature
 */

/** @type {(uses: string, how: string) => Place} */
const instead = (uses, how) => ({ uses, how });

const emits = instead(
  "Step.emit Client.append",
  "an agent returns no events, so none must be aligned after a takeover. A step emits them",
);
const connects =
  "it gives an AG-UI client in a browser its Response. Other programs read the thread, and follow it from its cursor";
const submits = "it takes the list of an AG-UI client in a browser. Other programs name the run that an edit follows";
const asksInSteps = instead(
  "steps.Do steps.Step.Text steps.Step.ToolCall steps.Step.Usage",
  "the program calls the model in a step of its own",
);
const step = {
  repeat: { go: "steps.NoRepeat" },
  retry: { go: "steps.WithRetry" },
  timeoutMs: { go: "steps.WithTimeout" },
};

/** @type {Feature[]} */
export const features = [
  [
    "runlog",
    "Client.__init__",
    "client.New client.Config steps.Host steps.Config",
    {
      keepWaiting: { go: "client.NewRun.KeepWaiting" },
      tenant: {
        go: instead(
          "steps.Host.Prefix event.RunFilter.Prefix",
          "no library chooses its ids, so the program begins them with the tenant",
        ),
      },
      fetch: {
        python: instead(
          "Client.__init__.headers Client.__init__.access",
          "HTTPS_PROXY, NO_PROXY and SSL_CERT_FILE set its connections up",
        ),
        go: "HTTPClient",
      },
      headers: { go: "HTTPClient" },
      globalHooks: { go: instead("", "the package installs no hooks") },
      onRetry: {
        python: instead(
          "",
          "a handler of the logger `runlog` gets a request that has failed at all nodes and is repeated",
        ),
        go: "Logger",
      },
    },
  ],
  ["defineAgent", "TypedAgent", "steps.TypedAgent"],
  [
    "log.record",
    "Client.record",
    "steps.Run client.NewRun client.Takeover steps.Config",
    {
      onTakeover: { python: emits, go: "client.Handle.Replay" },
      leaseMs: { python: "Client.__init__.lease" },
      takeoverMs: { python: "Client.__init__.takeover" },
    },
  ],
  ["log.ask", "Client.ask", "client.Client.CreateRun client.NewRun", { key: { go: "IdempotencyKey" } }],
  [
    "log.retry",
    "Client.retry",
    "client.Client.Retry",
    {
      force: { go: "client.Client.ForceRetry" },
      from: { python: "from_step", go: "client.Client.RetryFrom" },
      retryKept: { go: "client.Client.RetryKept" },
    },
  ],
  [
    "log.serve",
    "Client.serve",
    "steps.Host.Serve steps.Host steps.Config",
    { onTakeover: { python: emits, go: "client.Handle.Replay" } },
  ],
  [
    "log.handler",
    "Client.handler",
    instead(
      "steps.Host.Serve steps.Host.Idle steps.Config.Drain",
      "a timer closes `Drain`, and `Serve` returns when the process may be frozen",
    ),
    {
      onTakeover: { python: emits },
    },
  ],
  ["log.holder", "Client.__init__.holder", "steps.Host.Holder"],
  ["log.check", "Client.check", "steps.Check steps.CheckOptions"],
  ["log.result", "Client.result", "client.Client.Result", { agent: { go: "steps.TypedAgent.Result" } }],
  ["log.tail", "Client.tail", "client.Client.Tail", { after: { go: "from" }, live: { go: "client.Client.Events" } }],
  ["log.follow", "Client.follow", "client.Client.ThreadTail"],
  ["log.submit", instead("Client.ask", submits), instead("client.Client.CreateRun", submits)],
  [
    "log.connect",
    instead("Client.thread Client.follow", connects),
    instead("client.Client.Thread client.Client.ThreadTail", connects),
  ],
  ["log.run", "Client.run", "client.Client.Run"],
  ["log.thread", "Client.thread", "client.Client.Thread"],
  ["log.history", "Client.history", "client.Client.Branch client.PageQuery"],
  ["log.search", "Client.search", "client.Client.Search event.SearchQuery event.RunFilter"],
  [
    "log.stats",
    "Client.stats",
    "client.Client.StatsBy event.StatsQuery event.RunFilter",
    { inheritMetadata: { go: "OwnValues" } },
  ],
  [
    "log.threads",
    "Client.threads",
    "client.Client.ListThreads client.ThreadListQuery",
    { children: { go: "NoChildren" } },
  ],
  ["log.runs", "Client.runs", "client.Client.Runs event.RunQuery"],
  ["log.interrupts", "Client.interrupts", "client.Client.Interrupts event.InterruptQuery"],
  ["log.changes", "Client.changes", "client.Client.Changes client.ChangesFrom", { from: { python: "after" } }],
  ["log.sync", "Client.sync", "client.Client.Sync client.SyncQuery", { from: { python: "offset" } }],
  ["log.transcript", "Client.transcript", "client.Client.Transcript", { scope: { go: "client.Client.Branch" } }],
  ["log.patchRun", "Client.patch_run", "client.Client.PatchRun", { retainMs: { go: "client.Client.Retain" } }],
  ["log.schedule", "Client.schedule", "client.Client.PutSchedule event.SchedulePlan"],
  ["log.schedules", "Client.schedules", "client.Client.Schedules"],
  ["log.unschedule", "Client.unschedule", "client.Client.DeleteSchedule"],
  ["log.patchThread", "Client.patch_thread", "client.Client.PatchThread"],
  ["log.deleteThread", "Client.delete_thread", "client.Client.DeleteThreadWith client.DeleteThreadOptions"],
  ["log.cancel", "Client.cancel", "client.Client.Cancel"],
  [
    "log.ticket",
    "Client.ticket",
    "client.Client.CreateTicket client.NewTicket",
    { expiresInMs: { go: "Life" }, sub: { go: "Subject" } },
  ],
  ["log.drain", "Client.drain", "steps.Config.Drain", { withinMs: { go: "steps.Config.DrainWithin" } }],
  ["log.close", "Client.__aexit__", "client.Client.ReleaseAll"],

  ["run.step", "Run.step", "steps.Do", step],
  ["run.tool", "Run.tool", "steps.Tool", step],
  ["run.changed", "Run.changed", "steps.Changed"],
  ["run.sleep", "Run.sleep", "steps.Sleep"],
  ["run.inbox", "Run.inbox", "steps.Inbox", { waitMs: { go: "d" } }],
  ["run.call", "Run.call", "steps.Call steps.Child"],
  ["run.defer", "Run.defer", "steps.Defer steps.Child"],
  ["run.usage", "Run.usage", "steps.UsageSoFar"],
  ["run.interrupt", "Run.interrupt", "steps.Interrupt steps.Question", { needs: { go: "NeedsWrite" } }],
  ["run.history", "Run.history", "steps.History"],
  [
    "run.recall",
    "Run.recall",
    instead("steps.Conversation.Messages", "no framework with a history of its own runs on this package"),
  ],
  ["run.runId", "Run.run_id", "event.Run.RunID"],
  ["run.threadId", "Run.thread_id", "event.Run.ThreadID"],
  ["run.agent", "Run.agent", "event.Run.Agent"],
  ["run.metadata", "Run.metadata", "event.Run.Metadata"],
  ["run.input", "Run.input", "steps.Conversation.Input"],
  ["run.firstInput", "Run.first_input", "steps.FirstInput"],
  ["run.messages", "Run.messages", "steps.Conversation.Messages"],
  ["run.epoch", "Run.epoch", "event.Run.Epoch"],
  ["run.takenOver", "Run.taken_over", "client.ClaimedRun.Takeovers"],
  ["run.isReplaying", "Run.is_replaying", instead("steps.Do", "a line that must not repeat is logged inside a step")],
  ["currentRun", "current_run", instead("event.Run.RunID", "the agent gives its functions a logger with the id")],
  ["run.tail", emits, "event.Run.Tail"],
  ["run.retryOf", "Run.retry_of", "event.Run.RetryOf"],
  ["run.createdBy", "Run.created_by", "steps.CreatedBy"],
  ["run.scheduledAt", "Run.scheduled_at", "event.Job.ScheduledAt"],
  ["run.callerRunId", "Run.caller_run_id", "event.Run.CallerRunID"],
  ["run.callerStatus", "Run.caller_status", "event.Run.CallerStatus"],

  ["step.key", "Step.key", "steps.Step.Key"],
  ["step.attempt", "Step.attempt", "steps.Step.Attempt"],
  ["step.text", "Step.text", "steps.Step.Text"],
  ["step.reasoning", "Step.reasoning", "steps.Step.Reasoning"],
  ["step.toolCall", "Step.tool_call", "steps.Step.ToolCall"],
  ["step.progress", "Step.progress", "steps.Step.Progress"],
  ["step.emit", "Step.emit", "steps.Step.Emit"],
  [
    "step.usage",
    "Step.usage",
    "steps.Step.Usage steps.Usage",
    Object.fromEntries(optionNames.usage.map((name) => [name, { python: "tokens" }])),
  ],

  ["fetchFor", "transport_for", asksInSteps, { fetch: { python: "transport" } }],
  ["durableTool", "durable_tool", "steps.Tool"],
  ["bindToRun", "bind_to_run", instead("", "a job gets its context as an argument")],
  ["leaveCallsOpen", "leave_calls_open", instead("", "no library runs the loop, so no call is skipped unnoticed")],
  [
    "historyFor",
    "history_for",
    instead("steps.Conversation.Messages", "the program converts the messages for its SDK"),
  ],
];

/** The methods that only Python has, and what JavaScript uses for the same work. */
export const onlyPython = {
  "Client.append": "log.record",
  "Client.drain_on": "process.on with log.drain",
  "Run.race": "Promise.race",
  "Run.approvals": "the adapters of the package, which check approvals themselves",
  "Run.emit": "step.emit",
  "Run.state": "the adapters of the package, which read the shared state themselves",
  "Step.hold_result": "the adapters of the package, which hold a result back themselves",
  "Step.leave_open": "leaveCallsOpen",
  "Step.model_call": "step.usage",
  "Client.state": "the STATE_SNAPSHOT of log.connect",
};

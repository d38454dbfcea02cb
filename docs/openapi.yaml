openapi: 3.0.3
info:
  title: runlog
  version: "1"
  description: >-
    A Raft-replicated, append-only log of AG-UI runs. Any node accepts any request. Event JSON is
    stored and returned byte for byte. A request with an unknown query parameter or top-level field gets 400, and has no effect.
    Failures are application/problem+json (RFC 9457), with a type that begins with urn:runlog:problem:. Any
    other failure is not from runlog, and does not say whether the request was carried out. Some proxies decode the %2F
    of an id. So a client can repeat its percent-encoded path, from /v1/ on and without the query, in the header Runlog-Path.
    runlog's own packages send their level in the header Runlog-Client-Level, or in the parameter clientLevel. A node rejects a package that is too old with package_outdated. Other clients need neither.
servers:
  - url: /
security:
  - {}
  - bearer: []
tags:
  - name: events
    description: Start here. Append events to a run, and read or tail them.
  - name: projections
    description: What runlog computes from the events of a run, such as its transcript, tool calls and state.
  - name: runs
    description: Create, list, cancel, retry and delete runs.
  - name: threads
    description: Conversations and their interrupts.
  - name: search
    description: Find messages, and count runs, tool calls and tokens.
  - name: schedules
    description: Create runs at fixed times.
  - name: streams
    description: The Durable Streams protocol, for its published clients.
  - name: access
    description: Keys for programs, and tickets for browsers.
  - name: takeover
    description: For hosts without a package. Get runs, hold their leases, and continue them after a crash.
  - name: agents
    description: For operators. The queues and settings of agents.
  - name: cluster
    description: For operators. Nodes, retention, the archive and backups.
  - name: service
    description: Health, metrics, downloads, the web UI and the manual.
  - name: packages
    description: For the packages and the web UI of runlog. An application rarely calls these routes itself.
  - name: testing
    description: For the test kits of the packages. Only a temporary node has these routes.
paths:
  /v1/runs/{runId}/events:
    parameters:
      - $ref: "#/components/parameters/RunId"
    post:
      operationId: appendEvents
      tags: [events]
      summary: "Append a batch of events: all of them or none."
      description: >-
        The body is a JSON array of events, one event, or NDJSON. Its first byte decides
        which, not the content type. A batch has at most 1,000 events. One event can have up
        to 16 MiB, and all others together up to 1 MiB. If the run does not exist and the
        first event is RUN_STARTED, the run is created.
        The first failed check is the response: the body, the run exists, the epoch, a repeated Producer-Seq or Idempotency-Key, the run is
        open, Expected-Offset, a skipped Producer-Seq, the grammar. An append renews the lease, but a repeated one does
        not. A run that an append creates is strict and has no lease.
      parameters:
        - $ref: "#/components/parameters/RunEpoch"
        - $ref: "#/components/parameters/ExpectedOffset"
        - $ref: "#/components/parameters/IfAbsent"
        - {name: Producer-Id, in: header, description: A request has all three producer headers or none., schema: {$ref: "#/components/schemas/Id"}}
        - {name: Producer-Epoch, in: header, schema: {$ref: "#/components/schemas/Number"}}
        - {name: Producer-Seq, in: header, description: "The number of the producer's request, counted from 0.", schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Batch"}
          application/x-ndjson:
            schema: {type: string}
      responses:
        "200":
          description: >-
            The events are written, by this request or by an earlier one with the same
            sequence number.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Appended"}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: getEvents
      tags: [events]
      summary: Read or tail the run's events.
      description: >-
        The response is a JSON page, or a stream of NDJSON or server-sent events. A stream
        follows the run to its terminal event. If the cursor is at or after the terminal
        event, a request for server-sent events gets 204. Step records come without their content.
        A page also ends after 4 MiB. The query parameter lastEventId replaces the header for clients that cannot send
        it. In streams, a line break inside an event becomes a space.
      parameters:
        - {name: from, in: query, description: The offset of the first event., schema: {$ref: "#/components/schemas/Number"}}
        - {name: after, in: query, description: The response begins after this offset. Cannot be used together with from., schema: {$ref: "#/components/schemas/Number"}}
        - {name: Last-Event-ID, in: header, description: "Only for server-sent events: like after. It replaces after, from and join.", schema: {type: string}}
        - {name: limit, in: query, description: The highest number of events. The default for a page is 1000., schema: {type: integer, minimum: 1, maximum: 10000}}
        - {name: live, in: query, description: "With false, a stream ends at the tail. It is aborted if it cannot get there.", schema: {type: boolean, default: true}}
        - {name: waitMs, in: query, description: How long an empty page waits for an event., schema: {type: integer, minimum: 0, maximum: 60000, default: 0}}
        - {name: records, in: query, description: "With false, a page leaves out the step records, and has next. They still count for limit, so a page can be empty although more follow.", schema: {type: boolean, default: true}}
        - {name: envelope, in: query, description: "With true, each line or server-sent event is an envelope with the event, its offset, epoch and time.", schema: {type: boolean, default: false}}
        - {name: join, in: query, description: "Only for server-sent events: begin with a snapshot.", schema: {type: string, enum: [snapshot]}}
        - {name: scope, in: query, description: "Whose messages the snapshot has: those of the run, of the whole thread, or of the run's branch.", schema: {type: string, enum: [run, thread, branch], default: thread}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/AttachmentMark"
      responses:
        "200":
          description: Events.
          content:
            application/json:
              schema:
                type: object
                required: [events, tail, ended]
                properties:
                  events: {type: array, items: {$ref: "#/components/schemas/Envelope"}}
                  tail: {$ref: "#/components/schemas/Number"}
                  next: {type: integer, format: int64, description: "With records=false: the offset at which the next page begins."}
                  ended: {type: boolean}
            application/x-ndjson:
              schema: {type: string, description: One raw event or envelope per line.}
            text/event-stream:
              schema: {type: string, description: "id is the offset, and data is the raw event or envelope. There is no event name. Comments are heartbeats."}
        "204":
          description: The run has ended before the cursor (server-sent events).
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/transcript:
    parameters: &projection
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/At"
      - name: scope
        in: query
        description: >-
          With thread, the earlier runs of the thread come first. With branch, only the runs that lead to this one:
          a run follows its parent, or without a parent the run before it. The response then has runIds.
        schema: {type: string, enum: [run, thread, branch], default: run}
      - $ref: "#/components/parameters/MinToken"
      - $ref: "#/components/parameters/MinOffset"
      - $ref: "#/components/parameters/Consistency"
      - $ref: "#/components/parameters/IfNoneMatch"
    get:
      operationId: getTranscript
      tags: [projections]
      summary: "The run's transcript, as AG-UI messages."
      parameters:
        - {name: messages, in: query, description: The number of newest messages. The response then has messagesOmitted., schema: {type: integer, minimum: 0, maximum: 1000000}}
        - {name: turns, in: query, description: "With scope=branch or thread: the number of newest turns. A turn is a message of the user and all messages up to the next one.", schema: {type: integer, minimum: 1, maximum: 1000000}}
        - {name: before, in: query, description: "With turns: the nextCursor of a page. This page ends where that one begins. The response is 400 if an edit or a deletion has removed that position.", schema: {type: string}}
        - {name: from, in: query, description: "With turns: the nextCursor of a page. This page begins where that one does. turns counts only if that position is gone.", schema: {type: string}}
        - $ref: "#/components/parameters/Known"
        - $ref: "#/components/parameters/AttachmentMark"
        - $ref: "#/components/parameters/Summarized"
        - {name: aboveChars, in: query, description: "With summarized: if the short conversation has more characters or more than 20 MB of files, and an older turn that no open run can change, the response has nextSummary, and messages is empty.", schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: keepChars, in: query, description: "The room for the newest turns, which nextSummary does not cover. It must be below aboveChars. The default is a quarter of that.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: atSummary, in: query, description: "With summarized, instead of at: the messageId of a summary of this run. The transcript ends directly after that event.", schema: {type: string}}
      responses:
        "200":
          description: The transcript. offset is the number of events that it includes.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: object
                required: [runId, threadId, offset, messages]
                properties:
                  runId: {$ref: "#/components/schemas/Id"}
                  threadId: {$ref: "#/components/schemas/Id"}
                  offset: {$ref: "#/components/schemas/Number"}
                  messages: {$ref: "#/components/schemas/Messages"}
                  messagesOmitted: {$ref: "#/components/schemas/Number"}
                  messagesKept: {type: integer, format: int64, description: With known. So many messages of the earlier response come before these.}
                  known: {type: string, description: With known. The value for the next request.}
                  nextCursor: {type: string, description: "With turns, if there are older ones."}
                  nextSummary:
                    type: object
                    description: What the next summary must cover.
                    required: [before, messages]
                    properties:
                      before: {type: string, description: For the event of the summary.}
                      messages: {$ref: "#/components/schemas/Messages"}
                  messageRunIds: {type: array, description: "With scope=branch and messages: the run that has brought each message, or an empty text.", items: {type: string}}
                  removals:
                    type: array
                    description: "With scope=branch and messages: the runs whose snapshots have removed messages of earlier runs."
                    items:
                      type: object
                      required: [runId, messages]
                      properties:
                        runId: {$ref: "#/components/schemas/Id"}
                        messages: {$ref: "#/components/schemas/Number"}
                  afterDeleted: {type: array, description: "With scope=branch and a number of messages: the runs of the branch that directly follow deleted runs.", items: {$ref: "#/components/schemas/Id"}}
                  runIdsKept: {type: integer, format: int64, description: The same as messagesKept for runIds.}
                  runIds: {type: array, description: "With scope=branch: the runs of the branch, the oldest first.", items: {$ref: "#/components/schemas/Id"}}
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/tools:
    parameters: *projection
    get:
      operationId: getTools
      tags: [projections]
      summary: "The run's tool calls, in the order in which they started."
      description: >-
        By default, a call has no result if a later run gave it, as after an approval, and that run does not list the call.
        Then its outcome is not final either. With related=true, the response also has these calls as their thread has them.
      parameters:
        - {name: brief, in: query, description: "With true, each call has only the first 100 bytes of its arguments, and no result.", schema: {type: boolean, default: false}}
        - {name: related, in: query, description: "With true and scope=run, the response also has relatedCalls, and no ETag. With at, it reads no later run.", schema: {type: boolean, default: false}}
        - {name: fromRun, in: query, description: "With scope=branch: only the calls that this run of the branch or a later one has made or continued. The response has no runIds.", schema: {$ref: "#/components/schemas/Id"}}
      responses:
        "200":
          description: The tool calls.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: object
                required: [runId, offset, toolCalls]
                properties:
                  runId: {$ref: "#/components/schemas/Id"}
                  offset: {$ref: "#/components/schemas/Number"}
                  toolCalls: {type: array, items: {$ref: "#/components/schemas/ToolCall"}}
                  relatedCalls: {type: array, description: "With related=true: the calls that this run shares with other runs. A result in the input counts only after its last assistant message, and one in a snapshot only after its last user message. The list is absent if the credential may not read the thread.", items: {$ref: "#/components/schemas/ToolCall"}}
                  runIds: &branchRunIds {type: array, description: "With scope=branch: the runs of the branch, the oldest first.", items: {$ref: "#/components/schemas/Id"}}
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/state:
    parameters: *projection
    get:
      operationId: getState
      tags: [projections]
      summary: "AG-UI's shared state, computed from STATE_SNAPSHOT and STATE_DELTA events."
      description: >-
        The default scope is branch, which gives the state that the frontend has. After the first run of a branch, that needs
        read on the thread. With scope=run, the state begins as {}, so it lacks what earlier runs have set.
      responses:
        "200":
          description: The state.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: object
                required: [offset, state]
                properties:
                  offset: {$ref: "#/components/schemas/Number"}
                  state: {}
                  deletedRuns: {type: integer, format: int64, minimum: 1, description: "With scope=branch: how many deleted runs the branch passes, because no run names them as its parent. The state can lack what they have set."}
                  runIds: *branchRunIds
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/markdown:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getRunMarkdown
      tags: [projections]
      summary: "The messages of a run as Markdown."
      parameters:
        - {name: at, in: query, description: "Only the events before this offset.", schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: "A CommonMark file, which a browser saves."
          content:
            text/markdown:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/steps:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getSteps
      tags: [projections]
      summary: "The run's steps as a tree, and the error of its agent. Needs write."
      description: >-
        The tree has at most 2,000 steps, in the order of their first start. Old steps that have finished are left out
        first. A run that retries another one shows only its own steps.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The steps. tail is the number of events that they include.
          content:
            application/json:
              schema:
                type: object
                required: [steps, tail]
                properties:
                  steps: {type: array, items: {$ref: "#/components/schemas/Step"}}
                  stepsOmitted: {$ref: "#/components/schemas/Number"}
                  failure:
                    type: object
                    description: The exception with which the agent has ended.
                    required: [name, message]
                    properties:
                      name: {type: string}
                      message: {type: string}
                      stack: {type: string}
                      step: {type: string, description: "The name of the innermost step whose error the exception is or wraps. In a retry, it can be a step of an earlier run."}
                      stepGuessed: {type: boolean, description: "The host has not recorded the step, so the node has guessed it."}
                  told:
                    type: object
                    description: What the models were told, by the field told of a step. Beyond 4 MiB, old entries are left out.
                    additionalProperties:
                      type: object
                      required: [instructions, tools]
                      properties:
                        instructions: {type: string}
                        tools: {type: array, items: {type: string}}
                        settings: {type: object, additionalProperties: true, description: With the names of the library or the provider.}
                  returned: {type: string, description: "The first 32 KiB of the JSON that the agent of a child has returned, unless it is the run's result."}
                  tail: {$ref: "#/components/schemas/Number"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/usage:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getUsage
      tags: [projections]
      summary: The tokens that the run and its children have used so far.
      description: >-
        Children include all runs below them. Without write on the run, only the children count that the caller may read.
        Deleted runs do not count. A retry counts neither the failed run nor the children of that run.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: withChildren includes own. endedChildren has only the children that have ended.
          content:
            application/json:
              schema:
                type: object
                required: [own, withChildren, endedChildren]
                properties:
                  own: {$ref: "#/components/schemas/Tokens"}
                  withChildren: {$ref: "#/components/schemas/Tokens"}
                  endedChildren: {$ref: "#/components/schemas/Tokens"}
                  cost:
                    type: object
                    description: Absent without --prices.
                    required: [own, withChildren]
                    properties:
                      own: {$ref: "#/components/schemas/CostEstimate"}
                      withChildren: {$ref: "#/components/schemas/CostEstimate"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs:
    post:
      operationId: createRun
      tags: [runs]
      summary: Create a run, find it, or acquire it.
      description: >-
        An existing run gets 200. With a holder, the default takeoverMs is 0. Without one, the window counts while the
        run is ready and no host for it is alive, and a run without takeoverMs never ends by itself. onBusy decides what
        happens if the thread has an open run: allow, reject, enqueue (wait until all older runs have ended),
        or interrupt (the same, and cancel them). The default is enqueue if the input has messages, and the request names
        agent, takeoverMs or keepWaiting, but no holder, newBranch, parentRunId or startAt. Otherwise it is allow. agent, startAt, limit, enqueue and interrupt do not go with holder or
        started false. Without a runId, a request with an
        Idempotency-Key gets an id that is computed from the key, and that does not sort by time. The key belongs to the tenant, or to the thread for a ticket without write.
        With another input or agent, it gets 409 key_conflict.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/IfAbsent"
        - {name: Runlog-Now, in: header, description: "The caller's clock, in ms since 1970. If it is more than 2 s behind the cluster's, startAt moves by the difference.", schema: {$ref: "#/components/schemas/Number"}}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NewRun"}
      responses:
        "201": {$ref: "#/components/responses/Created"}
        "200": {$ref: "#/components/responses/Created"}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: listRuns
      tags: [runs]
      summary: List runs, newest first.
      description: >-
        No run is listed twice, but a run that is created between two pages can be missing. A failed or lost run has its error, with the
        first 500 bytes of each text. The list never waits for the archive, so an archived run from before level 19 lacks its error
        while the node builds its search index.
      parameters:
        - {name: status, in: query, schema: {$ref: "#/components/schemas/Status"}}
        - {name: lease, in: query, description: "Without status, only open runs match.", schema: {type: string, enum: [held, lapsed, released, none]}}
        - {name: holder, in: query, description: "Without status, only open runs match.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: wait, in: query, description: Only runs that wait for this., schema: {$ref: "#/components/schemas/WaitReason"}}
        - {name: agent, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: callerRunId, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: minDurationMs, in: query, description: "Only runs whose last event came at least so long after their creation, or whose recorded duration is so long.", schema: {type: integer, minimum: 0, maximum: 2147483647}}
        - {name: tool, in: query, description: "Only runs that called this tool. The node checks run by run, so add a period.", schema: {type: string, minLength: 1}}
        - {name: cause, in: query, description: "Only the runs of one group of the statistics by cause, such as agent_failed:TypeError. A run on which the caller lacks write has no exception. The node checks run by run, so add a period.", schema: {type: string, pattern: ":"}}
        - {name: inheritMetadata, in: query, description: "The filters for metadata and for the agent select the runs that statistics count for them, with children and resumed runs. The node checks run by run, so add a period.", schema: {type: boolean, default: false}}
        - {name: children, in: query, description: "With failed, the list has a child of another run only if it has failed or is lost.", schema: {type: string, enum: [all, failed], default: all}}
        - {name: expiresWithinMs, in: query, description: "Only runs whose lease ends within so many milliseconds.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: threadId, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: parentRunId, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: prefix, in: query, description: The beginning of the run id., schema: {type: string, maxLength: 256}}
        - $ref: "#/components/parameters/ThreadPrefix"
        - {name: order, in: query, schema: {type: string, enum: [asc, desc], default: desc}}
        - {name: summary, in: query, description: Add a summary to each row., schema: {type: boolean, default: false}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: cursor, in: query, description: The nextCursor of the previous page., schema: {type: string}}
        - {name: since, in: query, description: "Only runs that started at this time or later, in milliseconds since 1970-01-01 UTC.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: until, in: query, description: Only runs that started before this time., schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of runs, without their open ids.
          content:
            application/json:
              schema:
                type: object
                required: [runs]
                properties:
                  runs: {type: array, items: {$ref: "#/components/schemas/Run"}}
                  nextCursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getRun
      tags: [runs]
      summary: The run, now or as it was at an offset.
      parameters:
        - $ref: "#/components/parameters/At"
        - {name: waitMs, in: query, description: "How long the response waits for the end of the run. It comes earlier if the node stops. Not together with at.", schema: {type: integer, minimum: 0, maximum: 60000, default: 0}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The run.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Run"}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: patchRun
      tags: [runs]
      summary: Merge a JSON merge patch (RFC 7396) into the run's metadata, change how long it is kept, or both.
      parameters:
        - $ref: "#/components/parameters/RunEpoch"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              minProperties: 1
              properties:
                metadata: {type: object, additionalProperties: true}
                retainMs: {$ref: "#/components/schemas/RetainMs"}
      responses:
        "200":
          description: The run after the patch.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Run"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteRun
      tags: [runs]
      summary: Delete an ended run. Its id stays used until the cluster forgets it.
      responses:
        "204":
          description: Deleted.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/cancel:
    parameters:
      - $ref: "#/components/parameters/RunId"
    post:
      operationId: cancelRun
      tags: [runs]
      summary: >-
        Ask for the end of the run. If the holder does not end the run in time, or if there
        is no live lease, the cluster ends it. A run that waits ends at once.
      description: >-
        withinMs is 0 to 600000, default 10000. The holder finds cancelRequested in the responses to appends, renewals and
        replays. A second cancel changes nothing.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                reason: {type: string, maxLength: 1024}
                withinMs: {type: integer, format: int64, minimum: 0, maximum: 600000}
                questions:
                  type: boolean
                  description: >-
                    If the run has ended with interrupts, cancel those that are pending. If it is open, the interrupts that it has
                    resumed do not open again.
      responses:
        "202":
          description: The request is recorded.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Run"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/retry:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: checkRetry
      tags: [runs]
      summary: Check whether a run can be retried without options. Needs create on the thread.
      description: It writes nothing. If the run cannot be retried, the response is the 409 not_retryable of the retry.
      responses:
        "200":
          description: The run can be retried, or has a retry already.
          content:
            application/json:
              schema:
                type: object
                properties:
                  retriedAs: {allOf: [{$ref: "#/components/schemas/Id"}], description: The retry that the run has already.}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: retryRun
      tags: [runs]
      summary: Create the run that continues a failed or lost one. Needs create on the thread.
      description: >-
        The new run waits for a claim. It has the agent, the limit, the priority, keepWaiting, the caller, the retention and the metadata of the failed run,
        and repeats its decisions on interrupts. If that retry is the newest run of the thread already, the response is 200 with it.
        Queued messages that no host has seen wait for the retry.
        409 not_retryable has the reason status (the run has not failed), thread_moved_on, no_steps (it has called tools without
        steps), incomplete (a run that it continues is deleted), or too_large (its step records exceed 64 MiB). With force, three
        further reasons do not count: later_step (the agent began the step in the field step after the failure that has ended
        it), cleaned_up (a deferred child has started), and child (a call would fail again, because its child is cancelled,
        deleted or cannot be retried). childRunId says that the reason is in that child. Only writers get step and childRunId.
        force also passes later runs that have ended without a step, a child, a tool call or a reply. passedRunIds names them.
        Behind more than 1,000 such runs, the refusal has that number in the field limit.
        With from, there are also no_such_step and cannot_undo. A refusal that force would pass then has again.names: up to 100
        steps that may run again. again.omitted counts the others.
        keptFailures has the failed steps that may have lost a race, or may have been handled. The retry does not run them again.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                force: {type: boolean, description: "Needs write on the thread. Finished steps keep their results, and the agent need not call them again."}
                from: {type: string, description: "Needs write on the thread. The name of a top-level step, such as model#2. It runs again, and so does all that came after it."}
                retryKept: {type: boolean, description: "Needs write on the thread. The steps that keptFailures would name run again, too. Cannot be used together with from."}
      responses:
        "201": {$ref: "#/components/responses/Created"}
        "200": {$ref: "#/components/responses/Created"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/kept-failures:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getKeptFailures
      tags: [runs]
      summary: The failed steps that this retry does not run again, because of a guess.
      description: >-
        A run that is no retry has none. 409 not_retryable says that the node cannot tell them any more, because the thread has
        gone on after the retry, or because a run that the retry continues is deleted.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: Only writers of the thread get names, up to 100. omitted counts the others.
          content:
            application/json:
              schema:
                type: object
                required: [names, omitted]
                properties:
                  names: {type: array, items: {type: string}}
                  omitted: {type: integer, format: int64}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/private-list:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getPrivateList
      tags: [runs]
      summary: The private list with which this run begins, as the earlier runs of its branch have saved it.
      description: >-
        Needs write, also on the runs from which the items come. Once the run has saved, the response has its first save. A retry
        gets that of its failed run. A list can have 1,048,576 items and 256 MiB.
      parameters:
        - {name: name, in: query, description: The name of the list., schema: {type: string}}
        - {name: known, in: query, description: "The id of a save whose items the host has. The response can then refer to them.", schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The list.
          content:
            application/json:
              schema:
                type: object
                required: [parts]
                properties:
                  id: {type: string, description: The save that has this list. It is missing if the branch has none.}
                  parts:
                    type: array
                    description: The pieces of the list, in order.
                    items:
                      type: object
                      properties:
                        items: {type: array, items: {}}
                        known: {type: array, items: {type: integer, format: int64}, description: "The start and the end of a range of the known list."}
                  partial: {type: boolean, description: "Items are missing, because their runs are deleted or purged."}
                  begun: {type: boolean, description: The save is the first one of this run.}
                  saves: {type: integer, format: int64, description: How often this run has saved outside steps.}
                  needsRun: {type: string, description: The oldest run that a save on top of this list needs.}
                  overdue: {type: boolean, description: "Retention keeps that run only for the list, so the next save should have all items."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/tool-errors:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getToolErrors
      tags: [runs]
      summary: The original errors of the tools whose result is "The tool failed.", in the branch that ends with this run.
      description: >-
        Needs write. It is for a host that builds a prompt. The errors of earlier runs need write on those runs, or are left out.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The errors, by the id of their call.
          content:
            application/json:
              schema:
                type: object
                required: [errors]
                properties:
                  errors: {type: object, additionalProperties: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/changes:
    get:
      operationId: getChanges
      tags: [runs]
      summary: Read the changes of runs. They are also the stream _runs.
      description: >-
        There is one change each time a run is created, ready, acquired or released, its lease
        lapses, somebody asks to cancel it, it ends with an interrupt (waiting), or it ends
        otherwise. There is also one when it is deleted or purged, when its metadata or retainMs gets another
        value (updated), and when the metadata of its thread does (threadUpdated). These four have no status. Changes are kept for 24 hours. The response is a JSON page with long
        polling, NDJSON, or server-sent events.
        A renewal is no change. ready comes only for runs with agent, startAt, limit, keepWaiting, priority, enqueue or interrupt, at the end of a pause for the 100 oldest runs, and for only
        one run for each free slot of a limit. It does not come for a free slot in the concurrency of an agent. If such a run has waited and has no agent name, released follows, for
        hosts that do not claim. The 24 hours follow the leader's clock. Older offsets get 410 changes_gone, and so do those from before a restore.
      parameters:
        - {name: from, in: query, description: "The offset of the first change, or tail. Default: the oldest change that is kept.", schema: {type: string, pattern: "^([0-9]+|tail)$"}}
        - {name: after, in: query, description: The response begins after this offset. Cannot be used together with from., schema: {$ref: "#/components/schemas/Number"}}
        - {name: Last-Event-ID, in: header, description: "Only for server-sent events: like after. It replaces after.", schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000}}
        - {name: live, in: query, description: "With false, a stream ends at the tail. It is aborted if it cannot get there.", schema: {type: boolean, default: true}}
        - {name: prefix, in: query, description: The beginning of the run id., schema: {type: string, maxLength: 256}}
        - $ref: "#/components/parameters/ThreadPrefix"
        - {name: partial, in: query, description: "With true, a page ends after waitMs, even if the node is still passing over hidden changes. Continue at next. Otherwise an empty page has reached the tail.", schema: {type: boolean, default: false}}
        - {name: waitMs, in: query, description: How long an empty page waits for a change., schema: {type: integer, minimum: 0, maximum: 60000, default: 0}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: Changes.
          content:
            application/json:
              schema:
                type: object
                required: [changes, first, tail, next]
                properties:
                  changes:
                    type: array
                    items:
                      type: object
                      required: [offset, change, runId, threadId, epoch, tail, time]
                      properties:
                        offset: {$ref: "#/components/schemas/Number"}
                        change: {type: string, enum: [created, ready, acquired, lapsed, released, sleeping, cancelRequested, waiting, ended, deleted, purged, updated, threadUpdated]}
                        runId: {$ref: "#/components/schemas/Id"}
                        threadId: {$ref: "#/components/schemas/Id"}
                        status: {$ref: "#/components/schemas/Status"}
                        epoch: {$ref: "#/components/schemas/Number"}
                        holder: {$ref: "#/components/schemas/Id"}
                        tail: {$ref: "#/components/schemas/Number"}
                        time: {type: integer, format: int64, description: Milliseconds since 1970-01-01 UTC.}
                  first: {allOf: [{$ref: "#/components/schemas/Number"}], description: The oldest offset that is kept.}
                  next: {allOf: [{$ref: "#/components/schemas/Number"}], description: The from of the next request. It also advances over hidden changes.}
                  tail: {$ref: "#/components/schemas/Number"}
            application/x-ndjson:
              schema: {type: string, description: One change per line.}
            text/event-stream:
              schema: {type: string, description: "id is the offset, and data is the change. There is no event name."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads:
    get:
      operationId: listThreads
      tags: [threads]
      summary: List threads by their last activity, newest first.
      parameters:
        - {name: prefix, in: query, description: The beginning of the thread id., schema: {type: string, maxLength: 256}}
        - {name: summary, in: query, description: Add a summary to each row., schema: {type: boolean, default: false}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: cursor, in: query, description: The nextCursor of the previous page., schema: {type: string}}
        - {name: children, in: query, description: "With failed, the list has the thread of a child only if its newest run has failed or is lost. With none, it has no thread of a child.", schema: {type: string, enum: [all, failed, none], default: all}}
        - {name: agent, in: query, description: Only threads whose newest run has this agent., schema: {$ref: "#/components/schemas/Id"}}
        - {name: since, in: query, description: "Only threads whose last activity was at this time or later, in milliseconds since 1970-01-01 UTC.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: until, in: query, description: Only threads whose last activity was before this time., schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of threads.
          content:
            application/json:
              schema:
                type: object
                required: [threads]
                properties:
                  threads:
                    type: array
                    items:
                      type: object
                      required: [threadId, runs, lastActivity, activeRuns]
                      properties:
                        threadId: {$ref: "#/components/schemas/Id"}
                        runs: {$ref: "#/components/schemas/Number"}
                        lastActivity: {type: integer, format: int64, description: Milliseconds since 1970-01-01 UTC.}
                        agent: {type: string, description: Of its newest run.}
                        activeRuns: {type: array, items: {$ref: "#/components/schemas/Id"}}
                        metadata: {type: object, additionalProperties: true}
                        summary: {$ref: "#/components/schemas/Summary"}
                  nextCursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThread
      tags: [threads]
      summary: "The thread's messages, runs and open interrupts, and the cursor for following it."
      description: >-
        Everything in the response is from the same moment. A stream of the thread's events
        after the cursor has exactly the events that the response does not include. An unknown
        thread is the same as an empty one.
        queued has the runs that wait for the thread, with the messages of their input. These messages are in no history
        yet. A run that was cancelled or taken before its turn shows skipped, and stays out of all histories and of the
        thread's events.
      parameters:
        - $ref: "#/components/parameters/Head"
        - {name: messages, in: query, description: "All of them (true), none (false), or how many of the newest.", schema: {type: string, pattern: "^(true|false|[0-9]+)$", default: "true"}}
        - $ref: "#/components/parameters/Known"
        - $ref: "#/components/parameters/AttachmentMark"
        - {name: summary, in: query, description: "Add the thread's summary, as in the list of threads. It can be from a later moment.", schema: {type: boolean, default: false}}
        - {name: limit, in: query, description: The highest number of runs., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: before, in: query, description: The nextCursor of the previous page., schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The thread.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema:
                type: object
                required: [threadId, cursor, messages, activeRun, queued, runs, interrupts]
                properties:
                  threadId: {$ref: "#/components/schemas/Id"}
                  cursor: {$ref: "#/components/schemas/ThreadCursor"}
                  messages: {$ref: "#/components/schemas/Messages"}
                  messagesOmitted: {type: integer, format: int64, description: How many older messages were left out.}
                  messagesKept: {type: integer, format: int64, description: With known. So many messages of the earlier response come before these.}
                  known: {type: string, description: With known. The value for the next request.}
                  summary: {$ref: "#/components/schemas/Summary"}
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
                  activeRun:
                    type: object
                    nullable: true
                    allOf: [{$ref: "#/components/schemas/Run"}]
                  queued:
                    type: array
                    description: The runs that wait for the thread, oldest first, with the messages of their input.
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Run"
                        - {type: object, required: [messages], properties: {messages: {$ref: "#/components/schemas/Messages"}}}
                  runs: {type: array, description: Newest first., items: {$ref: "#/components/schemas/Run"}}
                  interrupts: {type: array, items: {$ref: "#/components/schemas/Interrupt"}}
                  metadata: {type: object, additionalProperties: true}
                  nextCursor: {type: string, description: The cursor for older runs.}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: patchThread
      tags: [threads]
      summary: Merge a JSON merge patch (RFC 7396) into the thread's metadata. Needs create.
      description: The metadata can have 64 KiB, and ends with the thread's last run. A thread without runs returns 404 thread_not_found.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [metadata], properties: {metadata: {type: object, additionalProperties: true}}}
      responses:
        "200":
          description: The metadata after the patch.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema:
                type: object
                required: [threadId, metadata]
                properties: {threadId: {$ref: "#/components/schemas/Id"}, metadata: {type: object, additionalProperties: true}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteThread
      tags: [threads]
      summary: Delete all runs of a thread. Without cancel, this fails if one of them is open.
      description: >-
        With cancel or children, the node first checks the grants for all threads, and deletes the deepest threads first. After
        an error, repeat the request to finish the work.
      parameters:
        - {name: cancel, in: query, description: "End the open runs first, without waiting for their hosts.", schema: {type: boolean, default: false}}
        - {name: children, in: query, description: "Also delete the threads of all descendants. With cancel, deferred children are dropped. If the thread has children, a request without this parameter gets 409 has_children.", schema: {type: boolean}}
      responses:
        "204":
          description: Deleted.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/transcript:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThreadTranscript
      tags: [threads]
      summary: "The messages of all runs, in the order in which the runs were created, except those that a snapshot has removed. Each id occurs once."
      parameters: &threadRead
        - $ref: "#/components/parameters/Head"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The messages.
          content:
            application/json:
              schema:
                type: object
                required: [threadId, cursor, messages]
                properties:
                  threadId: {$ref: "#/components/schemas/Id"}
                  cursor: {$ref: "#/components/schemas/ThreadCursor"}
                  messages: {$ref: "#/components/schemas/Messages"}
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/envelope:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getEnvelope
      tags: [threads]
      summary: "The conversation, shortened for the start of a new run."
      description: >-
        The envelope has at most maxChars characters. It keeps the newest messages, and each
        call with its result. The formats agui and text are marked, so that runlog never records them again.
        The others are for Chat Completions, Responses, Anthropic's Messages and Gemini. responses and gemini keep
        as much as openai, so their size differs a little.
      parameters:
        - {name: maxChars, in: query, schema: {type: integer, minimum: 1000, maximum: 10000000, default: 100000}}
        - {name: format, in: query, schema: {type: string, enum: [agui, text, openai, responses, anthropic, gemini], default: agui}}
        - $ref: "#/components/parameters/Head"
        - {name: at, in: query, description: "The branch of head, with only its events before this offset. With 1, it ends with the user message.", schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: "The envelope. It has messages or text, depending on format."
          content:
            application/json:
              schema:
                type: object
                required: [threadId, cursor, format, kept, omitted]
                properties:
                  threadId: {$ref: "#/components/schemas/Id"}
                  cursor: {$ref: "#/components/schemas/ThreadCursor"}
                  format: {type: string, enum: [agui, text, openai, responses, anthropic, gemini]}
                  messages:
                    type: array
                    description: "AG-UI messages, or those of the provider's API."
                    items: {type: object, properties: {role: {type: string}}, additionalProperties: true}
                  system: {type: string, description: "Only for anthropic and gemini, and only if there is system text."}
                  text: {type: string}
                  kept: {type: integer, format: int64}
                  omitted: {type: integer, format: int64}
                  offset: {$ref: "#/components/schemas/Number"}
                  missingRunId: {$ref: "#/components/schemas/MissingRunId"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/markdown:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThreadMarkdown
      tags: [threads]
      summary: "The messages of a thread as Markdown."
      parameters:
        - {name: head, in: query, description: "The branch that ends at this run. Default: the newest branch.", schema: {$ref: "#/components/schemas/Id"}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: "A CommonMark file, which a browser saves."
          content:
            text/markdown:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/events:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThreadEvents
      tags: [threads]
      summary: Follow a thread across its runs.
      description: >-
        The server-sent events of all runs, in the order in which the runs were created. A
        run's events come when the run before it has ended. New events follow as they
        arrive, and the stream does not end by itself. If retention has purged the events
        after the cursor, the request fails with thread_purged. The problem has after, and
        next, the cursor at which the thread continues. c0.0 begins with the oldest event
        that is kept. A CUSTOM event with the name runlog.queued says that the queue of the
        thread has changed. It repeats the cursor.
      parameters:
        - {name: after, in: query, schema: {$ref: "#/components/schemas/ThreadCursor"}}
        - {name: Last-Event-ID, in: header, description: Like after. It replaces after., schema: {$ref: "#/components/schemas/ThreadCursor"}}
        - {name: live, in: query, description: "With false, the stream ends at the thread's end. It is aborted if it cannot get there, or if a run is deleted while it is read.", schema: {type: boolean, default: true}}
        - $ref: "#/components/parameters/AttachmentMark"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: Events.
          content:
            text/event-stream:
              schema: {type: string, description: "id is the cursor after the event, and data is the raw event."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/connect:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    post:
      operationId: connectThread
      tags: [threads]
      summary: Join a thread as an AG-UI client.
      description: >-
        If a run is open, the response is the same as that run's events with join=snapshot. If
        no run is open, it has the snapshot and the end of the last run. runlog reads only
        the ids in the RunAgentInput. The body can have at most 32 MiB.
      parameters:
        - $ref: "#/components/parameters/AttachmentMark"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: true
              properties:
                threadId: {type: string}
                runId: {type: string}
                messages: {type: array, items: {type: object, additionalProperties: true, properties: {id: {type: string}}}}
      responses:
        "200":
          description: Events.
          content:
            text/event-stream:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/interrupts:
    get:
      operationId: listInterrupts
      tags: [threads]
      summary: List interrupts, newest first. Needs read on a prefix, or on the thread in threadId.
      parameters:
        - {name: status, in: query, schema: {type: string, enum: [pending, resolved, cancelled, expired], default: pending}}
        - {name: prefix, in: query, description: The beginning of the thread id., schema: {type: string}}
        - {name: threadId, in: query, description: Only the interrupts of this thread., schema: {$ref: "#/components/schemas/Id"}}
        - {name: agent, in: query, description: Only the interrupts that runs of this agent have asked., schema: {$ref: "#/components/schemas/Id"}}
        - {name: outcomes, in: query, description: "With true, each entry has callOutcome and resultRunId, as far as the newest branch of its thread has the call. Of several reviewed calls, the first that may have run counts. The node then reads a branch for each thread of the page.", schema: {type: boolean, default: false}}
        - {name: limit, in: query, description: A page also ends after 4 MiB., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: cursor, in: query, description: The nextCursor of the previous page., schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of interrupts.
          content:
            application/json:
              schema:
                type: object
                required: [interrupts]
                properties:
                  interrupts:
                    type: array
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Interrupt"
                        - type: object
                          required: [threadId, askedAt]
                          properties:
                            threadId: {$ref: "#/components/schemas/Id"}
                            agent: {$ref: "#/components/schemas/Id"}
                            askedAt: {type: integer, format: int64}
                            callOutcome: {$ref: "#/components/schemas/CallOutcome"}
                            resultRunId: {type: string, description: "With outcomes=true: the run that has given the call a result on the thread's newest branch."}
                  nextCursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/search:
    get:
      operationId: search
      tags: [search]
      summary: Find the messages that contain words, in the newest runs first.
      description: >-
        A request ends after about one second. The response has a cursor if runs remain, even if
        it has no hits. The response depends only on runs that the caller may read.
        A hit is only in the first run of its thread that has the message, although later inputs and snapshots repeat
        it. A message that a user sends twice is found twice. If the run of a cursor is deleted, the search loses no
        hit, but can repeat some.
      parameters:
        - {name: q, in: query, required: true, description: "Words that must all be in one message. Words in double quotes must stand together.", schema: {type: string, maxLength: 1024}}
        - {name: prefix, in: query, description: The beginning of the run id., schema: {type: string, maxLength: 256}}
        - $ref: "#/components/parameters/ThreadPrefix"
        - {name: threadId, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: status, in: query, schema: {$ref: "#/components/schemas/Status"}}
        - {name: tool, in: query, description: Only runs that called this tool or have the result of such a call., schema: {type: string, minLength: 1}}
        - {name: since, in: query, description: "Only runs that started at this time or later, in milliseconds since 1970-01-01 UTC.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: until, in: query, description: Only runs that started before this time., schema: {$ref: "#/components/schemas/Number"}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 20}}
        - {name: cursor, in: query, description: The cursor of the previous page., schema: {type: string}}
        - {name: agent, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of hits.
          content:
            application/json:
              schema:
                type: object
                required: [hits, scannedRuns, archivedRuns]
                properties:
                  hits:
                    type: array
                    items:
                      type: object
                      required: [runId, threadId, messageId, role, offset, snippet]
                      properties:
                        runId: {$ref: "#/components/schemas/Id"}
                        threadId: {$ref: "#/components/schemas/Id"}
                        messageId: {type: string, description: The id in the run's transcript.}
                        role: {type: string}
                        offset: {type: integer, format: int64, description: The offset of the event that began the message.}
                        snippet: {type: string, description: Plain text around the first word of the query.}
                  scannedRuns: {type: integer, format: int64, description: The runs that this request has searched.}
                  archivedRuns: {type: integer, format: int64, description: "The runs that this request has skipped, because the archive does not give them. Usually 0."}
                  cursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/stats:
    get:
      operationId: getStats
      tags: [search]
      summary: Count runs, tool calls and tokens.
      description: >-
        The duration of a call is that of its step, or else the time until a result in the same run. Interrupted calls
        have none. Each call counts once, with its outcome, also if a later run has given it. If complete is false,
        send the response's since as until to count the older runs. A child or a resumed run counts under the metadata and
        the agent of the run that has begun its work, unless it has its own. threadPrefix selects callers with their
        children. An imported run counts with its recorded times.
      parameters:
        - {name: prefix, in: query, description: The beginning of the run id., schema: {type: string, maxLength: 256}}
        - $ref: "#/components/parameters/ThreadPrefix"
        - {name: threadId, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - {name: status, in: query, schema: {$ref: "#/components/schemas/Status"}}
        - {name: tool, in: query, description: Only runs that called this tool., schema: {type: string, minLength: 1}}
        - {name: since, in: query, description: "Only runs that started at this time or later, in milliseconds since 1970-01-01 UTC. The default is 24 hours before until, or before now.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: until, in: query, description: Only runs that started before this time., schema: {$ref: "#/components/schemas/Number"}}
        - {name: agent, in: query, schema: {$ref: "#/components/schemas/Id"}}
        - $ref: "#/components/parameters/Labels"
        - {name: inheritMetadata, in: query, description: "With false, the filters for metadata and for the agent take only a run's own values.", schema: {type: boolean, default: true}}
        - {name: interval, in: query, description: Adds intervals., schema: {type: string, enum: [hour, day]}}
        - {name: timeZone, in: query, description: "Of the intervals, such as Europe/Berlin.", schema: {type: string, default: UTC}}
        - {name: by, in: query, description: "Adds groups: by tenant, agent, cause or metadata.NAME.", schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The statistics of the runs that the caller may read.
          content:
            application/json:
              schema:
                type: object
                required: [runs, tools, usage, archivedRuns, since, complete]
                properties:
                  runs: {type: object, description: The number of runs for each status., additionalProperties: {$ref: "#/components/schemas/Number"}}
                  waits: {type: object, description: "How many of the runs with the status running have no host, for each reason to wait. Absent if there are none.", additionalProperties: {$ref: "#/components/schemas/Number"}}
                  tools:
                    type: array
                    description: Most calls first.
                    items:
                      type: object
                      required: [name, calls, failed, interrupted]
                      properties:
                        name: {type: string}
                        calls: {$ref: "#/components/schemas/Number"}
                        failed: {$ref: "#/components/schemas/Number"}
                        interrupted: {$ref: "#/components/schemas/Number"}
                        denied: {$ref: "#/components/schemas/Number"}
                        p50Ms: {type: integer, format: int64, description: The median duration of the tool's step. For a call without a step it is the time until the result. Absent if no duration is known.}
                        p99Ms: {type: integer, format: int64}
                        rest: {type: boolean, description: "The sum of all tools beyond 10,000. It comes last, and its name is empty."}
                  usage:
                    type: array
                    description: Most tokens first.
                    items:
                      type: object
                      required: [provider, model, inputTokens, outputTokens]
                      properties:
                        provider: {type: string}
                        model: {type: string}
                        inputTokens: {$ref: "#/components/schemas/Number"}
                        outputTokens: {$ref: "#/components/schemas/Number"}
                        cachedInputTokens: {type: integer, format: int64, description: A part of inputTokens. Absent if 0.}
                        cacheWriteInputTokens: {type: integer, format: int64, description: Another part of inputTokens. Absent if 0.}
                        tokensIncomplete: {type: boolean, description: Tokens of the model are missing. Absent if false.}
                        cost: {$ref: "#/components/schemas/CostEstimate"}
                        priceKey: {type: string, description: The entry of the node's prices that has matched.}
                        rest: {type: boolean, description: "The sum of all models beyond 10,000, and beyond 1,000 of one run. It comes last, and its names are empty."}
                  archivedRuns: {type: integer, format: int64, description: "The runs that were skipped, because the archive does not give them. Usually 0."}
                  since: {type: integer, format: int64, description: The response includes the runs that started at this time or later.}
                  complete: {type: boolean, description: "False if one second was not enough. Then since is later than requested."}
                  tokens: {$ref: "#/components/schemas/Tokens"}
                  cost: {$ref: "#/components/schemas/CostEstimate"}
                  intervals:
                    type: array
                    description: Oldest first, without gaps. If the period has more than 10,000, they begin with the oldest run.
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Subtotal"
                        - type: object
                          required: [start, end]
                          properties:
                            start: {type: integer, format: int64, description: The beginning of the hour or day. The period can begin later.}
                            end: {type: integer, format: int64, description: The start of the next interval. The period can end earlier.}
                  groups:
                    type: array
                    description: The most expensive first, or else those with the most tokens. Causes are sorted by their number of runs.
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Subtotal"
                        - type: object
                          properties:
                            value: {type: string, description: "The tenant, the agent, the value in the metadata, or the error's code. Absent for the runs without one."}
                            exception: {type: string, description: "The second part of a cause: the class of the exception. It needs write on the run."}
                            rest: {type: boolean, description: "The sum of all groups beyond 10,000."}
                            latestAt: {type: integer, format: int64, description: "For a cause: the end of the example."}
                            example:
                              type: object
                              description: The run with this cause that has ended last.
                              required: [runId, message]
                              properties:
                                runId: {type: string}
                                message: {type: string, description: "The first 500 bytes of the exception's message. Without write, those of the run's error."}
                                step: {type: string, description: The step whose error has ended the run. It needs write.}
                            cause: {type: string, description: "For a cause: the value of the filter cause that lists its runs. It is the code, a colon, and the exception. The code has %25 for % and %3A for a colon."}
                            messages: {$ref: "#/components/schemas/Ranking"}
                            steps: {$ref: "#/components/schemas/Ranking"}
                            hiddenRuns: {type: integer, format: int64, description: "For a cause: the runs on which the caller lacks write. Their exceptions and steps are left out."}
                  groupsComplete: {type: boolean, description: False if there is a rest. Then the ranking can miss any group.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/schedules:
    get:
      operationId: listSchedules
      tags: [schedules]
      summary: List schedules in order of their ids.
      parameters:
        - {name: prefix, in: query, description: The beginning of the id., schema: {type: string}}
        - {name: limit, in: query, description: A page of large schedules can be shorter., schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}}
        - {name: cursor, in: query, description: The nextCursor of the previous page., schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of schedules.
          content:
            application/json:
              schema:
                type: object
                required: [schedules]
                properties:
                  schedules: {type: array, items: {$ref: "#/components/schemas/Schedule"}}
                  nextCursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/schedules/{scheduleId}:
    parameters:
      - {name: scheduleId, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 200}}
    put:
      operationId: putSchedule
      tags: [schedules]
      summary: Create or replace a schedule.
      description: >-
        The next time stays if cron and zone do. Each time creates at most one run, with keepWaiting and scheduledAt.
        The run and its thread have the id scheduleId/20270131T070000Z, with the time in UTC. A time is skipped while the thread
        of the last run has an open run. After an outage of the cluster, a pause of the schedule or the pause of all agents,
        the missed times create one run, for the latest of them.
        Needs a key with write on a prefix of the id. Revoking the key of the last PUT removes the schedule.
        The schedules of one tenant can have 128 MiB. Each counts 1 KiB, plus its input and its metadata. Unknown fields get 400.
      parameters:
        - $ref: "#/components/parameters/IfAbsent"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NewSchedule"}
      responses:
        "200": {$ref: "#/components/responses/Schedule"}
        "201": {$ref: "#/components/responses/Schedule"}
        default: {$ref: "#/components/responses/Problem"}
    get:
      operationId: getSchedule
      tags: [schedules]
      summary: A schedule with its next times.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200": {$ref: "#/components/responses/Schedule"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteSchedule
      tags: [schedules]
      summary: Remove a schedule. Its runs stay.
      description: Needs write or delete on a prefix of the id.
      responses:
        "204": {description: The schedule does not exist now.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/streams:
    get:
      operationId: listStreams
      tags: [streams]
      summary: List the plain streams that the caller's prefixes cover, in order of their names. Runs are not listed.
      parameters:
        - {name: prefix, in: query, description: The beginning of the name., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: cursor, in: query, description: The nextCursor of the previous page., schema: {type: string}}
      responses:
        "200":
          description: A page of streams.
          content:
            application/json:
              schema:
                type: object
                required: [streams]
                properties:
                  streams:
                    type: array
                    items:
                      type: object
                      required: [name, contentType]
                      properties:
                        name: {type: string}
                        contentType: {type: string}
                        gone: {type: boolean, description: "The stream is deleted, but forks still read its messages."}
                  nextCursor: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/stream/{name}:
    parameters: &stream
      - name: name
        in: path
        required: true
        description: >-
          The stream's name. It can contain slashes, sent as they are or as %2F. The
          stream runs/<runId> is the run with that id.
        schema: {type: string, minLength: 1, maxLength: 512}
    put: &createStream
      operationId: createStream
      tags: [streams]
      summary: "Create a stream, or find the existing one."
      description: >-
        A part of the Durable Streams protocol. The status is 200 if a stream with the same
        configuration exists.
      parameters:
        - $ref: "#/components/parameters/IfAbsent"
        - {name: Stream-TTL, in: header, description: How many seconds the stream is kept after the last read or write., schema: {type: string}}
        - {name: Stream-Expires-At, in: header, description: "The time at which the stream expires, even if it is in use. Cannot be used together with Stream-TTL.", schema: {type: string}}
        - {name: Stream-Closed, in: header, description: "With true, the new stream is closed.", schema: {type: string}}
        - {name: Stream-Forked-From, in: header, description: The path of the stream to fork., schema: {type: string}}
        - {name: Stream-Fork-Offset, in: header, description: "The offset at which the fork leaves that stream. Default: the stream's tail.", schema: {type: string}}
        - {name: Stream-Fork-Sub-Offset, in: header, description: How many messages (JSON) or bytes after that offset the fork leaves the stream., schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/StreamRunEpoch"
        - $ref: "#/components/parameters/RunHolder"
        - $ref: "#/components/parameters/RunLeaseMs"
        - {name: Run-Thread, in: header, description: "Only for runs: the run's thread. An existing run must belong to this thread.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: Run-Takeover-Ms, in: header, description: "Only for runs: how long the run waits for another holder.", schema: {type: integer, minimum: 0, maximum: 86400000, default: 0}}
      requestBody: &messages
        description: JSON or bytes. Each element of a JSON array is one message.
        content:
          "*/*": {schema: {}}
      responses:
        "200": {description: The stream existed already., headers: &stands {Stream-Next-Offset: {schema: {type: string}}, Stream-Closed: {schema: {type: string, enum: ["true"]}}, Runlog-Token: {$ref: "#/components/headers/Token"}}}
        "201": {description: The stream is new., headers: {<<: *stands, Location: {schema: {type: string}}}}
        default: {$ref: "#/components/responses/Problem"}
    post: &appendStream
      operationId: appendStream
      tags: [streams]
      summary: Append to a stream, close it, or do both in one step.
      parameters:
        - {name: Stream-Closed, in: header, schema: {type: string}}
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/ExpectedOffset"
        - {name: Stream-Seq, in: header, description: Must be greater than the last Stream-Seq of the stream. The values are compared byte by byte., schema: {type: string, maxLength: 256}}
        - {name: Producer-Id, in: header, description: A request has all three producer headers or none., schema: {$ref: "#/components/schemas/Id"}}
        - {name: Producer-Epoch, in: header, schema: {$ref: "#/components/schemas/Number"}}
        - {name: Producer-Seq, in: header, description: "The number of the producer's request, counted from 0.", schema: {$ref: "#/components/schemas/Number"}}
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/StreamRunEpoch"
        - $ref: "#/components/parameters/RunHolder"
        - $ref: "#/components/parameters/RunLeaseMs"
      requestBody: *messages
      responses:
        "200": {description: The messages of a producer were appended., headers: &produced {<<: *stands, Producer-Epoch: {$ref: "#/components/headers/Count"}, Producer-Seq: {$ref: "#/components/headers/Count"}}}
        "204": {description: "The messages were appended, the stream was closed, or the producer's request is a duplicate.", headers: *produced}
        default: {$ref: "#/components/responses/Problem"}
    get: &getStream
      operationId: getStream
      tags: [streams]
      summary: "Read a stream once, or follow it live."
      parameters:
        - {name: offset, in: query, description: "-1 (the beginning), now (the tail), or an offset from an earlier response. Required for live reads.", schema: {type: string}}
        - {name: live, in: query, schema: {type: string, enum: [long-poll, sse]}}
        - {name: cursor, in: query, description: The cursor from the last response., schema: {type: string}}
        - $ref: "#/components/parameters/IfNoneMatch"
      responses:
        "200":
          description: "The messages from the offset, as many as fit into one response."
          headers:
            <<: *stands
            Stream-Up-To-Date: {schema: {type: string, enum: ["true"]}}
            Stream-Cursor: {$ref: "#/components/headers/Count"}
            Stream-SSE-Data-Encoding: {schema: {type: string, enum: [base64]}}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            "*/*": {schema: {}}
            text/event-stream:
              schema: {type: string, description: "Events named data, each followed by one event named control. Comments are heartbeats."}
        "204": {description: "A long poll that found nothing new, or the end of a closed stream.", headers: *stands}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
    delete: &deleteStream
      operationId: deleteStream
      tags: [streams]
      summary: Delete a stream. Its forks keep the messages that they share with it.
      parameters:
        - $ref: "#/components/parameters/StreamRunEpoch"
      responses:
        "204": {description: It is deleted.}
        default: {$ref: "#/components/responses/Problem"}
    options: &optionsStream
      operationId: optionsStream
      tags: [streams]
      summary: The preflight request that a browser sends before it uses a stream of another origin.
      responses:
        "204": {description: "Any origin may use streams, with the headers named here."}
  /streams/{name}:
    parameters: *stream
    put: {<<: *createStream, operationId: createStreamAtAlias}
    post: {<<: *appendStream, operationId: appendStreamAtAlias}
    get: {<<: *getStream, operationId: getStreamAtAlias}
    delete: {<<: *deleteStream, operationId: deleteStreamAtAlias}
    options: {<<: *optionsStream, operationId: optionsStreamAtAlias}
  /v1/access:
    get:
      operationId: getAccess
      tags: [access]
      summary: Who is calling.
      parameters:
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The caller's key, and what the credential allows. `open` is true if the node has no access control.
          content:
            application/json:
              schema:
                type: object
                required: [open]
                properties:
                  open: {type: boolean}
                  key: {type: string, description: "The id of the key, or of the key that signed the ticket."}
                  node: {type: string, description: "The id of a node that showed its certificate."}
                  name: {type: string}
                  sub: {type: string}
                  grants: {type: array, items: {$ref: "#/components/schemas/Grant"}}
                  expiresAt: {type: integer, format: int64, description: "ms since 1970. Absent: the credential does not expire."}
                  level: {type: integer, format: int32, description: "The level of the cluster."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tickets:
    post:
      operationId: createTicket
      tags: [access]
      summary: Sign a ticket with the caller's key.
      description: The node writes nothing, and needs no leader.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [grants]
              properties:
                grants: {type: array, minItems: 1, maxItems: 16, items: {$ref: "#/components/schemas/Grant"}}
                expiresInMs: {type: integer, minimum: 1, maximum: 86400000, default: 3600000}
                sub: {type: string, maxLength: 256, description: "For the audit log."}
      responses:
        "201":
          description: The ticket.
          content:
            application/json:
              schema:
                type: object
                required: [ticket, expiresAt]
                properties:
                  ticket: {type: string}
                  expiresAt: {type: integer, format: int64}
        default: {$ref: "#/components/responses/Problem"}
  /v1/keys:
    get:
      operationId: listKeys
      tags: [access]
      summary: The keys that the caller has created. With `operate`, all keys.
      responses:
        "200":
          description: The keys, without their secrets.
          content:
            application/json:
              schema:
                type: object
                required: [keys]
                properties:
                  keys:
                    type: array
                    items:
                      type: object
                      required: [id, grants, createdAt]
                      properties:
                        id: {type: string}
                        name: {type: string}
                        grants: {type: array, items: {$ref: "#/components/schemas/Grant"}}
                        creator: {type: string, description: "The key that created it. Absent: a root key."}
                        createdAt: {type: integer, format: int64}
                        expiresAt: {type: integer, format: int64}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: createKey
      tags: [access]
      summary: Create a key.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [grants]
              properties:
                name: {type: string, maxLength: 256}
                grants: {type: array, minItems: 1, maxItems: 16, items: {$ref: "#/components/schemas/Grant"}}
                expiresInMs: {type: integer, format: int64, minimum: 1, maximum: 3153600000000}
      responses:
        "201":
          description: The key. It is shown only this once.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NewKey"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/keys/{id}:
    delete:
      operationId: revokeKey
      tags: [access]
      summary: Revoke a key and everything that was created with it.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "204": {description: The key is revoked.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/keys/{id}/rotate:
    post:
      operationId: rotateKey
      tags: [access]
      summary: Replace the secret of a key.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                graceMs: {type: integer, format: int64, minimum: 0, maximum: 3153600000000, default: 86400000, description: "How long the old key stays valid."}
      responses:
        "200":
          description: The new key with the same id.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NewKey"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/claims:
    post:
      operationId: claimRuns
      tags: [takeover]
      summary: Get ready runs, each with a new lease.
      description: >-
        The tenant with the fewest runs of the agent on hosts comes first, and among equals the one that was served longest ago.
        Within a tenant, the priority decides, and then the age.
        A repetition with the same Idempotency-Key gets the same runs. While a claim waits, and
        for leaseMs after it, the takeover windows of the runs that match it do not count.
        The response comes as soon as one run is ready, and can be empty before waitMs is over. A claim sees every run
        that was acknowledged before it. It gets only runs whose RUN_STARTED was written without a lease, and not one
        that continues without lease and window. A repetition ends a first attempt that still waits. So a host that
        stops can repeat its last claim with max 0, and release what it gets.
      parameters:
        - {name: instance, in: query, description: A random id of the host's process. It does not get the runs that it has given back., schema: {$ref: "#/components/schemas/Id"}}
        - {name: messageBytes, in: query, description: "A run comes without messages if those before its input have more than about this many bytes. The host reads its transcript with known instead.", schema: {type: integer, minimum: 0, maximum: 8388608}}
        - $ref: "#/components/parameters/Summarized"
        - {name: aboveChars, in: query, description: "With summarized: a run comes without messages if its transcript would have nextSummary.", schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: keepChars, in: query, description: "With aboveChars: as for the transcript.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: confirmed, in: query, description: "Keeps a host from taking over its own runs. Begin with none. If the claim would take over expired leases, it gets no runs, and the response has expired and confirmation.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: leaves, in: query, description: "With max 0: this instance takes no more runs. Its other claims end, and the wake for the next ready run is sent at once.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder]
              additionalProperties: false
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                agent: {type: string, nullable: true, minLength: 1, maxLength: 256, description: "Only runs with this name. Default: only runs without a name."}
                prefix: {type: string, nullable: true, maxLength: 256, description: The beginning of the thread id.}
                max: {type: integer, nullable: true, minimum: 0, maximum: 1000, default: 1, description: "With 0, the claim only shows that the host is alive."}
                leaseMs: {type: integer, nullable: true, minimum: 1000, maximum: 600000, default: 15000}
                waitMs: {type: integer, nullable: true, minimum: 0, maximum: 60000, default: 0}
                takeoverMs: {type: integer, nullable: true, minimum: 0, maximum: 86400000, default: 60000, description: The window for runs that have none.}
                maxTakeovers: {type: integer, nullable: true, minimum: 0, maximum: 1000000, default: 5, description: A run with more deaths against it fails.}
      responses:
        "200":
          description: The runs. There can be none.
          content:
            application/json:
              schema:
                type: object
                required: [runs]
                properties:
                  now: {type: integer, format: int64, description: "The time of the log, if the claim has got a run."}
                  clock: {type: integer, format: int64, description: "With now: the time of day, by which interrupts expire. The log's time can be ahead of it."}
                  leaps: {type: integer, format: int64, description: "With now: by how many ms the log's time has moved between the terms of leaders. If this has grown since an earlier claim, up to that much less time may have passed than now says."}
                  skippedMs: {type: integer, format: int64, description: "Only at a temporary node: the sum of its skips when the lease began."}
                  stayMs: {type: integer, format: int64, description: "How long a host may keep one of these runs while it only waits for children, if a replay would be expensive. It is absent if the agent has a concurrency, because the run would use one of those slots."}
                  waitedMs: {type: integer, format: int64, description: The leases began at least this long after the request was sent.}
                  expired:
                    type: array
                    description: "Only with confirmed: the leases that the claim would take over. Renew those that the host still has, and repeat the claim with its Idempotency-Key."
                    items:
                      type: object
                      required: [runId, epoch]
                      properties:
                        runId: {$ref: "#/components/schemas/Id"}
                        epoch: {$ref: "#/components/schemas/Number"}
                  confirmation: {type: string, description: "With expired: the value of confirmed in the repetition, if the host has none of these leases."}
                  runs:
                    type: array
                    items:
                      type: object
                      required: [runId, threadId, epoch, tail, expiresInMs, takeoverMs, takeovers]
                      properties:
                        runId: {$ref: "#/components/schemas/Id"}
                        threadId: {$ref: "#/components/schemas/Id"}
                        agent: {$ref: "#/components/schemas/Id"}
                        epoch: {$ref: "#/components/schemas/Number"}
                        tail: {$ref: "#/components/schemas/Number"}
                        expiresInMs: {$ref: "#/components/schemas/Number"}
                        takeoverMs: {$ref: "#/components/schemas/Number"}
                        takeovers: {type: integer, format: int64, description: The deaths of hosts that count against the run.}
                        callerRunId: {$ref: "#/components/schemas/Id"}
                        callerStatus: {$ref: "#/components/schemas/Status"}
                        limit: {$ref: "#/components/schemas/Limit"}
                        keepWaiting: {type: boolean}
                        priority: {$ref: "#/components/schemas/Priority"}
                        scheduledAt: {type: integer, format: int64, description: As in the run.}
                        retryOf: {type: string, description: "The failed run that this one continues. Then input, messages and createdBy are those of firstRunId."}
                        firstRunId: {type: string}
                        createdBy: {$ref: "#/components/schemas/Creator"}
                        input: {type: object, additionalProperties: true, description: "The input of RUN_STARTED. It is absent, like messages, if the response would be too large or too late."}
                        messages: {$ref: "#/components/schemas/Messages"}
                        runIds: {type: array, items: {$ref: "#/components/schemas/Id"}, description: "With messages: the runs of their branch, oldest first. It is absent if the transcript has missingRunId, or more than 500 runs."}
                        metadata: {type: object, additionalProperties: true, description: "The metadata of the run, or an empty object. If it is absent, read the run."}
                        records: {type: array, maxItems: 0, items: {type: object, additionalProperties: true}, description: "Present, like earlier, only if the host need not read the step records, because there are none."}
                        earlier: {type: array, maxItems: 0, items: {type: object, additionalProperties: true}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/lease:
    parameters:
      - $ref: "#/components/parameters/RunId"
    post:
      operationId: acquireLease
      tags: [takeover]
      summary: Acquire the run's lease. The run's epoch goes up by one.
      description: >-
        leaseMs is 1000 to 600000, default 15000. If another host has a live lease, the response is 409 lease_held, and
        waitMs waits for its end. A request that waits then gets the run, also with takeoverMs 0. steal takes it at once, and needs ifEpoch: if the run has another epoch by then, the
        response is 409 fenced. A run that is not ready, or has another agent, gives 409 not_ready.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder]
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                leaseMs: {$ref: "#/components/schemas/LeaseMs"}
                waitMs: {type: integer, minimum: 0, maximum: 60000}
                ifEpoch: {$ref: "#/components/schemas/Number"}
                steal: {type: boolean}
                retries: {type: boolean, description: "The host can continue a failed run. Without this, a run with retryOf returns 409 not_ready."}
                agent: {allOf: [{$ref: "#/components/schemas/Id"}], description: "The name of the run's agent, if it has one."}
      responses:
        "200":
          description: Granted.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Granted"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: renewLease
      tags: [takeover]
      summary: Renew the lease. Writes nothing to the log.
      description: >-
        An expired lease can be renewed until another host acquires the run. A released one gives 409 fenced. leaseMs
        stays unchanged by default.
      parameters:
        - $ref: "#/components/parameters/HolderEpoch"
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Term"}
      responses:
        "200":
          description: Renewed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Granted"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: releaseLease
      tags: [takeover]
      summary: Release the lease. Another host can then acquire the run within the takeover window.
      description: >-
        The default of takeoverMs is the run's own window, but at least 60000. After the next acquisition, the run's own
        window counts again. Releasing an ended run is no error.
      parameters:
        - $ref: "#/components/parameters/HolderEpoch"
        - {name: takeoverMs, in: query, schema: {type: integer, minimum: 0, maximum: 86400000}}
      responses:
        "204":
          description: Released.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/leases:
    put:
      operationId: renewLeases
      tags: [takeover]
      summary: >-
        Renew several leases of a host in one request. If one renewal fails, the others can
        still succeed.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder, runs]
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                leaseMs: {$ref: "#/components/schemas/LeaseMs"}
                runs:
                  type: array
                  items:
                    type: object
                    required: [runId, epoch]
                    properties:
                      runId: {$ref: "#/components/schemas/Id"}
                      epoch: {$ref: "#/components/schemas/Number"}
      responses:
        "200":
          description: The result for each run.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/LeaseAnswers"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: releaseLeases
      tags: [takeover]
      summary: "Release all runs of a holder, for a host that is about to stop."
      description: >-
        This includes runs whose lease has expired. The response leaves out a run that another host acquires at the same
        time.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder]
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                takeoverMs: {type: integer, format: int64, minimum: 0, maximum: 86400000}
      responses:
        "200":
          description: The result for each run.
          content:
            application/json:
              schema: {type: object, required: [runs], properties: {runs: {type: array, items: {$ref: "#/components/schemas/Run"}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/replay:
    parameters:
      - $ref: "#/components/parameters/RunId"
    post:
      operationId: replayRun
      tags: [takeover]
      summary: Send a run's whole event stream again. Events that the log does not have are appended.
      description: >-
        The body can stay open while the agent continues, and you can send it again at any
        time. With Accept: application/x-ndjson, the response has a line of progress whenever
        more events are durable, and empty lines meanwhile. The last line is the result or
        {"problem":{…}}.
        matched counts the stored events that are in the replay, and skipped the stored CUSTOM and RAW events that are
        not. lacking counts CUSTOM and RAW events of the replay that cannot be added any more. A line of progress is
        {through, appended, tail, token}: through is the number of finished events of the replay. A difference gives 409
        diverged, and nothing is written after it. An ended run gives 200 if it has all events of the replay, otherwise
        409 run_ended.
      parameters:
        - $ref: "#/components/parameters/RunEpoch"
      requestBody:
        required: true
        content:
          application/json: {schema: {}}
          application/x-ndjson: {schema: {type: string}}
      responses:
        "200":
          description: All events are in the log.
          content:
            application/json:
              schema:
                type: object
                required: [matched, skipped, appended, tail]
                properties:
                  matched: {$ref: "#/components/schemas/Number"}
                  skipped: {$ref: "#/components/schemas/Number"}
                  lacking: {$ref: "#/components/schemas/Number"}
                  appended: {$ref: "#/components/schemas/Number"}
                  tail: {$ref: "#/components/schemas/Number"}
                  cancelRequested: {type: boolean}
                  token: {type: string, description: The Runlog-Token of the last append. It is absent if nothing was appended.}
            application/x-ndjson: {schema: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/locks/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    post:
      operationId: acquireLock
      tags: [takeover]
      summary: Acquire a lock that nobody else holds.
      description: >-
        All locks take their epochs from one counter, so the larger epoch is always the later one. Send it to the system
        that the lock protects. An expired lock is free at once, and cannot be renewed.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder]
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                leaseMs: {$ref: "#/components/schemas/LeaseMs"}
                waitMs: {type: integer, minimum: 0, maximum: 60000}
      responses:
        "200":
          description: Granted.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Granted"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: renewLock
      tags: [takeover]
      summary: Renew a lock.
      parameters:
        - $ref: "#/components/parameters/HolderEpoch"
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Term"}
      responses:
        "200":
          description: Renewed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Granted"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: releaseLock
      tags: [takeover]
      summary: Release a lock.
      parameters:
        - $ref: "#/components/parameters/HolderEpoch"
      responses:
        "204":
          description: Released.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/agents:
    get:
      operationId: listAgents
      tags: [agents]
      summary: List the agents with open runs, a live host or settings. Needs observe and a leader.
      responses:
        "200":
          description: The agents, sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [paused, agents]
                properties:
                  paused: {type: boolean, description: All agents are paused.}
                  agents:
                    type: array
                    items:
                      allOf:
                        - $ref: "#/components/schemas/AgentSettings"
                        - type: object
                          required: [hosts, running, waiting, oldestReadyMs]
                          properties:
                            hosts: {type: integer, format: int64, description: "The holders that have a claim open, or had one within its leaseMs. A new leader counts them again."}
                            running: {type: integer, format: int64, description: The open runs without a wait.}
                            waiting: {type: object, description: The number of open runs for each reason to wait. A reason without runs is absent., additionalProperties: {type: integer, format: int64}}
                            oldestReadyMs: {type: integer, format: int64, description: "How long the oldest run that a claim could get now has waited, or 0."}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: pauseAgents
      tags: [agents]
      summary: Begin or end the pause of all agents. Needs operate.
      description: >-
        During this pause, the cluster also sends no webhook and fires no schedule. The pauses of single agents stay as they are.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [paused], additionalProperties: false, properties: {paused: {type: boolean, nullable: true}}}
      responses:
        "200":
          description: The new state.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {type: object, required: [paused], properties: {paused: {type: boolean}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/agents/{name}:
    patch:
      operationId: setAgent
      tags: [agents]
      summary: Change the settings of an agent. Needs operate.
      parameters:
        - {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
      requestBody: &agentPatch
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/AgentPatch"}
      responses: &agentSettings
        "200":
          description: The settings after the change.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/AgentSettings"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/agents/:
    patch:
      operationId: setUnnamedAgent
      tags: [agents]
      summary: Change the settings of the runs without a name. Needs operate.
      requestBody: *agentPatch
      responses: *agentSettings
  /v1/cluster:
    get:
      operationId: getCluster
      tags: [cluster]
      summary: "The nodes of the cluster, as this node sees them."
      responses:
        "200":
          description: The cluster.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/nodes:
    post:
      operationId: addNode
      tags: [cluster]
      summary: Make a node a member, or give a member other addresses.
      description: >-
        The new node must be running, because the cluster asks it for its identity. If it is
        to be a voter, it gets its vote once it has caught up. A repeated request changes
        nothing. Problems are node_refused and unavailable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [id, raft]
              properties:
                id: {type: string}
                raft: {type: string, description: "host:port that the other nodes dial."}
                http: {type: string, description: "host:port of its HTTP API."}
                voter: {type: boolean, default: true}
      responses:
        "200":
          description: The cluster with the node.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/nodes/{id}:
    delete:
      operationId: removeNode
      tags: [cluster]
      summary: Take a node out of the cluster.
      description: >-
        If the node is the leader, another node becomes the leader first. Problems are
        node_not_found, quorum_at_risk and unavailable.
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "204": {description: The node is no longer a member.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/retention:
    get:
      operationId: getRetention
      tags: [cluster]
      summary: How long ended runs are kept.
      responses:
        "200":
          description: The current setting.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Retention"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: setRetention
      tags: [cluster]
      summary: Change how long ended runs are kept.
      description: >-
        Both fields are required. Runs that the new setting does not keep are soon purged,
        and cannot be restored.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Retention"}
      responses:
        "200":
          description: The new setting.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Retention"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/archive:
    get:
      operationId: getArchive
      tags: [cluster]
      summary: The setting and the state of the archive.
      description: >-
        A read that needs the bucket gets 503 archive_unavailable within 10 s. A client that waits less sends its
        timeout in seconds as Prefer: wait=2.
      responses:
        "200":
          description: The status, with the figures of the leader.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ArchiveStatus"}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: setArchive
      tags: [cluster]
      summary: Switch the archive on or off, or change how long nodes keep their copies.
      description: >-
        A field that is absent keeps its value, but enabled or keepLocalMs must be present. If
        the archive is on afterwards, all ended runs begin to move at once. If a node does not
        see the leader's archive, the response is 409 archive_mismatch.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                enabled: {type: boolean, nullable: true, description: "false pauses writing and deleting, not reading."}
                keepLocalMs: {type: integer, format: int64, nullable: true, minimum: -1, maximum: 3153600000000, description: "How long a node keeps its copy of an archived run. -1: for ever."}
                takeOver: {type: boolean, description: "Continue after archive_conflict. It needs enabled: true."}
      responses:
        "200":
          description: The status after the change.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ArchiveStatus"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/erasure:
    get:
      operationId: getErasure
      tags: [cluster]
      summary: Where deleted content still is.
      parameters:
        - name: index
          in: query
          description: Only the deletions up to this log entry. The default includes all that were acknowledged.
          schema: {$ref: "#/components/schemas/Number"}
      responses:
        "200":
          description: Where the deleted content can still be.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Erasure"}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: startErasure
      tags: [cluster]
      summary: Make the nodes and the archive erase deleted content now.
      description: >-
        The request does not wait for the work. Repeat it with the index of the first response,
        until each state is done. The archive loses the backup of all earlier states.
      parameters:
        - name: index
          in: query
          description: Only the deletions up to this log entry. The default includes all that were acknowledged.
          schema: {$ref: "#/components/schemas/Number"}
      responses:
        "200":
          description: Where the deleted content can still be.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Erasure"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/backup:
    get:
      operationId: backup
      tags: [cluster]
      summary: A consistent copy of this node's state.
      description: >-
        If the response ends without its trailer, the backup is not complete. `runlog verify`
        checks a backup.
      parameters:
        - name: consistency
          in: query
          description: >-
            linearizable: the backup has everything that was acknowledged before the
            request. local: it has what this node has.
          schema: {type: string, enum: [linearizable, local], default: linearizable}
      responses:
        "200":
          description: The backup.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster/transfer-leadership:
    post:
      operationId: transferLeadership
      tags: [cluster]
      summary: Make another voter the leader.
      requestBody:
        required: false
        content:
          application/json:
            schema: {type: object, additionalProperties: true}
      responses:
        "204": {description: Another node is the leader.}
        default: {$ref: "#/components/responses/Problem"}
  /:
    get:
      operationId: getLinks
      tags: [service]
      summary: Links to the parts of the API.
      responses:
        "200":
          description: Links.
          content:
            application/json:
              schema:
                type: object
                required: [name, links]
                properties:
                  name: {type: string}
                  links: {type: object, additionalProperties: {type: string}}
  /openapi.json:
    get:
      operationId: getOpenAPI
      tags: [service]
      summary: This document.
      responses:
        "200":
          description: OpenAPI in JSON.
          content:
            application/json:
              schema: {type: object, additionalProperties: true, required: [openapi, paths]}
  /js/client.tgz:
    get:
      operationId: getScriptPackage
      tags: [service]
      summary: The JavaScript package that matches this node, for npm install.
      responses:
        "200":
          description: The package @runlog/client.
          content:
            application/gzip:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /python/:
    get:
      operationId: getWheelIndex
      tags: [service]
      summary: A link to the Python package that matches this node, also for pip's --find-links.
      responses:
        "200":
          description: A page with one link.
          content:
            text/html:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /python/{file}:
    get:
      operationId: getWheel
      tags: [service]
      summary: The Python package that matches this node, for pip install.
      parameters:
        - name: file
          in: path
          required: true
          description: The name that /python/ links, or client.whl for the same file.
          schema: {type: string}
      responses:
        "200":
          description: The wheel of runlog-client.
          content:
            application/zip:
              schema: {type: string, format: binary}
        default: {$ref: "#/components/responses/Problem"}
  /ui:
    get:
      operationId: getPage
      tags: [service]
      summary: The web UI that shows runs.
      responses:
        "200":
          description: The same HTML for every address of the page.
          content:
            text/html:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /ui/{path}:
    parameters:
      - {name: path, in: path, required: true, schema: {type: string}}
    get:
      operationId: getPageFile
      tags: [service]
      summary: "An address of the web UI, or one of its files."
      responses:
        "200":
          description: HTML, or a file.
          content:
            text/html:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /docs:
    get:
      operationId: getManual
      tags: [service]
      summary: Leads to the documentation of this node's version.
      responses:
        "302":
          description: The address of the first page.
        default: {$ref: "#/components/responses/Problem"}
  /docs/{page}:
    get:
      operationId: getManualPage
      tags: [service]
      summary: The documentation of this node's version, as a web page or as Markdown.
      parameters:
        - {name: page, in: path, required: true, description: "A path below docs, for example howto/monitor.md. Its Markdown is source/docs/howto/monitor.md. The page search finds sections.", schema: {type: string}}
        - {name: q, in: query, description: "For the page search: the words to look for. The first 10 words and 200 characters count.", schema: {type: string}}
      responses:
        "302":
          description: The address of the page's Markdown, if Accept begins with text/markdown.
        "200":
          description: The page.
          content:
            text/markdown:
              schema: {type: string}
            text/html:
              schema: {type: string}
        "404":
          description: There is no such page. If Accept begins with text/html, the response is a page with the search.
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /llms.txt:
    get:
      operationId: getManualIndex
      tags: [service]
      summary: An index of the documentation for coding agents.
      responses:
        "200":
          description: A relative link to the Markdown of each page.
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /healthz:
    get:
      operationId: getHealth
      tags: [service]
      summary: Whether the process is alive. The status is suspended while the node waits for disk space.
      responses:
        "200":
          description: Alive.
          content:
            application/json:
              schema: {type: object, required: [status], properties: {status: {type: string, enum: [ok, suspended]}}}
  /readyz:
    get:
      operationId: getReady
      tags: [service]
      summary: "Whether this node is ready for requests, with the result of each check."
      responses:
        "200": {$ref: "#/components/responses/Readiness"}
        "503": {$ref: "#/components/responses/Readiness"}
  /metrics:
    get:
      operationId: getMetrics
      tags: [service]
      summary: Metrics in Prometheus' text format.
      parameters:
        - {name: "name[]", in: query, description: Only the metrics with these names., schema: {type: array, items: {type: string}}}
      responses:
        "200":
          description: Metrics.
          content:
            text/plain:
              schema: {type: string}
  /v1/append:
    post:
      operationId: appendToRuns
      tags: [packages]
      summary: Append to many runs in one long request.
      description: >-
        Each line of the body is an AppendLine. Each line of the response is an AppendAnswer. Responses
        come while the body is being sent, and can have another order than the lines of different
        runs. An empty line is acknowledged with an empty line at once.
        After a problem, later lines of the run are still tried: producerSeq or expectedOffset prevents that. If the
        connection breaks, send the lines without a response again. A node can stop reading while 1,000 lines or 256 KiB
        wait for their responses, so a client that cannot read while it sends must send at most 500 lines. A request with
        a Content-Length of at most 256 KiB is read completely first, and also works through proxies that buffer. If the
        response to an empty line does not come, a proxy buffers. An idle stream gets an empty line every 15 s.
      requestBody:
        required: true
        content:
          application/x-ndjson: {schema: {type: string, description: Lines of AppendLine.}}
      responses:
        "200":
          description: The responses to the lines.
          content:
            application/x-ndjson: {schema: {type: string, description: Lines of AppendAnswer.}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/records:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getStepRecords
      tags: [packages]
      summary: "The run's step records, with their content. Needs write."
      description: >-
        More pages follow from next while next is below tail. A page can be empty.
        A new host reads with minToken or consistency=linearizable. A page also ends
        after 4 MiB of records or 64 MiB of searched events. More than 64 MiB of earlier steps give 413.
      parameters:
        - {name: from, in: query, description: The offset at which the search begins., schema: {$ref: "#/components/schemas/Number"}}
        - {name: after, in: query, description: The search begins after this offset. Cannot be used together with from., schema: {$ref: "#/components/schemas/Number"}}
        - {name: limit, in: query, description: The highest number of step records., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - name: earlier
          in: query
          description: >-
            The page that begins at offset 0 also has the steps that the run continues from earlier runs. Needs write for
            those runs, too.
          schema: {type: boolean, default: false}
        - {name: rows, in: query, description: "Each record is the array [offset, epoch, time, content], where content is the field event of the RAW event.", schema: {type: boolean, default: false}}
        - {name: joined, in: query, description: "With rows: a begin that has at most until and clock is left out if its outcome is the next record of the page and of the epoch. That row gets a fifth element, the ms since the begin.", schema: {type: boolean, default: false}}
        - {name: retried, in: query, description: "The host can continue a failed run. Without this, earlier=true returns 409 not_retryable for a retry.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/MinOffset"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of step records.
          content:
            application/json:
              schema:
                type: object
                required: [records, next, tail]
                properties:
                  records: {type: array, items: {oneOf: [{$ref: "#/components/schemas/Envelope"}, {type: array, minItems: 4, maxItems: 5, items: {}}]}}
                  next: {$ref: "#/components/schemas/Number"}
                  tail: {$ref: "#/components/schemas/Number"}
                  earlier: {type: array, items: {$ref: "#/components/schemas/EarlierStep"}}
                  retried:
                    type: array
                    description: "Only for a retry: the records of the failed runs, without their usage and without the failures that run again."
                    items:
                      type: object
                      required: [event]
                      properties:
                        event: {type: object, additionalProperties: true}
                        events: {type: array, description: The events to which the record refers., items: {$ref: "#/components/schemas/Event"}}
                        optional: {type: boolean, description: "The step began after a failure that runs again, so the agent need not call it."}
                  retriedCalls: {type: array, description: The ids of the calls that the failed runs have made., items: {type: string}}
                  retriedResults: {type: array, description: The ids of the calls whose results stay., items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/records:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThreadStepRecords
      tags: [packages]
      summary: "The step records of all runs, in the order in which the runs were created. Needs write."
      description: >-
        The last page has no cursor. A page can be empty. A cursor inside a deleted run gets 410 run_deleted.
      parameters:
        - {name: fromRun, in: query, description: "Without cursor: leaves out the runs that were created before this one. It has no effect if the thread lacks that run.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: cursor, in: query, description: The cursor of the previous page., schema: {type: string}}
        - {name: limit, in: query, description: The highest number of step records., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: A page of step records.
          content:
            application/json:
              schema:
                type: object
                required: [records]
                properties:
                  overdueRunIds: {type: array, items: {type: string}, description: "The runs of this page that retention keeps only while something needs them."}
                  records:
                    type: array
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Envelope"
                        - {type: object, required: [runId], properties: {runId: {$ref: "#/components/schemas/Id"}}}
                  cursor: {$ref: "#/components/schemas/ThreadCursor"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/first-input:
    parameters:
      - $ref: "#/components/parameters/RunId"
    get:
      operationId: getFirstInput
      tags: [packages]
      summary: The input of the run with which this run's chain of resumes and retries began.
      description: The caller needs read on both runs. The response sees all acknowledged writes.
      parameters:
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The input is {} if that run had none, and null if that run is deleted.
          content:
            application/json:
              schema:
                type: object
                required: [input]
                properties:
                  input: {type: object, additionalProperties: true, nullable: true}
                  unset: {description: "The value of runlog.unset in the metadata of that run or of its RUN_STARTED."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/wait:
    parameters:
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/HolderEpoch"
    post:
      operationId: wait
      tags: [packages]
      summary: Release the run until the first of these things happens. With waitMs, keep the run and wait in this request.
      description: >-
        A release appends the CUSTOM event runlog.waiting with {for, until}, and its change is sleeping. The wait also
        ends if the thing has happened already, or by another call from the thread. The takeover window begins only
        then.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                until: {type: integer, format: int64, nullable: true, minimum: 0, maximum: 9007199254740991, description: "Milliseconds since 1970, at most 400 days ahead. Not with waitMs."}
                message: {type: boolean, nullable: true, description: The run's inbox is not empty.}
                calls: {type: array, nullable: true, maxItems: 10000, description: One of the calls with these keys has ended., items: {type: string}}
                waitMs: {type: integer, nullable: true, minimum: 0, maximum: 60000}
      responses:
        "200":
          description: What has happened. Only with waitMs.
          content:
            application/json:
              schema:
                type: object
                required: [message, calls]
                properties:
                  message: {type: boolean}
                  calls: {type: array, items: {$ref: "#/components/schemas/Call"}}
        "204":
          description: Released.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/inbox:
    parameters:
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/HolderEpoch"
    post:
      operationId: readInbox
      tags: [packages]
      summary: Read the queued runs that this run can take. An append of the events takes them.
      description: >-
        The inbox stops before a run with a parent, a resume, a future startAt, another agent, or more than 7 MiB. It is
        empty after a cancel. The append ends the queued runs as completed, with takenBy. If the inbox has changed, it
        gets invalid_event, and the host reads the inbox again. For each run, the last event is the CUSTOM event
        runlog.taken with {runId, messages}, and transcripts add these messages. Short texts of the user also come as
        text events. A standard AG-UI client shows other messages only after it has connected again.
      requestBody:
        content:
          application/json:
            schema: {type: object, additionalProperties: true}
      responses:
        "200":
          description: The inputs of these runs, the oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [inputs, events]
                properties:
                  inputs: {type: array, items: {type: object, additionalProperties: true}}
                  events: {type: array, description: The JSON text of each event., items: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/calls:
    parameters:
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/HolderEpoch"
    post:
      operationId: call
      tags: [packages]
      summary: Create a child run for each key that has none yet.
      description: >-
        The run and the thread of a child have the same id: that of the caller's thread, a slash, and 16 characters. The
        child inherits takeoverMs and retainMs. Its value is that of the step record returned directly before its
        terminal event, or else the result of RUN_FINISHED, or null. After 4 MiB of results, further calls show as not
        ended. If the child raises an interrupt, the call goes on in the run that resumes or dismisses it. Only a cancel or a
        timeout of the caller stops its children. The host needs write on the caller's thread.
        A call with a wrong or unknown field gets no child. It ends with an error, and the other calls go on.
      parameters:
        - {name: Producer-Id, in: header, description: "With events, as for an append.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: Producer-Epoch, in: header, schema: {$ref: "#/components/schemas/Number"}}
        - {name: Producer-Seq, in: header, schema: {$ref: "#/components/schemas/Number"}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [calls]
              additionalProperties: false
              properties:
                calls:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items:
                    type: object
                    required: [key]
                    properties:
                      key: {$ref: "#/components/schemas/Id"}
                      input: {type: object, additionalProperties: true, nullable: true}
                      agent: {$ref: "#/components/schemas/Id"}
                      limit: {$ref: "#/components/schemas/Limit"}
                      timeoutMs: {type: integer, format: int64, minimum: 1, maximum: 34560000000, description: "Counts from the call, or for a deferred child from its caller's end. It includes the runs that resume the child."}
                      metadata: {type: object, additionalProperties: true, description: "The metadata of the child. With defer it can only have runlog.unset, which goes into RUN_STARTED."}
                      defer:
                        type: object
                        description: >-
                          The child waits until the caller has ended, and has no takeover window. The response has an error only if
                          the child was not created. A retry of the caller gets a copy of it.
                        additionalProperties: false
                        properties:
                          "on": {type: array, minItems: 1, items: {$ref: "#/components/schemas/Status"}, description: "After another status, the child is skipped. Default: every end."}
                events:
                  type: array
                  minItems: 1
                  items: {type: object, additionalProperties: true}
                  description: >-
                    Step records, which are appended to the caller if no child is refused. All calls must have defer, and the
                    request needs a producer. The last child and the records are one write.
      responses:
        "200":
          description: The state of each call, in the same order. If events were appended, it also has the result of that append.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
          content:
            application/json:
              schema:
                type: object
                required: [calls]
                properties:
                  calls: {type: array, items: {$ref: "#/components/schemas/Call"}}
                  firstOffset: {$ref: "#/components/schemas/Number"}
                  tail: {$ref: "#/components/schemas/Number"}
                  duplicate: {type: boolean}
                  forgotten: {type: boolean}
                  cancelRequested: {type: boolean}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/place:
    parameters:
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/HolderEpoch"
    delete:
      operationId: yieldPlace
      tags: [packages]
      summary: Give up the run's slot in its limit, and keep the lease.
      responses:
        "204":
          description: The run does not count in its limit.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: takePlace
      tags: [packages]
      summary: Take the slot back. After not_ready, the next free slot is kept for this run.
      description: >-
        After not_ready, the next free slot is kept for this run, and the host tries again.
      responses:
        "204":
          description: The run has its slot.
          headers:
            Runlog-Token: {$ref: "#/components/headers/Token"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/give-back:
    parameters:
      - $ref: "#/components/parameters/RunId"
      - $ref: "#/components/parameters/HolderEpoch"
    post:
      operationId: giveBack
      tags: [packages]
      summary: Release a run whose step records this host cannot follow.
      description: >-
        This is no takeover, and claims of the instance do not get the run again. The run fails with steps_diverged if no other live
        host claims it and its agent is not paused, or if hosts give it back for ten minutes in a row.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [instance, message]
              additionalProperties: false
              properties:
                instance: {$ref: "#/components/schemas/Id"}
                message: {type: string, minLength: 1, description: The RUN_ERROR gets its first 1024 bytes.}
      responses:
        "204": {description: Released.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cancels:
    post:
      operationId: awaitCancels
      tags: [packages]
      summary: Wait until the cancel of a holder's run is requested.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [holder]
              additionalProperties: false
              properties:
                holder: {$ref: "#/components/schemas/Id"}
                known: {type: array, nullable: true, description: Runs to leave out., items: {type: string}}
                waitMs: {type: integer, nullable: true, minimum: 0, maximum: 60000, default: 0}
      responses:
        "200":
          description: The open runs of the holder with a requested cancel.
          content:
            application/json:
              schema:
                type: object
                required: [runs]
                properties:
                  runs:
                    type: array
                    items:
                      type: object
                      required: [runId, epoch]
                      properties: {runId: {$ref: "#/components/schemas/Id"}, epoch: {$ref: "#/components/schemas/Number"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/prompt:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getPrompt
      tags: [packages]
      summary: "The conversation up to the user message of a run, for the API of a provider."
      description: >-
        It is the envelope of the run's branch, with the pictures that models have made. The response does not change while the run works.
      parameters:
        - {name: head, in: query, required: true, description: "The run. For a retry, give its firstRunId.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: format, in: query, schema: {type: string, enum: [openai, responses, anthropic, gemini], default: openai}}
        - {name: model, in: query, description: "This model gets its own replies from the step records. It needs write on the thread, or on head and the runs that have replied.", schema: {type: string}}
        - {name: maxChars, in: query, description: "A binary file counts as an estimate. The files of the newest user message are sent even above it. Of what model and resultsAt add, it counts only the reasoning that the transcript shows.", schema: {type: integer, minimum: 1000, maximum: 10000000, default: 10000000}}
        - $ref: "#/components/parameters/Summarized"
        - {name: at, in: query, description: "The number of events of head that the prompt includes. After a summary in that run, give the offset of its transcript.", schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991, default: 1}}
        - {name: resultsAt, in: query, description: "The calls get the results that resultsHead has before this offset.", schema: {$ref: "#/components/schemas/Number"}}
        - {name: resultsHead, in: query, description: "The default is head.", schema: {$ref: "#/components/schemas/Id"}}
        - {name: leftOut, in: query, description: "The attachments that a note replaces, separated by commas. Each is the first 8 hex digits of the SHA-256 of a message's id, a dot, and the index of the part. That is 0 for a picture.", schema: {type: string}}
        - {name: allFiles, in: query, description: "With false, `responses` and `gemini` have only the files that `openai` has. The default is true. If you send both `known` and `attachmentMark`, also send `allFiles=true`: otherwise `responses` has the default false.", schema: {type: boolean}}
        - {name: toolErrors, in: query, description: "With true, a failed tool has its original error instead of \"The tool failed.\", if the credential has write on its run.", schema: {type: boolean}}
        - {name: known, in: query, description: "The field known of an earlier prompt. The response leaves out the messages with which both begin.", schema: {type: string}}
        - $ref: "#/components/parameters/AttachmentMark"
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: "The prompt."
          content:
            application/json:
              schema:
                type: object
                required: [threadId, format, kept, omitted, pictures, messages]
                properties:
                  threadId: {$ref: "#/components/schemas/Id"}
                  format: {type: string, enum: [openai, responses, anthropic, gemini]}
                  kept: {type: integer, format: int64}
                  omitted: {type: integer, format: int64}
                  pictures: {type: array, description: "The ids of the activities whose pictures are in a message of the user.", items: {type: string}}
                  system: {type: string, description: "Only for anthropic and gemini, and only if there is system text."}
                  messages: {type: array, description: "For responses the input, and for gemini the contents.", items: {type: object, additionalProperties: true}}
                  messagesKept: {type: integer, format: int64, description: "So many messages of the earlier prompt come before these."}
                  known: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/threads/{threadId}/attachments:
    parameters:
      - $ref: "#/components/parameters/ThreadId"
    get:
      operationId: getThreadAttachments
      tags: [packages]
      summary: The attachments that a response has left out because of attachmentMark.
      description: >-
        The response lacks digests that no event of the thread has. It also ends after 32 MiB, so ask again for the rest.
      parameters:
        - {name: digests, in: query, required: true, description: "1 to 100 digests, separated by commas.", schema: {type: string}}
        - $ref: "#/components/parameters/MinToken"
        - $ref: "#/components/parameters/Consistency"
      responses:
        "200":
          description: The base64 texts by their digests.
          content:
            application/json:
              schema:
                type: object
                required: [attachments]
                properties:
                  attachments: {type: object, additionalProperties: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/runs/{runId}/outline:
    parameters: *projection
    get:
      operationId: getOutline
      tags: [packages]
      summary: When the run was written. A timeline can be drawn from it without reading the events.
      responses:
        "200":
          description: The outline.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema:
                type: object
                required: [runId, offset, outline]
                properties:
                  runId: {$ref: "#/components/schemas/Id"}
                  offset: {$ref: "#/components/schemas/Number"}
                  outline:
                    type: object
                    required: [epochs, activity, messages]
                    properties:
                      epochs:
                        type: array
                        description: The first event of each epoch that wrote.
                        items:
                          type: object
                          required: [epoch, startedOffset, startedAt]
                          properties:
                            epoch: {$ref: "#/components/schemas/Number"}
                            startedOffset: {$ref: "#/components/schemas/Number"}
                            startedAt: {$ref: "#/components/schemas/Number"}
                            waitsFor: {type: string, description: "The host has released the run to let it wait for this: time, message or calls."}
                            waitOffset: {$ref: "#/components/schemas/Number"}
                            waitAt: {$ref: "#/components/schemas/Number"}
                      activity:
                        type: array
                        description: >-
                          Groups of events that were written shortly after each other, at most 1024. A group ends
                          where the next one begins. Between lastAt of a group and startedAt of the next one, nothing was written.
                        items:
                          type: object
                          required: [startedOffset, startedAt, lastAt]
                          properties:
                            startedOffset: {$ref: "#/components/schemas/Number"}
                            startedAt: {$ref: "#/components/schemas/Number"}
                            lastAt: {$ref: "#/components/schemas/Number"}
                      messages:
                        type: array
                        description: The first and the last event of each text or reasoning message.
                        items:
                          type: object
                          required: [messageId, role, startedOffset, startedAt, lastOffset, lastAt]
                          properties:
                            messageId: {type: string}
                            role: {type: string}
                            startedOffset: {$ref: "#/components/schemas/Number"}
                            startedAt: {$ref: "#/components/schemas/Number"}
                            withdrawn: {type: boolean, description: The last event withdrew the message.}
                            lastOffset: {$ref: "#/components/schemas/Number"}
                            lastAt: {$ref: "#/components/schemas/Number"}
        "304": {$ref: "#/components/responses/NotModified"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/test/skip:
    post:
      operationId: skip
      tags: [testing]
      summary: Move the time of a node of runlog dev --temporary. Other nodes do not have this route.
      description: >-
        The node first waits until all runs only wait, and at most 10 s for running steps. Then its time jumps once, and it responds when
        the waits, timeouts and schedules that became due are handled. Leases and takeover windows do not move. A repetition skips again.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [ms], additionalProperties: false, properties: {ms: {type: integer, format: int64, minimum: 0, maximum: 34560000000, description: At most 400 days.}}}
      responses:
        "200":
          description: The time of the log, and the sum of all skips.
          content:
            application/json:
              schema: {type: object, required: [now, skippedMs], properties: {now: {type: integer, format: int64}, skippedMs: {type: integer, format: int64}, warning: {type: string, description: Names a run that still worked at the jump.}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/test/clock:
    post:
      operationId: awaitSkip
      tags: [testing]
      summary: A host tells a temporary node which of its runs only wait, and learns of skips.
      description: The response comes at once if round is not that of the node. Otherwise it comes with the next round, or after waitMs.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                round: {type: integer, format: int64, description: "That of the last response, or 0."}
                waiting: {type: array, items: {type: object, required: [runId, epoch], properties: {runId: {type: string}, epoch: {type: integer, format: int64}}}}
                waitMs: {type: integer, minimum: 0, maximum: 60000}
      responses:
        "200":
          description: The round, and the sum of all skips.
          content:
            application/json:
              schema: {type: object, required: [round, skippedMs], properties: {round: {type: integer, format: int64}, skippedMs: {type: integer, format: int64}}}
        default: {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: A key or a ticket. Only a secure cluster needs one.}
  parameters:
    ThreadId: {name: threadId, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    Head: {name: head, in: query, description: Only the chain of parentRunIds that ends at this run., schema: {$ref: "#/components/schemas/Id"}}
    Summarized:
      name: summarized
      in: query
      description: >-
        Returns the short conversation, in which the newest summary of the branch replaces the messages that it covers. A summary is an
        ACTIVITY_SNAPSHOT with the activityType runlog.summary, whose content has the texts "text" and "before". "before" is the id of
        the first message that stays. A transcript needs scope=branch.
      schema: {type: boolean, default: false}
    Known:
      name: known
      in: query
      allowEmptyValue: true
      description: >-
        The field known of an earlier response, or empty. The response then leaves out the first messages if they have not changed,
        and messagesKept says how many. It cannot be used with messages. For a run it needs scope=branch or scope=thread.
      schema: {type: string}
    AttachmentMark:
      name: attachmentMark
      in: query
      description: >-
        A random text. Inside JSON strings, this text and a digest of 32 characters then stand for each attachment. An attachment is
        4,096 or more characters of base64 in a field value, data or url, or in the result of a tool. Get it from the thread's
        attachments. They stay inline for a caller that may not read the
        thread. For a run it needs server-sent events, or a transcript with scope=branch or scope=thread.
      schema: {type: string, pattern: "^[A-Za-z0-9_-]{16,64}$"}
    RunId: {name: runId, in: path, required: true, schema: {$ref: "#/components/schemas/Id"}}
    At: {name: at, in: query, description: Only the events before this offset., schema: {$ref: "#/components/schemas/Number"}}
    Labels:
      name: metadata
      in: query
      description: >-
        Only runs whose metadata has a field with a value, such as user=ana. The first = ends the name. The parameter
        metadata.user=ana means the same. In the list of threads, the thread's own metadata counts. A search takes a field that the run lacks from its thread. Numbers and booleans match by their
        JSON text. Repeat the parameter for up to 16 fields, which must all match. A name has at most 128 bytes, and a value 256.
      style: form
      explode: true
      schema: {type: array, maxItems: 16, items: {type: string, pattern: "^[^=]+="}}
    MinToken: {name: minToken, in: query, description: The response includes at least the write or the read of a thread that returned this Runlog-Token., schema: {type: string}}
    MinOffset: {name: minOffset, in: query, description: The response includes at least this many of the run's events., schema: {$ref: "#/components/schemas/Number"}}
    Consistency: {name: consistency, in: query, schema: {type: string, enum: [local, linearizable], default: local}}
    ThreadPrefix: {name: threadPrefix, in: query, description: "The beginning of the id of the run's thread.", schema: {type: string, maxLength: 256}}
    IfNoneMatch: {name: If-None-Match, in: header, schema: {type: string}}
    IfAbsent: {name: If-None-Match, in: header, description: "With *, the response is 412 if the run, stream or schedule exists.", schema: {type: string}}
    IfMatch: {name: If-Match, in: header, description: "The ETag of a read that has reached the tail. If the stream has changed since, nothing is written.", schema: {type: string}}
    ExpectedOffset: {name: Expected-Offset, in: header, description: "The tail that the writer expects. With another tail, nothing is written.", schema: {$ref: "#/components/schemas/Number"}}
    RunEpoch: {name: Run-Epoch, in: header, description: The epoch of the writer's lease. Required once the run has been leased., schema: {$ref: "#/components/schemas/Number"}}
    StreamRunEpoch: {name: Run-Epoch, in: header, description: "Only for runs: the epoch of the writer's lease. If the run has another epoch, the request is rejected before any other check.", schema: {$ref: "#/components/schemas/Number"}}
    RunHolder: {name: Run-Holder, in: header, description: "Only for runs: the host that acquires the lease (PUT), or that has the lease, writes and renews it (POST).", schema: {$ref: "#/components/schemas/Id"}}
    RunLeaseMs: {name: Run-Lease-Ms, in: header, description: "Only for runs: how long the lease lasts. Requires Run-Holder.", schema: {type: integer, minimum: 1000, maximum: 600000, default: 15000}}
    HolderEpoch: {name: Run-Epoch, in: header, required: true, description: The epoch of the lease., schema: {$ref: "#/components/schemas/Number"}}
    IdempotencyKey: {name: Idempotency-Key, in: header, description: Makes the request safe to repeat., schema: {$ref: "#/components/schemas/Id"}}
  headers:
    Token: {description: "An opaque token. A read with this value as minToken sees at least the state of this response, on any node.", schema: {type: string}}
    Leader: {description: "The leader's advertised address. A follower sends it if the request has used the follower's advertised address, and no ticket.", schema: {type: string}}
    ETag: {schema: {type: string}}
    Count: {schema: {type: string, pattern: "^[0-9]+$"}}
  responses:
    Created:
      description: "The run. created tells whether this request, or an earlier attempt of it, created the run."
      headers:
        Runlog-Token: {$ref: "#/components/headers/Token"}
        Runlog-Leader: {$ref: "#/components/headers/Leader"}
        Location: {schema: {type: string}}
      content:
        application/json:
          schema:
            allOf:
              - $ref: "#/components/schemas/Run"
              - {type: object, required: [created], properties: {created: {type: boolean}, passedRunIds: {type: array, items: {type: string}, description: "The later runs that a forced retry has passed. Send their messages again."}, keptFailures: {type: object, required: [names, omitted], description: "The failed steps that a retry keeps by a guess. Only writers get names, up to 100. omitted counts the others.", properties: {names: {type: array, items: {type: string}}, omitted: {type: integer, format: int64}}}, skippedMs: {type: integer, format: int64, description: "Only at a temporary node: the sum of its skips when the lease began."}}}
    Schedule:
      description: The schedule.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Schedule"}
    NotModified: {description: "The client's copy, named by If-None-Match, is current."}
    Readiness:
      description: The checks.
      content:
        application/json:
          schema:
            type: object
            required: [ready, checks]
            properties:
              ready: {type: boolean}
              checks:
                type: array
                items:
                  type: object
                  required: [name, ok]
                  properties: {name: {type: string}, ok: {type: boolean}, detail: {type: string}}
    Problem:
      description: >-
        The reason why the request failed. The header Retry-After comes with 429 overloaded,
        503 no_space and 503 unavailable.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    Grant:
      type: object
      required: [may]
      properties:
        may:
          type: array
          minItems: 1
          items: {type: string, enum: [read, write, create, delete, keys, observe, backup, operate]}
        prefix: {type: string}
        thread: {type: string}
        run: {type: string}
        stream: {type: string}
        epoch: {type: integer, format: int64, minimum: 1}
        runs:
          type: object
          description: >-
            The values of each run that the credential creates. Needs create on a prefix or a thread. A request with another
            value, or with startAt, gets 403. Resumed runs and retries keep the values of the run that they continue.
          additionalProperties: false
          properties:
            agent: {type: string, description: An empty name stands for the hosts without one.}
            onBusy: {type: string, enum: [allow, reject, enqueue, interrupt], description: A request can always choose reject.}
            limit: {type: object, required: [key, max], properties: {key: {$ref: "#/components/schemas/Id"}, max: {type: integer, minimum: 1, maximum: 1000000}}}
            priority: {$ref: "#/components/schemas/Priority"}
            metadata: {type: object, additionalProperties: true, description: At most 4 KiB. A request can add other fields.}
    RecordedTimes:
      type: object
      description: When an imported run has happened. Statistics, filters and prices use these times. Retention, cursors and the order of runs use those of the log.
      properties:
        startedAt: {type: integer, format: int64, minimum: 1000000000000, description: "In ms since 1970. A time in the future is rejected."}
        durationMs: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    NewKey:
      type: object
      required: [id, key]
      properties:
        id: {type: string}
        key: {type: string}
        expiresAt: {type: integer, format: int64}
    Appended:
      type: object
      required: [firstOffset, tail, duplicate]
      properties:
        firstOffset: {$ref: "#/components/schemas/Number"}
        tail: {$ref: "#/components/schemas/Number"}
        duplicate: {type: boolean}
        forgotten: {type: boolean, description: "The request is a duplicate, and its offsets are no longer known. firstOffset is 0, and tail is the current tail."}
        cancelRequested: {type: boolean}
        expiresInMs: {$ref: "#/components/schemas/Number"}
    AppendLine:
      type: object
      required: [runId, events]
      additionalProperties: false
      description: One append in the body of POST /v1/append. The fields have the meaning of the parameters of a single append.
      properties:
        id: {description: A string or a number that names the line in its response.}
        runId: {$ref: "#/components/schemas/Id"}
        events: {$ref: "#/components/schemas/Events"}
        runEpoch: {$ref: "#/components/schemas/Number"}
        expectedOffset: {$ref: "#/components/schemas/Number"}
        producerId: {$ref: "#/components/schemas/Id"}
        producerEpoch: {$ref: "#/components/schemas/Number"}
        producerSeq: {$ref: "#/components/schemas/Number"}
    AppendAnswer:
      description: >-
        The response to an AppendLine: the fields of Appended and token, or problem. A problem without
        id and line ends the stream, and the lines without a response were not carried out.
      type: object
      properties:
        id: {description: The id of the line.}
        line: {type: integer, format: int64, description: "The number of the line, counted from 1, if it has no id."}
        firstOffset: {$ref: "#/components/schemas/Number"}
        tail: {$ref: "#/components/schemas/Number"}
        duplicate: {type: boolean}
        forgotten: {type: boolean}
        cancelRequested: {type: boolean}
        expiresInMs: {$ref: "#/components/schemas/Number"}
        token: {type: string, description: The value of the header Runlog-Token of a single append.}
        problem: {$ref: "#/components/schemas/Problem"}
    Cluster:
      type: object
      required: [clusterId, leader, level, nodes]
      properties:
        clusterId: {type: string}
        leader: {type: string, description: The leader's node id. It is empty while there is no leader.}
        level: {type: integer, format: int32, description: The level of commands that all members support.}
        node: {type: string, description: The id of the node that has sent this response.}
        comparedIndex: {type: integer, format: int64, description: The log entry at which this node last compared all states.}
        nodes:
          type: array
          items:
            type: object
            required: [id, http, raft, role, voter, appliedIndex, lag]
            properties:
              id: {type: string}
              http: {type: string}
              raft: {type: string}
              role: {type: string, enum: [leader, follower, candidate, stopped, unreachable, stranger]}
              voter: {type: boolean}
              holdsLevel: {type: boolean, description: It runs with --hold-level and keeps the cluster at its level.}
              instance: {type: string, description: A random id that the node gets at each start. It tells two copies of a node apart.}
              advertisedRaft: {type: string, description: "The Raft address that the node's flags give, if it is not the stored one."}
              promoting: {type: boolean, description: It gets a vote once it has caught up.}
              appliedIndex: {type: integer, format: int64}
              lag: {type: integer, format: int64, description: The number of committed entries that the node has not applied yet.}
              stateHash: {type: string, description: The hash of the node's state at comparedIndex. It is the same on all healthy nodes.}
              version: {type: string, description: "The version of the node's build, for people."}
    Granted:
      type: object
      required: [epoch, expiresInMs]
      properties:
        epoch: {$ref: "#/components/schemas/Number"}
        tail: {$ref: "#/components/schemas/Number"}
        expiresInMs: {type: integer, format: int64}
        cancelRequested: {type: boolean}
        open: {$ref: "#/components/schemas/Open"}
        skippedMs: {type: integer, format: int64, description: "Only at a temporary node: the sum of its skips when the lease began."}
    Term: {type: object, properties: {leaseMs: {$ref: "#/components/schemas/LeaseMs"}}}
    LeaseAnswers:
      type: object
      required: [runs]
      properties:
        runs:
          type: array
          items:
            type: object
            required: [runId, ok]
            properties:
              runId: {$ref: "#/components/schemas/Id"}
              ok: {type: boolean}
              code: {type: string}
              expiresInMs: {type: integer, format: int64}
              cancelRequested: {type: boolean}
    Open:
      type: object
      required: [messages, toolCalls]
      properties:
        messages: {type: array, items: {type: string}}
        toolCalls: {type: array, items: {type: string}}
    ThreadCursor: {type: string, description: "A position in a thread: the ordinal of a run, and the number of the run's events before the position.", pattern: '^c?[0-9]+\.[0-9]+$'}
    Messages: {type: array, items: {$ref: "#/components/schemas/Message"}}
    Message:
      type: object
      description: An AG-UI message.
      required: [id, role]
      additionalProperties: true
      properties:
        id: {type: string}
        role: {type: string, description: "user, assistant, tool, system, developer, reasoning or activity. Unknown roles are kept."}
        content: {$ref: "#/components/schemas/Content"}
        name: {type: string}
        toolCalls: {type: array, description: The calls of an assistant., items: {$ref: "#/components/schemas/MessageCall"}}
        toolCallId: {type: string, description: The call whose result a tool message has.}
        error: {type: string, description: Why the tool has failed.}
        activityType: {type: string}
        subagentRunId: {type: string}
        encryptedValue: {type: string, description: The signature of a provider.}
        metadata: {type: object, additionalProperties: true}
    Content:
      description: A text, a list of parts, or the object of an activity. A message that only calls tools has none.
      oneOf:
        - $ref: "#/components/schemas/Text"
        - $ref: "#/components/schemas/Parts"
        - $ref: "#/components/schemas/Activity"
    Text: {type: string}
    Parts: {type: array, items: {$ref: "#/components/schemas/Part"}}
    Activity: {type: object, additionalProperties: true}
    Part:
      type: object
      description: A part with the type text has the field text. One with image, audio, video or document has source. Unknown types are kept.
      required: [type]
      additionalProperties: true
      properties: {type: {type: string}}
    MessageCall:
      type: object
      required: [id, type, function]
      additionalProperties: true
      properties:
        id: {type: string}
        type: {type: string, description: Always function.}
        function:
          type: object
          required: [name, arguments]
          properties:
            name: {type: string}
            arguments: {type: string, description: JSON text. It is incomplete while the call is streaming.}
    MissingRunId: {type: string, description: "The run at which the chain of parentRunIds stopped, because it does not belong to the thread or was deleted."}
    Id: {type: string, minLength: 1, maxLength: 256, description: 'At most 256 bytes of UTF-8, without control characters. It cannot be "." or "..".'}
    Number: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    LeaseMs: {type: integer, format: int64, minimum: 1000, maximum: 600000}
    Status: {type: string, enum: [running, completed, waiting, cancelled, failed, lost]}
    Event:
      type: object
      description: >-
        An AG-UI event. Its other fields depend on its type: TEXT_MESSAGE_CONTENT has messageId and delta, for example.
        /docs/reference/events.md lists them. Unknown types and fields are kept.
      required: [type]
      additionalProperties: true
      properties: {type: {type: string, minLength: 1}}
    Events: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Event"}}
    # The name of a oneOf must sort after the names of its objects. Otherwise the default Java client of openapi-generator
    # drops their additional properties: see test/openapi/clients.test.js.
    EventBatch:
      description: The events of one append.
      oneOf: [{$ref: "#/components/schemas/Event"}, {$ref: "#/components/schemas/Events"}]
    # Programs in Go and TypeScript use this name with their generated clients.
    Batch: {$ref: "#/components/schemas/EventBatch"}
    Step:
      type: object
      required: [name, label, status, startedAt, offset, attempts]
      properties:
        name: {type: string, description: "The name in its records, such as outer#1/inner#1."}
        label: {type: string, description: "The name that the agent has given it, such as inner. For a tool: tool:CALL."}
        parent: {type: string, description: The name of the step around it.}
        toolCallId: {type: string, description: "The call of a step whose label begins with tool:, execute:, result: or denial:."}
        status:
          type: string
          description: "cutOff: its host has gone. interrupted: it was cut off, and must not run again."
          enum: [running, waiting, finished, failed, interrupted, cancelled, cutOff]
        startedAt: {$ref: "#/components/schemas/Number"}
        endedAt: {$ref: "#/components/schemas/Number"}
        until: {type: integer, format: int64, description: "The end of its wait, or the time of its next attempt."}
        offset: {type: integer, format: int64, description: The offset of its first record.}
        attempts:
          type: array
          description: The newest 50 attempts. One that runs or was cut off has no endedAt.
          items:
            type: object
            required: [epoch, startedAt]
            properties:
              epoch: {$ref: "#/components/schemas/Number"}
              host: {type: string}
              startedAt: {$ref: "#/components/schemas/Number"}
              endedAt: {$ref: "#/components/schemas/Number"}
              error: {type: string}
        attemptsOmitted: {$ref: "#/components/schemas/Number"}
        result: {type: string, description: "The first 2,000 bytes of the value's JSON, or of a tool's text."}
        resultBytes: {type: integer, format: int64, description: The size of the whole result.}
        error: {type: string}
        stack: {type: string}
        usage: {type: array, description: "The tokens of all attempts by model, without the steps inside it.", items: {type: object, additionalProperties: true}}
        tokensIncomplete: {type: boolean, description: A model call of the step has ended without usable final counts.}
        told: {type: string, description: "A key of the tree's told, if the host stores instructions."}
        answer:
          type: object
          description: The result of a model call of an adapter or a durable fetch. Each text has its first 2,000 bytes.
          required: [text]
          properties:
            text: {type: string}
            calls:
              type: array
              items: {type: object, required: [name, arguments], properties: {name: {type: string}, arguments: {type: string}}}
    UsageGaps:
      type: array
      description: What an incomplete sum lacks. At most 1,000. Absent if it is complete.
      items:
        type: object
        required: [reason]
        properties:
          model: {type: string, description: "As provider/model. Absent if the log does not say whose tokens are missing."}
          reason: {type: string, description: "Such as unfinished or no_price. The page HTTP API lists the reasons, and new ones can come."}
          detail: {type: string, description: "The tier, or the field of the count."}
    Tokens:
      type: object
      description: A sum over all models. The input tokens include the cached ones.
      required: [inputTokens, outputTokens, cachedInputTokens, complete]
      properties:
        inputTokens: {$ref: "#/components/schemas/Number"}
        outputTokens: {$ref: "#/components/schemas/Number"}
        cachedInputTokens: {$ref: "#/components/schemas/Number"}
        complete: {type: boolean, description: The sum is known to have the tokens of all calls that have ended.}
        gaps: {$ref: "#/components/schemas/UsageGaps"}
    CostEstimate:
      type: object
      description: What model calls have cost, at the prices that held when their run began. Absent without --prices.
      required: [usd, complete]
      properties:
        usd: {type: number, format: double, description: US dollars for the tokens that have a price.}
        complete: {type: boolean, description: usd is known to be the whole cost.}
        gaps: {$ref: "#/components/schemas/UsageGaps"}
        unpricedModels: {type: array, items: {type: string}, description: "The keys of the prices that are missing or lack a price, such as provider/model. At most 1,000."}
        unmeteredModels: {type: array, items: {type: string}, description: The models that have used tokens which nobody has counted.}
    Ranking:
      type: object
      description: >-
        The 20 most frequent messages or steps of a cause. A step is named without numbers and ids, such as order/charge or
        tool:refund. The counts of a response are exact. A sum of pages is only a lower bound if a page lacks the text and has otherRuns.
      required: [top]
      properties:
        top:
          type: array
          items: {type: object, required: [text, runs], properties: {text: {type: string}, runs: {$ref: "#/components/schemas/Number"}}}
        otherRuns: {type: integer, format: int64, description: The runs with other texts.}
    Subtotal:
      type: object
      description: The figures of an interval or a group.
      required: [runs, toolCalls, failedToolCalls, inputTokens, outputTokens, cachedInputTokens]
      properties:
        runs: {type: object, description: The number of runs for each status., additionalProperties: {$ref: "#/components/schemas/Number"}}
        queued: {type: integer, format: int64, description: Those of the running runs that have no host.}
        toolCalls: {$ref: "#/components/schemas/Number"}
        failedToolCalls: {$ref: "#/components/schemas/Number"}
        inputTokens: {$ref: "#/components/schemas/Number"}
        outputTokens: {$ref: "#/components/schemas/Number"}
        cachedInputTokens: {$ref: "#/components/schemas/Number"}
        tokensIncomplete: {type: boolean, description: Tokens may be missing. Absent if false.}
        cost: {$ref: "#/components/schemas/CostEstimate"}
        p50Ms: {type: integer, format: int64, description: The median time from a run's creation to its end. Absent if no run has ended.}
        p99Ms: {type: integer, format: int64}
    EarlierStep:
      description: A step that an earlier run has begun for an interrupt that is open again.
      type: object
      required: [runId, name, answered, records]
      properties:
        toolCallId: {type: string, description: "Only for a tool: the id of its call in the transcript of the branch."}
        originalId: {type: string, description: "The id of the call in events, if it differs."}
        runId: {type: string, description: The run in which the step first began.}
        name: {type: string, description: The name of the step in that run.}
        answered: {type: boolean, description: The branch before this run has a result for the call.}
        kept: {type: boolean, description: "The step is no tool, and its outcome counts for this run, as in a retry."}
        result: {type: object, additionalProperties: true, description: The TOOL_CALL_RESULT of a tool that has an outcome but no result in the branch.}
        records:
          type: array
          items:
            type: object
            required: [event]
            properties:
              event: {type: object, additionalProperties: true, description: The content of a step record.}
              events: {type: array, items: {type: object, additionalProperties: true}, description: The events to which the record refers.}
    Envelope:
      type: object
      required: [offset, epoch, time, event]
      properties:
        offset: {$ref: "#/components/schemas/Number"}
        epoch: {$ref: "#/components/schemas/Number"}
        time: {type: integer, format: int64, description: Milliseconds since 1970-01-01 UTC.}
        event: {$ref: "#/components/schemas/Event"}
    NewRun:
      type: object
      properties:
        runId: {type: string, nullable: true, minLength: 1, maxLength: 256, description: "Default: a new ULID."}
        threadId: {type: string, nullable: true, minLength: 1, maxLength: 256, description: "Default: the run id."}
        parentRunId: {type: string, nullable: true, minLength: 1, maxLength: 256}
        retries: {type: boolean, nullable: true, description: "With a holder: as in a request for a lease."}
        newBranch: {type: boolean, nullable: true, description: "With true, the run is its own parent, and begins an empty branch."}
        independent: {type: boolean, nullable: true, description: "With newBranch: true begins an independent job, and false an edit of the chat's first message. Default: false with onBusy interrupt, a resume, or a message with the metadata ai-sdk, and otherwise true."}
        holder: {type: string, nullable: true, minLength: 1, maxLength: 256, description: The host that acquires the run's lease.}
        leaseMs: {type: integer, nullable: true, minimum: 1000, maximum: 600000, description: Needs a holder. Default 15000.}
        takeoverMs: {type: integer, nullable: true, minimum: 0, maximum: 86400000}
        retainMs: {$ref: "#/components/schemas/RetainMs"}
        input: {type: object, additionalProperties: true, nullable: true, description: "A RunAgentInput. It becomes a part of RUN_STARTED. If a ticket without write sends it, its system and developer messages get runlog.untrusted in their metadata."}
        metadata: {type: object, additionalProperties: true, nullable: true}
        started: {type: boolean, nullable: true, description: "With false, no RUN_STARTED is written. Default true."}
        onBusy: {type: string, nullable: true, enum: [allow, reject, enqueue, interrupt, null]}
        agent: {type: string, nullable: true, minLength: 1, maxLength: 256, description: Only claims for this name get the run.}
        startAt: {type: integer, format: int64, nullable: true, minimum: 0, maximum: 9007199254740991, description: "The run waits until this time, in ms since 1970. At most 400 days ahead. The run shows it in the log's time."}
        limit: {type: object, nullable: true, allOf: [{$ref: "#/components/schemas/Limit"}]}
        keepWaiting: {type: boolean, nullable: true, description: "The run never ends as lost, however long no host is alive. It overrides takeoverMs. Children, resumed runs and retries inherit it."}
        priority: {type: string, nullable: true, enum: [high, normal, low, null], description: "The order among the ready runs of one tenant. It needs the same permission as limit. Children, resumed runs and retries inherit it."}
        recorded: {type: object, nullable: true, allOf: [{$ref: "#/components/schemas/RecordedTimes"}], description: "For a run that has happened earlier. It needs write."}
        timeoutMs:
          type: integer
          format: int64
          nullable: true
          minimum: 1
          maximum: 34560000000
          description: >-
            A new run fails with run_timeout this long after its first host has got it. The host is told as of a cancel. If it
            then appends a terminal event, the cluster writes the end instead, and returns run_ended.
        grammar: {type: string, nullable: true, enum: [strict, lenient, null]}
    Limit:
      type: object
      description: The run waits while max runs with this key have a host. The key belongs to the thread's tenant.
      required: [key, max]
      additionalProperties: false
      properties:
        key: {$ref: "#/components/schemas/Id"}
        max: {type: integer, minimum: 1, maximum: 1000000}
    Call:
      type: object
      required: [key, runId, threadId, ended]
      properties:
        key: {type: string}
        runId: {type: string, description: "The child, or the run that resumes its interrupt."}
        threadId: {type: string}
        ended: {type: boolean}
        endedAt: {$ref: "#/components/schemas/Number"}
        value: {description: What the child's agent has returned.}
        unset: {description: "The field unset of the child's last step record: the fields of a typed value that were not set."}
        types: {type: array, items: {}, description: "The fields of the value that JSON has dropped, as the child's host has listed them."}
        error: {type: string, description: Why the call has no value.}
        code: {type: string, description: "step_timeout, question_expired, or the code of the child's RUN_ERROR."}
        cause: {type: object, additionalProperties: true, description: "The cause in the child's failure record, or else that failure without its stack."}
    WaitReason: {type: string, enum: [thread, time, message, calls, caller, limit, pause, host]}
    Priority: {type: string, enum: [high, normal, low], description: A run without one counts as normal.}
    AgentSettings:
      type: object
      description: An agent and its own settings. One that is not set is absent.
      required: [agent]
      properties:
        agent: {type: string, description: The runs without a name have the empty one.}
        paused: {type: boolean}
        concurrency: {type: integer, format: int64}
        keepWaiting: {type: boolean}
    AgentPatch:
      type: object
      description: null removes a setting. At most 1,000 agents can have settings.
      additionalProperties: false
      properties:
        paused: {type: boolean, nullable: true, description: "No host gets its runs, no takeover window counts, and no wake webhook is sent. Runs that have a host go on. Timeouts go on counting."}
        concurrency: {type: integer, nullable: true, minimum: 1, maximum: 1000000, description: "The most runs on hosts, over all hosts and tenants. A child may use the slot of its caller. No run is stopped to keep this number, for example if a host comes back to a lease that has lapsed."}
        keepWaiting: {type: boolean, nullable: true, description: "As in a new run, for all runs that claims can get."}
    Run:
      type: object
      required: [runId, threadId, status, ended, epoch, tail, lease, takeoverMs, startedAt, updatedAt, grammar]
      properties:
        runId: {$ref: "#/components/schemas/Id"}
        threadId: {$ref: "#/components/schemas/Id"}
        parentRunId: {type: string}
        status: {$ref: "#/components/schemas/Status"}
        ended: {type: boolean}
        epoch: {$ref: "#/components/schemas/Number"}
        tail: {$ref: "#/components/schemas/Number"}
        lease:
          type: object
          nullable: true
          required: [holder, leaseMs, state]
          properties:
            holder: {type: string}
            leaseMs: {type: integer, format: int64}
            state: {type: string, enum: [held, lapsed, released]}
            expiresInMs: {type: integer, format: int64}
        takeoverMs: {type: integer, format: int64, nullable: true, description: "null: the run never ends by itself."}
        keepWaiting: {type: boolean, description: It overrides takeoverMs. The setting of the agent does not show here.}
        priority: {$ref: "#/components/schemas/Priority"}
        scheduledAt: {type: integer, format: int64, description: "The time for which a schedule has created the run, or the run that it inherits from, in ms since 1970."}
        recorded: {$ref: "#/components/schemas/RecordedTimes"}
        startedAt: {type: integer, format: int64}
        updatedAt: {type: integer, format: int64}
        endedAt: {type: integer, format: int64}
        terminalOffset: {$ref: "#/components/schemas/Number"}
        error:
          type: object
          required: [message]
          properties: {message: {type: string}, code: {type: string}}
        outcome: {}
        usage: {description: "That of the terminal event. If a failed, lost or cancelled run has none there, GET of the run adds that of its step records."}
        result: {}
        resultTypes: {type: array, items: {}, description: "The value of runlog.types in the metadata of RUN_FINISHED: the fields of the result that JSON has dropped."}
        cancelRequested: {type: boolean}
        grammar: {type: string, enum: [strict, lenient]}
        open:
          type: object
          required: [messages, toolCalls]
          properties:
            messages: {type: array, items: {type: string}}
            toolCalls: {type: array, items: {type: string}}
        metadata: {type: object, additionalProperties: true}
        retainMs: {$ref: "#/components/schemas/RetainMs"}
        agent: {$ref: "#/components/schemas/Id"}
        startAt: {type: integer, format: int64}
        limit: {$ref: "#/components/schemas/Limit"}
        wait:
          type: object
          description: What the run waits for, if it was created for a host to claim and has none.
          required: [for]
          properties:
            for: {$ref: "#/components/schemas/WaitReason"}
            until: {type: integer, format: int64, description: "With time: ms since 1970."}
        skipped: {type: boolean, description: "The run has ended before its turn: it was cancelled, its messages were taken, or it was deferred and not needed."}
        timeoutMs: {type: integer, format: int64, description: The timeout of the run or of its call.}
        timeoutAt: {type: integer, format: int64, description: "When it is over, in the log's time. Absent until the time has begun."}
        stoppedBy: {type: string, enum: [timeout, caller, expiry], description: "Why the cluster has stopped the run, or has closed the interrupts of a child: a timeout, a cancel above it, or an expired interrupt."}
        forced: {type: boolean, description: The run is a retry with force.}
        deferOn: {type: array, items: {$ref: "#/components/schemas/Status"}, description: The ends of its caller after which a deferred child runs.}
        callerStatus: {$ref: "#/components/schemas/Status"}
        endWaits: {type: array, items: {type: string}, description: "The statuses with which the end of this open run starts a deferred child. Before such an end, its host should wait up to 10 s for work that is still running. Lists of runs do not have it."}
        cancelWaits: {type: boolean, description: "A cancel is requested, and the end of the run lets other work begin: it has a deferred child, a limit or a schedule, or its agent has a concurrency. Its host should end it only when its own work has stopped. Only GET of one run has it."}
        retryOf: {type: string, description: The failed run that this one continues.}
        firstRunId: {type: string, description: "The run with which the chain of retries began. It gives a host the input, the history and the keys of steps."}
        createdBy: {$ref: "#/components/schemas/Creator"}
        pendingInterrupts: {type: integer, format: int64, description: "With the status waiting: how many of the run's interrupts are still pending."}
        takenBy: {$ref: "#/components/schemas/Id"}
        callerRunId: {$ref: "#/components/schemas/Id"}
        earlierHolders:
          type: array
          description: The holders before the present one, oldest first. Only the last eight are known.
          items:
            type: object
            required: [epoch, holder]
            properties: {epoch: {$ref: "#/components/schemas/Number"}, holder: {type: string}}
        summary: {$ref: "#/components/schemas/Summary"}
    NewSchedule:
      type: object
      required: [cron]
      properties:
        cron:
          type: string
          minLength: 1
          maxLength: 512
          description: >-
            Five fields: minute, hour, day, month and weekday. If day and weekday both begin without *, either one is enough.
            Or @hourly, @daily, @weekly, @monthly, or @every with a duration from 1s to 400 days, such as 1h30m. @every counts
            from the PUT that has set it. A time that a change of the clocks skips comes that much later. A time that it
            repeats comes once, unless the expression is for every hour.
        zone: {type: string, description: A name such as Europe/Berlin. The default is UTC.}
        input: {type: object, additionalProperties: true, description: "The input of each run, at most 256 KiB."}
        paused: {type: boolean, description: "If a request leaves it out, a pause stays as it is."}
        agent: {$ref: "#/components/schemas/Id"}
        limit: {$ref: "#/components/schemas/Limit"}
        priority: {type: string, enum: [high, normal, low]}
        timeoutMs: {type: integer, format: int64, minimum: 1, maximum: 34560000000}
        metadata: {type: object, additionalProperties: true}
        retainMs: {$ref: "#/components/schemas/RetainMs"}
    Schedule:
      allOf:
        - $ref: "#/components/schemas/NewSchedule"
        - type: object
          required: [scheduleId, zone, paused, next]
          properties:
            scheduleId: {type: string}
            next: {type: array, items: {type: integer, format: int64}, description: "The next three times in milliseconds since 1970-01-01 UTC, also during a pause."}
            lastRunId: {$ref: "#/components/schemas/Id"}
            blocked: {type: boolean, description: "The last run, or a retry of it, is open. Until it ends, the next times get no run. Absent if false."}
            skipped: {type: integer, format: int64, description: "How many times in a row got no run, because the last run was open or the key had expired. Absent if 0."}
            expiresAt: {type: integer, format: int64, description: "When the schedule's key expires. Later times create no run, until a PUT with another key."}
    Summary:
      type: object
      description: >-
        Only in lists with summary=true. A thread counts each call once. A run counts the calls that it has made or continued. A call
        has failed if that is its outcome in the thread. If the credential may not read the thread, the run counts alone.
      required: [title, toolCalls, failedToolCalls, inputTokens, outputTokens]
      properties:
        title: {type: string, description: "The first 120 characters of a run's user message, or of a thread's first user message. Otherwise those of the first text."}
        toolCalls: {$ref: "#/components/schemas/Number"}
        failedToolCalls: {$ref: "#/components/schemas/Number"}
        inputTokens: {$ref: "#/components/schemas/Number"}
        outputTokens: {$ref: "#/components/schemas/Number"}
        cachedInputTokens: {type: integer, format: int64, description: A part of inputTokens. Absent if 0.}
        tokensIncomplete: {type: boolean, description: "Tokens may be missing. A run's usage has the reasons. Absent if false."}
    Creator:
      type: object
      description: A credential. Only a secure cluster shows it.
      required: [key]
      properties:
        key: {type: string, description: "The id of the key, or of the key that signed the ticket."}
        sub: {type: string, description: The subject of the ticket.}
    Interrupt:
      type: object
      required: [interruptId, runId, status, interrupt]
      properties:
        interruptId: {type: string}
        runId: {$ref: "#/components/schemas/Id"}
        status: {type: string, enum: [pending, resolved, cancelled, expired]}
        interrupt:
          type: object
          additionalProperties: true
          description: >-
            As in RUN_FINISHED's outcome. After its expiresAt (ISO 8601, in UTC if it has no zone), it can only be cancelled. If
            its metadata has "runlog.needs": "write", a decision needs write on the thread, except a cancel without a payload.
            With "runlog.expects": "approval", a resolved decision gets 422 invalid_event unless payload.approved is a boolean.
        response: {description: The payload of the decision.}
        byRunId: {$ref: "#/components/schemas/Id"}
        answeredBy: {$ref: "#/components/schemas/Creator"}
        verdict: {$ref: "#/components/schemas/Verdict"}
        earlierDecisions:
          type: array
          description: The decisions after which it has reopened, the oldest first.
          items:
            type: object
            required: [runId, runStatus, decidedAt, begun]
            properties:
              runId: {$ref: "#/components/schemas/Id"}
              runStatus: {type: string, enum: [failed, lost, cancelled]}
              decidedAt: {type: integer, format: int64}
              verdict: {$ref: "#/components/schemas/Verdict"}
              response: {description: The payload.}
              answeredBy: {$ref: "#/components/schemas/Creator"}
              begun: {type: boolean, description: "False if no host has got the run, so that nothing was carried out."}
        toolCall:
          type: object
          required: [name, arguments]
          properties: {name: {type: string}, arguments: {type: string}}
          description: >-
            The call that toolCallId names, as the run that asked has stored it. A host executes this call. A thread has it only while
            the run that has resolved the interrupt is open. If its interrupts repeat the same call, they do so for at most 16 MiB.
    Verdict:
      type: string
      enum: [approved, denied, mixed, cancelled]
      description: What a decision says. A mixed one approves only some of several calls. Absent if the payload is neither a yes nor a no.
    RetainMs:
      type: integer
      format: int64
      nullable: true
      minimum: -1
      maximum: 3153600000000
      description: >-
        How long the run is kept after its end. -1: for ever. null or absent: as long as the
        cluster's retention setting says.
    Retention:
      type: object
      required: [maxAgeMs, maxRuns]
      properties:
        maxAgeMs: {type: integer, format: int64, nullable: true, minimum: 60000, maximum: 3153600000000, description: "How long a run is kept after its end. null: no limit."}
        maxRuns: {type: integer, format: int64, nullable: true, minimum: 1, maximum: 9007199254740991, description: "How many ended runs are kept. The runs that ended last are kept. null: no limit."}
        forgetAfterMs:
          type: integer
          format: int64
          nullable: true
          minimum: 86400001
          maximum: 3153600000000
          description: >-
            How long the ids of deleted and purged runs, and of empty threads, stay in use. null: for ever. A response then
            leaves it out. If a request leaves it out, it stays as it is. Once an id is forgotten, epochs begin above 1.
        suspended: {type: boolean, readOnly: true, description: The cluster was restored from a backup or recovered. No run is purged until the retention is set again.}
    ErasureState:
      type: string
      enum: [done, pending, running, failing, unreachable, blocked]
      description: "pending: the work begins later. failing: it is repeated. blocked: an operator must act."
    Erasure:
      type: object
      required: [index, nodes, archive, forks]
      properties:
        index: {type: integer, format: int64, description: The response is about the deletions up to this log entry.}
        nodes:
          type: array
          items:
            type: object
            required: [id, state]
            properties:
              id: {type: string}
              state: {$ref: "#/components/schemas/ErasureState"}
              detail: {type: string, description: "The present step, or the cause of a problem."}
        archive:
          type: object
          nullable: true
          description: null if the archive was never on.
          required: [state]
          properties:
            state: {$ref: "#/components/schemas/ErasureState"}
            detail: {type: string}
            warnings: {type: array, items: {type: string}, description: Sentences about copies that runlog cannot delete.}
        forks:
          type: array
          description: The forks that keep the events of deleted runs.
          items:
            type: object
            required: [stream, runId]
            properties:
              stream: {type: string}
              runId: {type: string}
    ArchiveStatus:
      type: object
      required: [enabled, keepLocalMs, url, backedUpIndex, backupLagMs, baseAt, archivedRuns, waitingRuns, packs, bytes,
        damagedPacks, inheritedPacks, oldestErasureAt]
      properties:
        enabled: {type: boolean}
        keepLocalMs: {type: integer, format: int64, description: "How long a node keeps its copy of an archived run. -1: for ever."}
        url: {type: string, description: The location of the archive. Empty without --archive.}
        backedUpIndex: {type: integer, format: int64, description: The last log entry that a restore reaches.}
        backupLagMs: {type: integer, format: int64, description: The age of the oldest write that the archive does not have.}
        baseAt: {type: integer, format: int64, nullable: true, description: When the newest complete copy of the state was written.}
        archivedRuns: {type: integer, format: int64}
        waitingRuns: {type: integer, format: int64, description: Ended runs that are not in the archive yet.}
        packs: {type: integer, format: int64, description: The objects that contain the archived runs.}
        bytes: {type: integer, format: int64, description: The size of the packs.}
        damagedPacks: {type: integer, format: int64, description: Packs that were found missing or changed.}
        inheritedPacks: {type: integer, format: int64, description: Packs that a restored cluster still reads in the folder of an earlier cluster.}
        oldestErasureAt: {type: integer, format: int64, nullable: true, description: The time of the oldest deletion whose content the archive may still have.}
        problem: {type: string, enum: [archive_unavailable, archive_damaged, archive_mismatch, archive_conflict], description: Absent while the archive works.}
        problemDetail: {type: string, description: The cause of the problem.}
        warnings: {type: array, items: {type: string}, description: Settings of the bucket that can destroy history or keep erased content.}
    CallOutcome:
      type: string
      enum: [succeeded, failed, waiting, denied, interrupted, open]
      description: What has become of a tool call. A call that is interrupted may have had its effect.
    ToolCall:
      type: object
      required: [toolCallId, name, arguments, status, startedOffset, startedAt]
      properties:
        toolCallId: {type: string}
        name: {type: string}
        arguments: {type: string}
        status: {type: string, enum: [streaming, called, completed, interrupted, pending]}
        outcome: {$ref: "#/components/schemas/CallOutcome"}
        parentMessageId: {type: string}
        subagentRunId: {type: string}
        startedOffset: {type: integer, format: int64}
        startedAt: {type: integer, format: int64}
        endedOffset: {type: integer, format: int64}
        endedAt: {type: integer, format: int64}
        resultOffset: {type: integer, format: int64}
        resultAt: {type: integer, format: int64}
        failed: {type: boolean, description: "Present and true if the result reports an error."}
        recordedMs: {type: integer, format: int64, description: "Only in imported runs: from the start to the result, according to the `timestamp` of these two events. Absent if one of them has none."}
        tookMs: {type: integer, format: int64, description: "How long the step of the tool has run. Absent if no step has measured it."}
        runId: {type: string, description: "With scope=branch or thread: the run that has made the call."}
        resultRunId: {type: string, description: "With scope=branch or thread: the run that has given the result, if it is a later one. resultOffset is an offset of that run."}
        ownCallId: {type: string, description: "In relatedCalls: the id of the same call in toolCalls, if this run has streamed it."}
        resultMessageId: {type: string}
        result: {description: A string or an array of content parts.}
    Problem:
      type: object
      required: [type, title, status, detail, code]
      additionalProperties: true
      description: >-
        A problem as in RFC 9457. Some codes have more fields: run_deleted has purged if retention removed it.
        thread_purged has after, next. epoch_required has currentEpoch. fenced has epoch, currentEpoch. run_ended has
        terminalOffset. offset_conflict has expected, tail. producer_gap has expectedSeq, receivedSeq. producer_fenced
        has producerEpoch, currentProducerEpoch. producer_conflict has seq. key_conflict has runId for a creation. too_many_producers has limit. invalid_event
        has index, reason. run_exists has run. thread_busy and run_active have activeRunId. queue_full has limit. not_ready has wait,
        agent, retryOf. not_retryable has reason, step, childRunId, limit. diverged has offset, stored, replayed, field, hint for common mistakes. lease_held has holder,
        expiresInMs if known. interrupt_not_pending has interruptId, interruptStatus, byRunId, toolCallId. Its interruptStatus is replaced
        if a later run has used the id of the call again, or if runlog.askedBy in the metadata of the decision names another run than
        the one that asked last, or if an approval lacks that field and the id has asked something else before. It is
        reopened if runlog.seenDecisions is not the number of its earlierDecisions. interrupt_outdated has
        interruptId, runId. too_large has what,
        limit. offset_out_of_range has offset, tail; of a thread after, cursor. stream_exists has what. stream_closed
        has tail. content_type_conflict has contentType. stream_seq_conflict has lastSeq. producer_reset has
        producerEpoch. fork_source has gone. fork_offset has tail. wake_fenced has generation. wake_claimed has holder,
        generation. bad_ack has stream, reason. too_many_subscriptions has what, limit. changes_gone has from, first,
        tail. unauthenticated has reason: missing, invalid or expired. forbidden has needs: the missing grant, or key if
        a ticket is not enough. It has member if only that field of the request is rejected. origin_refused has header. bad_request has in, name. archive_mismatch has node.
        precondition_failed has excluded if If-None-Match is the cause. node_refused has unreachable if the leader and the node
        cannot reach each other, so that a later request can succeed.
      properties:
        type: {type: string, pattern: "^urn:runlog:problem:"}
        title: {type: string}
        status: {type: integer, format: int32}
        detail: {type: string}
        code:
          type: string
          enum: [run_not_found, run_deleted, epoch_required, fenced, run_ended, offset_conflict, producer_gap,
            producer_fenced, producer_conflict, key_conflict, too_many_producers, invalid_event, run_exists, has_children, thread_busy, not_ready, queue_full,
            precondition_failed, not_retryable, thread_not_found, schedule_not_found,
            lease_held, diverged, stale_verdict, run_active, too_large, offset_out_of_range, interrupt_not_pending, interrupt_outdated, changes_gone, origin_refused, thread_purged, bad_request, not_found,
            method_not_allowed, unsupported_media_type, overloaded, no_space, unavailable, outcome_unknown, internal,
            stream_not_found, stream_gone, stream_exists, stream_closed, content_type_conflict, stream_seq_conflict,
            producer_reset, fork_source, fork_offset, stream_name_taken, fork_source_gone, subscription_not_found,
            subscription_exists, wake_fenced, wake_claimed, nothing_pending, bad_ack, too_many_subscriptions,
            upgrade_pending, package_outdated, unauthenticated, forbidden, key_not_found, node_not_found, node_refused, quorum_at_risk,
            archive_unavailable, archive_damaged, archive_mismatch]

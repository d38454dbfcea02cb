package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// toolsFold computes the history of a run's tool calls. If a call appears only in a message (of a snapshot or of the
// run's input), the run did not make it, and it is not listed. But a listed call can get its result from such a message.
//
// "The client" is the published AG-UI client, which runs in a frontend and can execute tools there. A call that comes as *_CHUNK
// events is a stream, and ends when its stream does. A host can withdraw a call, which removes it from the history.
type toolsFold struct {
	ids    uniqueIDs         // replaces an id that is used again for another call
	chunks agui.ChunkStreams // the open streams of *_CHUNK events
	list   []*toolCall       // in the order in which they were started
	byID   map[string]*toolCall
	// started contains the calls that the current run started, as in the client's own list.
	started []*toolCall
	run     string // JSON string: the thread's current run; "" if the fold is for one run
	bytes   int    // the sum of the sizes of all calls: see [toolCall.size]

	outcomes            outcomeTracker[string] // by the key of a call's id
	continuesEarlierRun bool                   // see [RelatedCalls.NeedsEarlierRuns]
	// forTally keeps neither the arguments nor the result of a call after its TOOL_CALL_RESULT. It is not in checkpoints.
	forTally bool
}

// toolCall is one call. Its string fields are JSON strings, or "" if absent.
type toolCall struct {
	id, name, parent, subagent string
	args                       []byte // body of a JSON string
	showRecorded               bool   // not in checkpoints: see [ShowRecorded]
	started                    moment
	ended                      *moment
	resulted                   *moment
	resultMessageID            string
	result                     string // JSON value; "" if the result had no content
	interrupted                bool   // the cluster closed it
	failed                     bool   // its result reports an error
	took                       stepDuration
	provisional                bool       // only a snapshot has its result, so a later snapshot or event can replace that
	startStamp, endStamp       stamp      // of the events that started it and gave its result
	pending                    bool       // its run ended, and the client must send the result
	run, resultRun             string     // for a thread: the runs that made it and gave its result
	inRun                      bool       // it is in toolsFold.started
	restarted                  bool       // it was started again and has no new arguments yet
	resultKind                 resultKind // of its newest result, whatever the decision
	laterUses                  []laterUse
}

// size estimates the serialised size of the call in bytes. overhead stands for the fixed parts, such as the names of fields.
func (c *toolCall) size() int {
	size := 2*chat.Overhead + len(c.id) + len(c.name) + len(c.parent) + len(c.subagent) +
		len(c.args) + len(c.result) + len(c.resultMessageID) + len(c.run) + len(c.resultRun)
	for _, use := range c.laterUses {
		size += len(use.run)
	}
	return size
}

// moment is the position and time of an event.
type moment struct {
	offset event.Offset
	at     event.Time
}

func newTools() *toolsFold {
	t := &toolsFold{byID: make(map[string]*toolCall)}
	t.ids.reset()
	return t
}

// Apply processes one record.
func (t *toolsFold) Apply(r event.Record) {
	var f agui.Event
	if !f.Parse(r.Raw) {
		return
	}
	t.ids.apply(&f)
	t.apply(&f, moment{r.Offset, r.Time})
}

// apply processes an event whose ids are unique. f.Get returns a field as JSON, and f.Key returns its decoded text.
func (t *toolsFold) apply(f *agui.Event, now moment) {
	expanded := t.chunks.Apply(f) // a rejected chunk has no stream and closes none, so it changes nothing
	for _, stream := range expanded.Closed {
		if stream.Kind == agui.StreamTool {
			t.end([]byte(stream.Key), now)
		}
	}
	if expanded.Stream != nil {
		t.chunk(f, expanded, now)
		return
	}
	switch f.Type {
	case event.TypeRaw:
		t.applyStepRecord(f.Raw)
	case event.TypeToolCallStart:
		t.start(string(f.Get(agui.FieldToolCallID)), string(f.Get(agui.FieldToolCallName)),
			string(f.Get(agui.FieldParentMessageID)), string(f.Get(agui.FieldSubagent)), now, stampOf(f))
	case event.TypeToolCallArgs:
		t.appendArguments(f.Key(agui.FieldToolCallID), f.Body(agui.FieldDelta))
	case event.TypeToolCallEnd:
		t.end(f.Key(agui.FieldToolCallID), now)
		// The event's metadata marks the call as withdrawn.
		if f.Withdraws() {
			t.withdraw(string(f.Key(agui.FieldToolCallID)))
		}
	case event.TypeToolCallResult:
		t.applyResult(f, now)
	case event.TypeRunStarted:
		t.leaveRun()
		// A retry withdraws the calls that the failed run has left unfinished.
		t.ids.withdrawLeftoverCalls(f, t.withdraw)
		t.applyDecisions(decisionsOnCalls(f))
		// The results of tools that the frontend has executed come in the messages of the input.
		t.inputResults(scan.Field(f.Get(agui.FieldInput), "messages"), now)
	// A CUSTOM event can bring messages from the run's inbox. They count like those of an input.
	case event.TypeCustom:
		t.inputResults(takenMessages(f), now)
	case event.TypeMessagesSnapshot:
		t.snapshotArguments(f)
		t.snapshotResults(f, now)
	case event.TypeRunFinished:
		t.finish(f.Get(agui.FieldOutcome))
	}
	if f.Type.Terminal() {
		end := t.endOfRun(f, now.offset)
		t.outcomes.endRun(t.run, &end)
	}
}

// applyDecisions records the decisions with which a run begins.
func (t *toolsFold) applyDecisions(decisions []decision) {
	t.continuesEarlierRun = t.continuesEarlierRun || len(decisions) > 0
	for _, id := range t.outcomes.beginRun(decisions) {
		if c := t.byID[id]; c != nil {
			t.useInRun(c)
		}
	}
}

// openCalls returns the calls that the current run has streamed and left without a result.
func (t *toolsFold) openCalls() (calls []Call) {
	for _, c := range t.started {
		if c.resulted == nil {
			calls = append(calls, callWith(c.id, c.name, c.args))
		}
	}
	return calls
}

// chunk applies a *_CHUNK event. s says which stream it belongs to, whether it starts that stream, and whether it has content.
func (t *toolsFold) chunk(f *agui.Event, s agui.Expansion, now moment) {
	if s.Stream.Kind != agui.StreamTool {
		return
	}
	if s.Start {
		t.start(s.Stream.ID, s.Stream.Name, s.Stream.Parent, s.Stream.Subagent, now, stampOf(f))
	}
	if s.Content {
		t.appendArguments([]byte(s.Stream.Key), f.Body(agui.FieldDelta))
	}
}

// start adds a call, or opens an existing one again. The next arguments then replace the old ones, as in the
// transcript. now is the event's place and time in the log, and timestamp is the time that the event itself states.
func (t *toolsFold) start(id, name, parent, subagent string, now moment, timestamp stamp) {
	c := t.byID[jsonbytes.KeyOf(id)]
	if c == nil {
		c = &toolCall{id: id, name: name, parent: parent, subagent: subagent, run: t.run, started: now, startStamp: timestamp}
		t.byID[jsonbytes.KeyOf(id)] = c
		t.list = append(t.list, c)
		t.bytes += c.size()
		if previous := t.byID[previousCall(t.ids.reused, jsonbytes.KeyOf(id))]; previous != nil && previous.resulted == nil {
			t.outcomes.abandon(jsonbytes.KeyOf(previous.id))
		}
		t.outcomes.begin(jsonbytes.KeyOf(id))
	} else {
		if !c.inRun {
			t.resume(c, now)
		}
		t.bytes += len(name) - len(c.name)
		c.name = name
		// The old arguments are replaced if the call had ended, or is from an earlier run. A repeated start of an open call keeps them.
		c.restarted = c.restarted || c.ended != nil || !c.inRun
		c.ended = nil
	}
	if !c.inRun {
		c.inRun = true
		t.started = append(t.started, c)
	}
}

// resume records that the current run streams a call of an earlier run again.
func (t *toolsFold) resume(c *toolCall, now moment) {
	t.outcomes.resume(jsonbytes.KeyOf(c.id))
	if use := t.useInRun(c); use != nil {
		use.isStreamed, use.startedAt = true, now.offset
	}
}

func (t *toolsFold) appendArguments(key, body []byte) {
	if c := t.byID[string(key)]; c != nil {
		if c.restarted {
			t.dropArguments(c)
			c.restarted = false
		}
		c.args = append(c.args, body...)
		t.bytes += len(body)
	}
}

func (t *toolsFold) dropArguments(c *toolCall) {
	t.bytes -= len(c.args)
	c.args = nil
}

func (t *toolsFold) end(key []byte, now moment) {
	if c := t.byID[string(key)]; c != nil && c.ended == nil {
		c.ended = &now
	}
}

// applyResult adds the result of a call. Only the first result counts, but a repeated message can correct it. If the
// call has failed, was interrupted or was denied, a later run can also replace its result.
func (t *toolsFold) applyResult(f *agui.Event, now moment) {
	c, message := t.byID[string(f.Key(agui.FieldToolCallID))], string(f.Get(agui.FieldMessageID))
	t.continuesEarlierRun = t.continuesEarlierRun || c == nil
	// Ignore the result of an unknown call. Also ignore the result "interrupted", which the cluster gives each open call when it
	// ends a run, if a snapshot already has the call's real result.
	if c == nil || t.ids.interruptsCompletedCall(f) {
		return
	}
	corrects := message != "" && message == c.resultMessageID
	facts, kind := t.outcomes.facts(jsonbytes.KeyOf(c.id)), resultKindOfEvent(f)
	hasSucceededEarlier := facts.result.isSuccess() && c.resultRun != t.run
	replaces := !facts.result.isSuccess() && c.resultRun != t.run
	if c.resulted != nil && !c.provisional && !corrects && !replaces || hasSucceededEarlier && facts.judge(kind) == resultDenial {
		return
	}
	content := f.Get(agui.FieldContent)
	if t.forTally {
		t.dropArguments(c)
		content = nil
	}
	t.setResult(c, message, content, kind, now)
	c.interrupted = string(scan.Field(f.Get(agui.FieldMetadata), "interrupted")) == "true"
	c.failed, c.endStamp = event.MarksFailure(f.Get(agui.FieldMetadata)), stampOf(f)
	if c.interrupted && c.ended == nil {
		c.ended = &now
	}
}

func (t *toolsFold) setResult(c *toolCall, messageID string, content []byte, kind resultKind, now moment) {
	t.outcomes.facts(jsonbytes.KeyOf(c.id)).setResult(kind, c.resulted != nil && c.resultRun == t.run)
	t.useInRun(c)
	t.bytes += len(content) + len(messageID) + len(t.run) - len(c.result) - len(c.resultMessageID) - len(c.resultRun)
	c.resulted, c.pending, c.provisional, c.resultRun = &now, false, false, t.run
	c.resultMessageID, c.result, c.resultKind = messageID, string(content), kind
}

// leaveRun forgets which calls the current run has started, because another run begins.
func (t *toolsFold) leaveRun() {
	for _, c := range t.started {
		c.inRun = false
	}
	t.started = t.started[:0]
}

// finish marks the calls for which the client must send results after a RUN_FINISHED. After a success, these are the
// calls that the outcome names. If it names none, they are the run's calls without a result. After an interrupt, they
// are the calls that the interrupts name. After a cancel there are none.
func (t *toolsFold) finish(outcome []byte) {
	switch kind := scan.Field(outcome, "type"); string(jsonbytes.KeyBytes(kind)) {
	case "cancelled":
	case "interrupt":
		it := scan.Elements(scan.Field(outcome, "interrupts"))
		for v, ok := it.Next(); ok; v, ok = it.Next() {
			t.markPending(scan.Field(v, "toolCallId"))
		}
	default:
		named := scan.Elements(scan.Field(outcome, "pendingToolCallIds"))
		v, more := named.Next()
		// No calls are named, or the outcome is missing or has an unknown type.
		if !more || string(jsonbytes.KeyBytes(kind)) != "success" {
			for _, c := range t.started {
				c.pending = c.resulted == nil
			}
			return
		}
		for ; more; v, more = named.Next() {
			t.markPending(v)
		}
	}
}

// markPending marks a call without a result as one for which the client must send it. id is a JSON value.
func (t *toolsFold) markPending(id []byte) {
	if !scan.IsString(id) {
		return
	}
	if c := t.byID[string(jsonbytes.KeyBytes(id))]; c != nil && c.resulted == nil {
		c.pending = true
	}
}

// stamp is the timestamp field of an event.
type stamp struct {
	at  event.Time
	set bool
}

func stampOf(f *agui.Event) stamp {
	at, ok := imports.ParseTimestamp(f.Get(agui.FieldTimestamp))
	return stamp{at, ok}
}

// Size estimates the serialised size in bytes.
func (t *toolsFold) Size() int { return t.bytes + chat.Overhead }

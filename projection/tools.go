package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// toolsFold computes the history of a run's tool calls. If a call appears only in a message (of a snapshot or of the
// run's input), the run did not make it, and it is not listed. But a listed call can get its result from such a message.
type toolsFold struct {
	names naming
	lanes lanes
	list  []*toolCall // in the order in which they were started
	byID  map[string]*toolCall
	// started contains the calls that the current run started, as in the client's own list.
	started []*toolCall
	run     string // JSON string: the thread's current run; "" if the fold is for one run
	bytes   int
}

// toolCall is one call. String members are JSON strings, or "" if absent.
type toolCall struct {
	id, name, parent, sub string
	args                  []byte // body of a JSON string
	showRecorded          bool   // not in checkpoints: see [ShowRecorded]
	started               moment
	ended                 *moment
	resulted              *moment
	resultMessageID       string
	result                string // JSON value; "" if the result had no content
	interrupted           bool   // the cluster closed it
	failed                bool   // its result reports an error
	provisional           bool   // only a snapshot has its result, so a later snapshot or event can replace that
	startStamp, endStamp  stamp  // of the events that started it and gave its result
	pending               bool   // its run ended, and the client must send the result
	run, resultRun        string // for a thread: the runs that made it and answered it
	inRun                 bool   // it is in toolsFold.started
	again                 bool   // it was started again and has no new arguments yet
}

func (c *toolCall) size() int {
	return 2*overhead + len(c.id) + len(c.name) + len(c.parent) + len(c.sub) +
		len(c.args) + len(c.result) + len(c.resultMessageID) + len(c.run) + len(c.resultRun)
}

// moment is the position and time of an event.
type moment struct {
	offset event.Offset
	at     event.Time
}

func newTools() *toolsFold {
	t := &toolsFold{byID: make(map[string]*toolCall)}
	t.names.reset()
	return t
}

// Apply processes one record.
func (t *toolsFold) Apply(r event.Record) {
	var f fields
	if !f.parse(r.Raw) {
		return
	}
	t.names.take(&f)
	t.take(&f, moment{r.Offset, r.Time})
}

// take processes an event whose ids are unique.
func (t *toolsFold) take(f *fields, now moment) {
	s := t.lanes.take(f) // a rejected chunk has no lane and closes none, so it changes nothing
	for _, ln := range s.closed {
		if ln.kind == streamTool {
			t.end([]byte(ln.key), now)
		}
	}
	if s.lane != nil {
		t.chunk(f, s, now)
		return
	}
	switch f.typ {
	case event.TypeToolCallStart:
		t.start(string(f.get(fToolCallID)), string(f.get(fToolCallName)),
			string(f.get(fParentMessageID)), string(f.get(fSubagent)), now, f.stamp())
	case event.TypeToolCallArgs:
		t.arguments(f.key(fToolCallID), f.body(fDelta))
	case event.TypeToolCallEnd:
		if t.end(f.key(fToolCallID), now); f.withdraws() {
			t.withdraw(string(f.key(fToolCallID)))
		}
	case event.TypeToolCallResult:
		t.result(f, now)
	case event.TypeRunStarted:
		t.leaveRun()
		t.names.withdrawLeftoverCalls(f, t.withdraw)
		t.inputResults(scan.Member(f.get(fInput), "messages"), now)
	case event.TypeCustom:
		t.inputResults(f.takenMessages(), now)
	case event.TypeMessagesSnapshot:
		t.snapshotResults(f, now)
	case event.TypeRunFinished:
		t.finish(f.get(fOutcome))
	}
}

func (t *toolsFold) chunk(f *fields, s step, now moment) {
	if s.lane.kind != streamTool {
		return
	}
	if s.start {
		t.start(s.lane.id, s.lane.name, s.lane.parent, s.lane.sub, now, f.stamp())
	}
	if s.content {
		t.arguments([]byte(s.lane.key), f.body(fDelta))
	}
}

// start adds a call, or opens an existing one again. The next arguments then replace the old ones, as in the
// transcript.
func (t *toolsFold) start(id, name, parent, sub string, now moment, at stamp) {
	c := t.byID[keyOf(id)]
	if c == nil {
		c = &toolCall{id: id, name: name, parent: parent, sub: sub, run: t.run, started: now, startStamp: at}
		t.byID[keyOf(id)] = c
		t.list = append(t.list, c)
		t.bytes += c.size()
	} else {
		t.bytes += len(name) - len(c.name)
		c.name = name
		c.again = c.again || c.ended != nil || !c.inRun
		c.ended = nil
	}
	if !c.inRun {
		c.inRun = true
		t.started = append(t.started, c)
	}
}

func (t *toolsFold) arguments(key, body []byte) {
	if c := t.byID[string(key)]; c != nil {
		if c.again {
			t.bytes -= len(c.args)
			c.args, c.again = nil, false
		}
		c.args = append(c.args, body...)
		t.bytes += len(body)
	}
}

func (t *toolsFold) end(key []byte, now moment) {
	if c := t.byID[string(key)]; c != nil && c.ended == nil {
		c.ended = &now
	}
}

// result adds the result of a call. Only the first result counts, but a repeated message can correct it. If the
// call has failed or was interrupted, a later run can also replace its result.
func (t *toolsFold) result(f *fields, now moment) {
	c, message := t.byID[string(f.key(fToolCallID))], string(f.get(fMessageID))
	if c == nil || t.names.closesCompleted(f) {
		return
	}
	corrects, replaces := message != "" && message == c.resultMessageID, (c.failed || c.interrupted) && c.resultRun != t.run
	if c.resulted != nil && !c.provisional && !corrects && !replaces {
		return
	}
	t.answer(c, message, string(f.get(fContent)), now)
	c.interrupted = string(scan.Member(f.get(fMetadata), "interrupted")) == "true"
	c.failed, c.endStamp = event.MarksFailure(f.get(fMetadata)), f.stamp()
	if c.interrupted && c.ended == nil {
		c.ended = &now
	}
}

func (t *toolsFold) answer(c *toolCall, messageID, content string, now moment) {
	t.bytes += len(content) + len(messageID) + len(t.run) - len(c.result) - len(c.resultMessageID) - len(c.resultRun)
	c.resulted, c.pending, c.provisional, c.resultRun = &now, false, false, t.run
	c.resultMessageID, c.result = messageID, content
}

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
	switch kind := scan.Member(outcome, "type"); string(keyBytes(kind)) {
	case "cancelled":
	case "interrupt":
		it := scan.Elements(scan.Member(outcome, "interrupts"))
		for v, ok := it.Next(); ok; v, ok = it.Next() {
			t.owe(scan.Member(v, "toolCallId"))
		}
	default:
		named := scan.Elements(scan.Member(outcome, "pendingToolCallIds"))
		v, some := named.Next()
		if !some || string(keyBytes(kind)) != "success" {
			for _, c := range t.started {
				c.pending = c.resulted == nil
			}
			return
		}
		for ; some; v, some = named.Next() {
			t.owe(v)
		}
	}
}

func (t *toolsFold) owe(id []byte) {
	if !scan.IsString(id) {
		return
	}
	if c := t.byID[string(keyBytes(id))]; c != nil && c.resulted == nil {
		c.pending = true
	}
}

// status returns the call's status as the HTTP API names it.
func (c *toolCall) status() string {
	switch {
	case c.interrupted:
		return "interrupted"
	case c.resulted != nil:
		return "completed"
	case c.pending:
		return "pending"
	case c.ended != nil:
		return "called"
	}
	return "streaming"
}

// recordedMs returns the time from the call's start to its result, according to the timestamps of these two events. It
// returns false if one of them has no timestamp, or if the result is the earlier one.
func (c *toolCall) recordedMs() (int64, bool) {
	return int64(c.endStamp.at - c.startStamp.at), c.startStamp.set && c.endStamp.set && c.endStamp.at >= c.startStamp.at
}

// ShowRecorded adds recordedMs to the JSON of the calls that a tool history has now. It is for imported runs, whose times
// in the log are those of the import.
func ShowRecorded(tools Fold) {
	for _, c := range tools.(*toolsFold).list {
		c.showRecorded = true
	}
}

// AppendJSON appends the array of calls.
func (t *toolsFold) AppendJSON(dst []byte) []byte {
	return appendCalls(dst, t.list, (*toolCall).appendJSON)
}

func appendCalls(dst []byte, calls []*toolCall, appendCall func(*toolCall, []byte) []byte) []byte {
	dst = append(dst, '[')
	for i, c := range calls {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendCall(c, dst)
	}
	return append(dst, ']')
}

// appendBrief appends the call without its result, and with the beginning of its arguments.
func (c *toolCall) appendBrief(dst []byte) []byte {
	dst = appendMember(append(dst, '{'), "toolCallId", orEmpty(c.id))
	dst = appendMember(dst, "name", orEmpty(c.name))
	dst = append(append(append(appendName(dst, "arguments"), '"'), beginning(c.args, briefArguments)...), '"')
	dst = c.appendOutcome(dst)
	dst = appendMoment(dst, "started", &c.started)
	dst = appendMoment(dst, "ended", c.ended)
	return append(appendMoment(dst, "result", c.resulted), '}')
}

func (c *toolCall) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	dst = appendMember(dst, "toolCallId", orEmpty(c.id))
	dst = appendMember(dst, "runId", c.run)
	dst = appendMember(dst, "name", orEmpty(c.name))
	dst = append(appendName(dst, "arguments"), '"')
	dst = append(append(dst, c.args...), '"')
	dst = c.appendOutcome(dst)
	dst = appendMember(dst, "parentMessageId", c.parent)
	dst = appendMember(dst, "subagentRunId", c.sub)
	dst = appendMoment(dst, "started", &c.started)
	dst = appendMoment(dst, "ended", c.ended)
	dst = appendMoment(dst, "result", c.resulted)
	if c.resultRun != c.run {
		dst = appendMember(dst, "resultRunId", c.resultRun)
	}
	dst = appendMember(dst, "resultMessageId", c.resultMessageID)
	dst = appendMember(dst, "result", c.result)
	return append(dst, '}')
}

// appendOutcome appends the members that say how the call went.
func (c *toolCall) appendOutcome(dst []byte) []byte {
	dst = appendMember(dst, "status", `"`+c.status()+`"`)
	if c.failed {
		dst = appendMember(dst, "failed", "true")
	}
	if ms, ok := c.recordedMs(); ok && c.showRecorded {
		dst = strconv.AppendInt(appendName(dst, "recordedMs"), ms, 10)
	}
	return dst
}

// stamp is the timestamp member of an event.
type stamp struct {
	at  event.Time
	set bool
}

func (f *fields) stamp() stamp {
	at, ok := event.ParseTimestamp(f.get(fTimestamp))
	return stamp{at, ok}
}

func appendMoment(dst []byte, what string, m *moment) []byte {
	if m == nil {
		return dst
	}
	dst = strconv.AppendUint(appendName(dst, what+"Offset"), uint64(m.offset), 10)
	return strconv.AppendInt(appendName(dst, what+"At"), int64(m.at), 10)
}

func orEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}

// Size estimates the serialised size in bytes.
func (t *toolsFold) Size() int { return t.bytes + overhead }

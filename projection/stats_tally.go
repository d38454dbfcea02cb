package projection

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/spending"
)

// Tally is what one run adds to lists and statistics. It is small, because it has no texts except the titles and names.
// Each name is an [event.ShortName].
type Tally struct {
	RunSummary
	Calls []TalliedCall
	Bill  spending.Bill
	// Untitled says that the titles were not computed: see [NewUntitledTallier].
	Untitled bool

	// Number is that of the run in its thread, from 1, or 0 if it is not known.
	Number uint64
	// Agent is set only in the rows of the search index, because the events do not name it.
	Agent event.AgentName
	// EndedAt is the time of the run's terminal event, or 0.
	EndedAt event.Time
	// Failure is nil unless that event is a RUN_ERROR.
	Failure *TalliedFailure

	decisions []decision
	end       runEnd[CallKey]
	withdrawn []CallKey // the calls of earlier runs that a retry removes from the conversation
}

// TalliedCall is a call in a [Tally].
type TalliedCall struct {
	Name                string
	Failed, Interrupted bool
	Waiting             CallKey // the hash of the call's id, by which a later run's result finds it; 0 if it has its result
	// LoggedMs is the time from the call's start to its result in the log, and RecordedMs the same according to the
	// timestamps in the events. They are negative if there is no such time. If a step has measured the tool, both are its duration.
	LoggedMs, RecordedMs int64

	result   resultKind
	isEdited bool // its tool is among the run's [editedTools]
}

// comparedName returns the name by which [namesOtherTool] tells the call from another one with its id.
func (c *TalliedCall) comparedName() string {
	if c.isEdited {
		return ""
	}
	return c.Name
}

// Called reports whether the run called a tool, which is given by its [event.ShortName].
func (t *Tally) Called(tool string) bool {
	return slices.ContainsFunc(t.Calls, func(c TalliedCall) bool { return c.Name == tool })
}

// Waits reports whether the run has a call without a result.
func (t *Tally) Waits() bool { return len(t.waiting) > 0 }

// AwaitsLaterRuns reports whether a later run can change the outcome of a call that this run has streamed.
func (t *Tally) AwaitsLaterRuns() bool {
	return slices.ContainsFunc(t.Calls, func(c TalliedCall) bool { return !c.result.isSuccess() })
}

// Resumes reports whether the run has begun with decisions on interrupts.
func (t *Tally) Resumes() bool { return len(t.decisions) > 0 }

// ConcernsCalls reports whether the run can matter for any call of its thread.
func (t *Tally) ConcernsCalls() bool {
	return len(t.Calls)+len(t.Late)+len(t.decisions)+len(t.end.pending)+len(t.end.raised) > 0
}

// Size estimates the tally's memory in bytes.
func (t *Tally) Size() int {
	// overhead is the approximate size of a struct without its texts. A CallKey has 8 bytes, and a LateResult 24.
	n := 4*chat.Overhead + len(t.Title) + len(t.threadTitle) + 8*(len(t.waiting)+len(t.Started)+len(t.withdrawn)) + 24*len(t.Late)
	n += chat.Overhead * (len(t.decisions) + len(t.end.pending) + len(t.end.raised))
	if t.Failure != nil {
		n += chat.Overhead + t.Failure.size()
	}
	for _, c := range t.Calls {
		n += chat.Overhead + len(c.Name)
	}
	return n + t.Bill.Size()
}

// Tallier computes the [Tally] of one run. Only one goroutine can use it.
//
// It takes the calls from a tool history without texts, and the titles from a [Reading], which has the run's messages. A late result
// is the result of a call that an earlier run has made, as after an approval.
type Tallier struct {
	reading            *Reading // nil once the run has begun to reply to its user message, because the titles are then known
	title, threadTitle string
	untitled           bool
	tools              *toolsFold
	dropsArguments     bool
	late               lateResults
	decisions          []decision
	end                runEnd[CallKey]
	withdrawn          []CallKey
	endedAt            event.Time
	failure            failureTallier
	ledger             spending.Ledger
}

// NewTallier returns the tallier of a run without events.
func NewTallier() *Tallier { return &Tallier{reading: NewReading(1), tools: newTalliedTools()} }

// NewUntitledTallier is [NewTallier] for callers that need no titles. It is faster, because it computes no messages.
func NewUntitledTallier() *Tallier { return &Tallier{untitled: true, tools: newTalliedTools()} }

func newTalliedTools() *toolsFold {
	t := newTools()
	t.forTally = true
	return t
}

// maxTitleSearch is how many bytes of messages a tallier keeps while it looks for the run's user message.
const maxTitleSearch = 32 << 20

// Apply processes one record, like [Fold.Apply]. Step records must have their content, because they count tokens.
func (t *Tallier) Apply(r event.Record) {
	var f agui.Event
	if f.Parse(r.Raw) {
		t.apply(f, r)
	}
}

// apply processes a parsed event. It changes f, so it gets a copy.
func (t *Tallier) apply(f agui.Event, r event.Record) {
	now := moment{r.Offset, r.Time}
	t.addToLedger(&f, r)
	if f.Type == event.TypeRaw {
		if id, ms, ok := toolStepDuration(r.Raw); ok && !t.tools.setDuration(id, ms) {
			t.late.setDuration(callKey(id), ms)
		}
	}
	if t.concernsCalls(f.Type) {
		t.countCalls(f, now)
	}
	if t.reading == nil {
		return
	}
	t.reading.apply(&f, now.offset)
	switch {
	case t.reading.transcript.Size() > maxTitleSearch:
		t.title, t.threadTitle = t.reading.titles()
		t.reading = nil
	case t.reading.hasReply:
		t.finishTitles()
	}
}

func (t *Tallier) addToLedger(f *agui.Event, r event.Record) {
	if f.Type == event.TypeRaw && event.IsStepRecord(r.Raw) {
		t.ledger.AddStepRecord(r)
		t.failure.addStepRecord(r.Raw)
		return
	}
	r.Raw = f.Raw // without a wrapper
	t.ledger.AddEvent(f.Type, r)
}

// countCalls takes the calls and results from an event. It changes f, so it gets a copy.
func (t *Tallier) countCalls(f agui.Event, now moment) {
	if t.dropsArguments {
		f.Drop(agui.FieldDelta)
	}
	t.tools.ids.apply(&f) // keeps the ids of calls unique, if the run uses one again
	t.late.apply(&f, t.tools)
	t.tools.apply(&f, now)
	// An interrupt can name an open call by its arguments. It is part of one event, so it cannot repeat more than this.
	if !t.dropsArguments && t.tools.Size() > event.MaxEventBytes {
		t.dropsArguments = true
		for _, c := range t.tools.list {
			t.tools.dropArguments(c)
		}
	}
	switch {
	case f.Type == event.TypeRunStarted:
		t.decisions = decisionsOnCalls(&f)
		for id := range leftoverOf(&f, "calls") {
			t.withdrawn = append(t.withdrawn, callKey(id))
		}
	case f.Type.Terminal():
		t.endedAt = now.at
		if f.Type == event.TypeRunError {
			t.failure.addError(&f, t.toolOf)
		}
		end := t.tools.endOfRun(&f, now.offset)
		t.end = withCalls(&end, func(id string) (CallKey, bool) { return callKey(id), true })
	}
}

// toolOf returns the tool of the run's last call with an id, or "".
func (t *Tallier) toolOf(callID string) string {
	for _, c := range slices.Backward(t.tools.list) {
		if jsonbytes.Decoded(c.id) == callID {
			return jsonbytes.Decoded(c.name)
		}
	}
	return ""
}

// finishTitles computes the titles and drops the messages. But if the user message has no text, the title must come from later
// events, so the reading goes on.
func (t *Tallier) finishTitles() {
	t.title, t.threadTitle = t.reading.titles()
	if t.threadTitle != "" {
		t.reading = nil
	} else {
		// The reading sets these flags when it sees a user message and then a reply. Let it wait for the next such pair.
		t.reading.hasUserMessage, t.reading.hasReply = false, false
	}
}

// concernsCalls reports whether an event can change the calls of the run. The most frequent events can do so only by
// ending a call or a message that is being sent as CHUNK events, because those have no end event of their own.
func (t *Tallier) concernsCalls(typ event.Type) bool {
	switch typ {
	case event.TypeRaw:
		return false
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeStateSnapshot, event.TypeStateDelta:
		return len(t.tools.chunks.Open) > 0
	}
	return true
}

// Size estimates the tallier's memory in bytes.
func (t *Tallier) Size() int {
	if t.reading == nil {
		return 2*t.tools.Size() + t.failure.steps.Size()
	}
	return 2*(t.tools.Size()+t.reading.transcript.Size()) + t.failure.steps.Size()
}

// Tally returns the tally of the records so far. Later records do not change it.
func (t *Tallier) Tally() *Tally {
	out := &Tally{Bill: t.ledger.Bill(), Calls: make([]TalliedCall, len(t.tools.list)), Untitled: t.untitled}
	out.EndedAt, out.decisions, out.end, out.withdrawn = t.endedAt, t.decisions, t.end, t.withdrawn
	out.Failure = t.failure.result()
	out.Title, out.threadTitle, out.Late = t.title, t.threadTitle, t.late.all()
	if t.reading != nil {
		out.Title, out.threadTitle = t.reading.titles()
	}
	for i, c := range t.tools.list {
		out.Calls[i] = c.tallied()
		out.Calls[i].isEdited = t.tools.ids.turn.editedTools[jsonbytes.Decoded(c.name)]
		out.ToolCalls++
		if t.tools.outcome(c) == event.CallFailed {
			out.FailedToolCalls++
		}
		// The id that a call without one has got belongs to its run alone.
		var key CallKey
		if id := jsonbytes.KeyOf(c.id); !strings.HasPrefix(id, unnamedPrefix) {
			key = callKey(id)
		}
		out.Started, out.startedTools = append(out.Started, key), append(out.startedTools, toolKeyOf(out.Calls[i].comparedName()))
		if c.resulted == nil {
			out.waiting = append(out.waiting, waitingCall{out.Calls[i].Waiting, out.startedTools[i]})
		}
	}
	sum := out.Bill.Tokens()
	out.InputTokens, out.OutputTokens, out.CachedInputTokens = sum.InputTokens, sum.OutputTokens, sum.CachedInputTokens
	out.TokensIncomplete = out.Bill.LacksTokens()
	return out
}

func (c *toolCall) tallied() TalliedCall {
	out := TalliedCall{Name: event.ShortName(jsonbytes.Decoded(c.name)), Failed: c.failed, Interrupted: c.interrupted, LoggedMs: -1, RecordedMs: -1}
	out.result = c.resultKind
	switch {
	case c.resulted == nil:
		out.Waiting = callKey(jsonbytes.KeyOf(c.id))
	case !c.interrupted: // the end of an interrupted call says nothing about the tool
		out.LoggedMs = int64(c.resulted.at - c.started.at)
		if ms, ok := c.recordedMs(); ok {
			out.RecordedMs = ms
		}
		if ms, ok := c.tookMs(); ok {
			out.LoggedMs, out.RecordedMs = ms, ms
		}
	}
	return out
}

// titleRunes is the length of a title in characters.
const titleRunes = 120

// titles returns the title of the run, and the title that its first user message gives to a thread. The title of a
// run is its last user message. Without one, it is the first reply, or else any first text.
func (r *Reading) titles() (title, threadTitle string) {
	var reply, other string
	for e := r.transcript.conv.head; e != nil; e = e.next {
		switch m := e.msg; {
		case m.Role == chat.RoleUser:
			if text := titleOf(m); text != "" {
				title = text
				if threadTitle == "" {
					threadTitle = text
				}
			}
		case m.Role == chat.RoleAssistant && reply == "":
			reply = titleOf(m)
		case m.Role != chat.RoleTool && other == "":
			other = titleOf(m)
		}
	}
	return cmp.Or(title, reply, other), threadTitle
}

// titleOf returns the beginning of the message's text, or "" if it has only white space.
func titleOf(m *chat.Message) string {
	for _, text := range appendContentTexts(m, nil) {
		if len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		runes := []rune(strings.ToValidUTF8(string(text[:min(len(text), (titleRunes+1)*utf8.UTFMax)]), "\uFFFD"))
		return string(runes[:min(len(runes), titleRunes)])
	}
	return ""
}

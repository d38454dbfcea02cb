package projection

import (
	"bytes"
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Tally is what one run adds to lists and statistics. It is small, because it has no texts except the titles.
type Tally struct {
	RunSummary
	Calls []TalliedCall
	Usage []event.ModelUsage
	// Untitled says that the titles were not computed: see [NewUntitledTallier].
	Untitled bool
}

// TalliedCall is a call in a [Tally].
type TalliedCall struct {
	Name                string
	Failed, Interrupted bool
	Waiting             CallKey // the hash of the call's id, by which a later run's result finds it; 0 if it has its result
	// LoggedMs is the time from the call's start to its result in the log, and RecordedMs the same according to the
	// timestamps in the events. They are negative if there is no such time.
	LoggedMs, RecordedMs int64
}

// Called reports whether the run called a tool.
func (t *Tally) Called(tool string) bool {
	return slices.ContainsFunc(t.Calls, func(c TalliedCall) bool { return c.Name == tool })
}

// Waits reports whether the run has a call without a result.
func (t *Tally) Waits() bool { return len(t.waiting) > 0 }

// Size estimates the tally's memory in bytes.
func (t *Tally) Size() int {
	// overhead is the approximate size of a struct without its texts. A CallKey has 8 bytes, and a LateResult 24.
	n := 4*overhead + len(t.Title) + len(t.threadTitle) + 8*len(t.waiting) + 24*len(t.Late)
	for _, c := range t.Calls {
		n += overhead + len(c.Name)
	}
	for _, u := range t.Usage {
		n += overhead + len(u.Provider) + len(u.Model)
	}
	return n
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
	lateResults        []LateResult
	lateDurations      map[CallKey]int64  // how long the tools for calls of earlier runs ran
	usage              []event.ModelUsage // of the terminal event
	spent              Spending           // the tokens in the step records
}

// NewTallier returns the tallier of a run without events.
func NewTallier() *Tallier { return &Tallier{reading: NewReading(1), tools: newTools()} }

// NewUntitledTallier is [NewTallier] for callers that need no titles. It is faster, because it computes no messages.
func NewUntitledTallier() *Tallier { return &Tallier{untitled: true, tools: newTools()} }

// maxTitleSearch is how many bytes of messages a tallier keeps while it looks for the run's user message.
const maxTitleSearch = 32 << 20

// Apply processes one record, like [Fold.Apply]. Step records must have their content, because they count tokens.
func (t *Tallier) Apply(r event.Record) {
	var f eventFields
	if f.parse(r.Raw) {
		t.apply(f, r)
	}
}

// apply processes a parsed event. It changes f, so it gets a copy.
func (t *Tallier) apply(f eventFields, r event.Record) {
	now := moment{r.Offset, r.Time}
	if f.typ == event.TypeRaw {
		t.spent.Apply(r)
		t.recordLateToolDuration(r.Raw)
	}
	if t.concernsCalls(f.typ) {
		t.countCallsAndTokens(f, now)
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

// countCallsAndTokens takes the calls, results and tokens from an event. It changes f, so it gets a copy.
func (t *Tallier) countCallsAndTokens(f eventFields, now moment) {
	switch f.typ {
	case event.TypeRunStarted:
		t.recordInputResults(&f)
	case event.TypeToolCallResult:
		t.recordLateResult(&f)
	case event.TypeRunFinished, event.TypeRunError:
		t.usage = usageOf(f.get(fUsage))
	}
	t.tools.ids.apply(&f) // keeps the ids of calls unique, if the run uses one again
	f.drop(fDelta)        // a tally needs neither arguments nor results
	f.drop(fContent)
	t.tools.apply(&f, now)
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

// concernsCalls reports whether an event can change which calls the run has. The most frequent events can do so only by
// ending a call or a message that is being sent as CHUNK events, because those have no end event of their own.
func (t *Tallier) concernsCalls(typ event.Type) bool {
	switch typ {
	case event.TypeRaw:
		return false
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeToolCallArgs, event.TypeStateSnapshot, event.TypeStateDelta:
		return len(t.tools.chunks.open) > 0
	}
	return true
}

// recordLateResult records a result if it belongs to a call of an earlier run.
func (t *Tallier) recordLateResult(f *eventFields) {
	id := string(f.key(fToolCallID))
	// The result is late unless this run has made the call. That includes a call that the run has withdrawn from its transcript.
	if call := t.tools.ids.call(id); t.tools.byID[call] == nil && !t.tools.ids.withdrawn[hashID(callIDs, call)] {
		meta := f.get(fMetadata)
		t.lateResults = append(t.lateResults, LateResult{Call: callKey(id), Failed: event.MarksFailure(meta), Interrupted: string(scan.Member(meta, "interrupted")) == "true"})
	}
}

// recordLateToolDuration records the duration in a step record that ends the tool for a call of an earlier run.
func (t *Tallier) recordLateToolDuration(raw []byte) {
	if !event.IsStepRecord(raw) {
		return
	}
	record := scan.Member(raw, "event")
	name := goString(scan.Member(record, "step")) // such as "outer#1/tool:CALL#1"
	label, _, _ := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "#")
	// The step of a tool has the label "tool:CALL" or "execute:CALL". A call that this run has made is not late.
	kind, escaped, _ := strings.Cut(label, ":")
	if kind != "tool" && kind != "execute" {
		return
	}
	id, err := url.PathUnescape(escaped)
	if err != nil || t.tools.byID[t.tools.ids.call(id)] != nil {
		return
	}
	// Below 2^53, a float64 has each whole number, and the conversion cannot overflow.
	if ms, err := strconv.ParseFloat(string(scan.Member(record, "tookMs")), 64); err == nil && ms >= 0 && ms < 1<<53 {
		put(&t.lateDurations, callKey(id), max(t.lateDurations[callKey(id)], int64(ms))) // a call can have both kinds of step
	}
}

// timedLateResults returns the late results with their durations.
func (t *Tallier) timedLateResults() []LateResult {
	lateResults := slices.Clone(t.lateResults)
	for i := range lateResults {
		if !lateResults[i].Interrupted {
			lateResults[i].TookMs, lateResults[i].Timed = t.lateDurations[lateResults[i].Call]
		}
	}
	return lateResults
}

// recordInputResults records the results at the end of a run's input. The client has run these tools for the run before.
func (t *Tallier) recordInputResults(f *eventFields) {
	var results [][]byte
	list := scan.Elements(scan.Member(f.get(fInput), "messages"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		switch m := readListed(v); m.role {
		case roleAssistant:
			results = results[:0] // only the results after the last reply are new
		case roleTool:
			results = append(results, v)
		}
	}
	for _, v := range results {
		m := parseMessage(v)
		t.lateResults = append(t.lateResults, LateResult{Call: callKey(keyOf(m.toolCallID)), Failed: m.reportsFailure()})
	}
}

// Size estimates the tallier's memory in bytes.
func (t *Tallier) Size() int {
	if t.reading == nil {
		return 2 * t.tools.Size()
	}
	return 2 * (t.tools.Size() + t.reading.transcript.Size())
}

// Tally returns the tally of the records so far. Later records do not change it.
func (t *Tallier) Tally() *Tally {
	out := &Tally{Usage: t.usage, Calls: make([]TalliedCall, len(t.tools.list)), Untitled: t.untitled}
	out.Title, out.threadTitle, out.Late = t.title, t.threadTitle, t.timedLateResults()
	if t.reading != nil {
		out.Title, out.threadTitle = t.reading.titles()
	}
	for i, c := range t.tools.list {
		out.Calls[i] = c.tallied()
		out.ToolCalls++
		if c.failed {
			out.FailedToolCalls++
		}
		if c.resulted == nil {
			out.waiting = append(out.waiting, out.Calls[i].Waiting)
		}
	}
	// The usage of the terminal event counts. Without one, the tokens in the step records do.
	if len(out.Usage) == 0 {
		out.Usage = t.spent.Usage()
	}
	var sum event.ModelUsage
	for _, u := range out.Usage {
		AddUsage(&sum, u)
	}
	out.InputTokens, out.OutputTokens, out.CachedInputTokens = sum.InputTokens, sum.OutputTokens, sum.CachedInputTokens
	return out
}

func (c *toolCall) tallied() TalliedCall {
	out := TalliedCall{Name: goString([]byte(c.name)), Failed: c.failed, Interrupted: c.interrupted, LoggedMs: -1, RecordedMs: -1}
	switch {
	case c.resulted == nil:
		out.Waiting = callKey(keyOf(c.id))
	case !c.interrupted: // the end of an interrupted call says nothing about the tool
		out.LoggedMs = int64(c.resulted.at - c.started.at)
		if ms, ok := c.recordedMs(); ok {
			out.RecordedMs = ms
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
		case m.role == roleUser:
			if text := m.title(); text != "" {
				title = text
				if threadTitle == "" {
					threadTitle = text
				}
			}
		case m.role == roleAssistant && reply == "":
			reply = m.title()
		case m.role != roleTool && other == "":
			other = m.title()
		}
	}
	return cmp.Or(title, reply, other), threadTitle
}

// title returns the beginning of the message's text, or "" if it has only white space.
func (m *message) title() string {
	for _, text := range m.appendContentTexts(nil) {
		if len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		runes := []rune(strings.ToValidUTF8(string(text[:min(len(text), (titleRunes+1)*utf8.UTFMax)]), "\uFFFD"))
		return string(runes[:min(len(runes), titleRunes)])
	}
	return ""
}

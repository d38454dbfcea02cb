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
	Waiting             CallKey // 0 if the call has its result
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
	n := 4*overhead + len(t.Title) + len(t.opening) + 8*len(t.waiting) + 24*len(t.Late)
	for _, c := range t.Calls {
		n += overhead + len(c.Name)
	}
	for _, u := range t.Usage {
		n += overhead + len(u.Provider) + len(u.Model)
	}
	return n
}

// Tallier computes the [Tally] of one run. Only one goroutine can use it.
type Tallier struct {
	reading        *Reading // nil when the run has begun to answer its question, because the titles are then known
	title, opening string
	untitled       bool
	tools          *toolsFold
	late           []LateResult
	lateTook       map[CallKey]int64  // how long the tools for calls of earlier runs ran
	usage          []event.ModelUsage // of the terminal event
	spent          Spending
}

// NewTallier returns the tallier of a run without events.
func NewTallier() *Tallier { return &Tallier{reading: NewReading(1), tools: newTools()} }

// NewUntitledTallier is [NewTallier] for callers that need no titles. It is faster, because it computes no messages.
func NewUntitledTallier() *Tallier { return &Tallier{untitled: true, tools: newTools()} }

// maxTitleSearch is how many bytes of messages a tallier keeps while it looks for the run's question.
const maxTitleSearch = 32 << 20

// Apply processes one record, like [Fold.Apply]. Step records must have their content, because they count tokens.
func (t *Tallier) Apply(r event.Record) {
	var f fields
	if f.parse(r.Raw) {
		t.take(f, r)
	}
}

// take processes a parsed event. It changes f, so it gets a copy.
func (t *Tallier) take(f fields, r event.Record) {
	now := moment{r.Offset, r.Time}
	if f.typ == event.TypeRaw {
		t.spent.Apply(r)
		t.lateTool(r.Raw)
	}
	if t.concernsCalls(f.typ) {
		t.count(f, now)
	}
	if t.reading == nil {
		return
	}
	switch t.reading.take(&f, now.offset); {
	case t.reading.transcript.Size() > maxTitleSearch:
		t.title, t.opening = t.reading.titles()
		t.reading = nil
	case t.reading.answered:
		t.settleTitles()
	}
}

// count takes the calls, results and tokens from an event. It changes f, so it gets a copy.
func (t *Tallier) count(f fields, now moment) {
	switch f.typ {
	case event.TypeRunStarted:
		t.lateInput(&f)
	case event.TypeToolCallResult:
		t.lateResult(&f)
	case event.TypeRunFinished, event.TypeRunError:
		t.usage = usageOf(f.get(fUsage))
	}
	t.tools.names.take(&f)
	f.forget(fDelta) // a tally needs neither arguments nor results
	f.forget(fContent)
	t.tools.take(&f, now)
}

// settleTitles keeps the titles and drops the messages. If the question has no text, the title must come from later
// events.
func (t *Tallier) settleTitles() {
	if t.title, t.opening = t.reading.titles(); t.opening != "" {
		t.reading = nil
	} else {
		t.reading.asked, t.reading.answered = false, false
	}
}

// concernsCalls reports whether an event can change which calls the run has. The most frequent events can do so only by
// ending a stream of chunks.
func (t *Tallier) concernsCalls(typ event.Type) bool {
	switch typ {
	case event.TypeRaw:
		return false
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeToolCallArgs, event.TypeStateSnapshot, event.TypeStateDelta:
		return len(t.tools.lanes.open) > 0
	}
	return true
}

// lateResult notes a result if it belongs to a call of an earlier run.
func (t *Tallier) lateResult(f *fields) {
	id := string(f.key(fToolCallID))
	if call := t.tools.names.call(id); t.tools.byID[call] == nil && !t.tools.names.withdrawn[hashID(callIDs, call)] {
		meta := f.get(fMetadata)
		t.late = append(t.late, LateResult{Call: callKey(id), Failed: event.MarksFailure(meta), Interrupted: string(scan.Member(meta, "interrupted")) == "true"})
	}
}

// lateTool notes the duration in a step record, if that ends the tool for a call of an earlier run.
func (t *Tallier) lateTool(raw []byte) {
	if !event.IsStepRecord(raw) {
		return
	}
	record := scan.Member(raw, "event")
	name := goString(scan.Member(record, "step"))
	label, _, _ := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "#")
	kind, escaped, _ := strings.Cut(label, ":")
	if kind != "tool" && kind != "execute" {
		return
	}
	id, err := url.PathUnescape(escaped)
	if err != nil || t.tools.byID[t.tools.names.call(id)] != nil {
		return
	}
	if ms, err := strconv.ParseFloat(string(scan.Member(record, "tookMs")), 64); err == nil && ms >= 0 && ms < 1<<53 {
		put(&t.lateTook, callKey(id), max(t.lateTook[callKey(id)], int64(ms))) // a call can have both kinds of step
	}
}

// lateResults returns the late results with their durations.
func (t *Tallier) lateResults() []LateResult {
	late := slices.Clone(t.late)
	for i := range late {
		if !late[i].Interrupted {
			late[i].TookMs, late[i].Timed = t.lateTook[late[i].Call]
		}
	}
	return late
}

// lateInput notes the results at the end of a run's input. The client has run these tools for the run before.
func (t *Tallier) lateInput(f *fields) {
	var results [][]byte
	list := scan.Elements(scan.Member(f.get(fInput), "messages"))
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		switch m := readListed(v); m.role {
		case roleAssistant:
			results = results[:0]
		case roleTool:
			results = append(results, v)
		}
	}
	for _, v := range results {
		m := parseMessage(v)
		t.late = append(t.late, LateResult{Call: callKey(keyOf(m.toolCallID)), Failed: m.reportsFailure()})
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
	out.Title, out.opening, out.Late = t.title, t.opening, t.lateResults()
	if t.reading != nil {
		out.Title, out.opening = t.reading.titles()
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

// titles returns the title of the run, and the title that its first user's message gives to a thread. The title of a
// run is its question, which is the last user's message. Without one, it is the first answer, or else any first text.
func (r *Reading) titles() (title, opening string) {
	var answer, other string
	for e := r.transcript.conv.head; e != nil; e = e.next {
		switch m := e.msg; {
		case m.role == roleUser:
			if text := m.title(); text != "" {
				if title = text; opening == "" {
					opening = text
				}
			}
		case m.role == roleAssistant && answer == "":
			answer = m.title()
		case m.role != roleTool && other == "":
			other = m.title()
		}
	}
	return cmp.Or(title, answer, other), opening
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

package fsm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
)

// Searches, statistics and summaries agree with a simple model that reads transcripts and tool histories. This holds
// for every caller and filter, between appends, flushes, deletions, packs and restarts, and however the time divides the
// pages. It holds whatever the index has, also if its files are damaged or missing.
func TestFindingAgreesWithTranscripts(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	root := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp(root, "")
		if err != nil {
			t.Fatal(err)
		}
		c := &conversations{t: t, packs: newPacksInMemory(), unwritten: map[event.RunID][]string{}}
		c.m = openIndexed(t, dir, c.packs)
		defer func() { c.m.close(t) }()
		c.m.do(t, command.LeaderStart{Term: 1, ClusterID: "c"}, command.RaiseLevel{Level: event.LevelCurrent})
		c.m.do(t, command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(0))})
		scanTime := rapid.SampledFrom([]time.Duration{-1, time.Hour}).Draw(t, "scan time")
		for range rapid.IntRange(2, 4).Draw(t, "rounds") {
			for range rapid.IntRange(2, 8).Draw(t, "changes") {
				c.change()
				c.changeIndex()
			}
			c.m.searchSettings.ScanTime = scanTime
			all := c.read()
			for range 3 {
				may, filter := c.caller(), c.filter()
				readable := slices.DeleteFunc(slices.Clone(all), func(r shownRun) bool { return !mayRead(may, &r.Run) })
				c.checkSearch(readable, may, filter)
				c.checkStats(readable, may, filter)
			}
			c.checkSummaries(all) // statistics have left tallies of open runs without titles in the cache
		}
	})
}

// conversations writes runs to a machine.
type conversations struct {
	t         *rapid.T
	m         *machine
	packs     *packsInMemory
	ids       int
	runs      []event.RunID
	unwritten map[event.RunID][]string // the remaining events of open runs
}

var (
	sampleWords   = []string{"Straße", "STRASSE", "café", "cafe\u0301", "証明書", "😀", "pay", "role", "a\nb"}
	sampleThreads = []event.ThreadID{"a:1", "a:2", "b:1"}
	sampleTools   = []string{"pay", "look"}
)

func pickOne[T any](t *rapid.T, values ...T) T { return rapid.SampledFrom(values).Draw(t, "one") }

func (c *conversations) id() string { c.ids++; return fmt.Sprint("id", c.ids) }

// text returns a text that no other message has.
func (c *conversations) text() string {
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(sampleWords), 1, 4).Draw(c.t, "words"), " ") + fmt.Sprint(" #", c.id())
}

// asciiJSON returns the body of a JSON string in which only ASCII is not escaped, as one piece for each UTF-16 unit.
func asciiJSON(text string) (units []string) {
	for _, r := range text {
		switch {
		case r > 0xffff:
			units = append(units, fmt.Sprintf(`\u%04x`, 0xd800+(r-0x10000)>>10), fmt.Sprintf(`\u%04x`, 0xdc00+r&0x3ff))
		case r > '~' || r < ' ' || r == '"' || r == '\\':
			units = append(units, fmt.Sprintf(`\u%04x`, r))
		default:
			units = append(units, string(r))
		}
	}
	return units
}

func jsonString(text string) string { return `"` + strings.Join(asciiJSON(text), "") + `"` }

// deltas divides a text anywhere, also within a surrogate pair.
func (c *conversations) deltas(format, id, text string) []string {
	units := asciiJSON(text)
	at := rapid.IntRange(1, len(units)-1).Draw(c.t, "cut")
	return []string{fmt.Sprintf(format, id, strings.Join(units[:at], "")), fmt.Sprintf(format, id, strings.Join(units[at:], ""))}
}

func (c *conversations) part() []string {
	id, withdrawn := c.id(), pickOne(c.t, "", "", "", `,"metadata":{"`+event.WithdrawnKey+`":true}`)
	switch pickOne(c.t, "text", "call", "other") {
	case "text":
		return slices.Concat([]string{fmt.Sprintf(`{"type":"TEXT_MESSAGE_START","messageId":%q}`, id)},
			c.deltas(`{"type":"TEXT_MESSAGE_CONTENT","messageId":%q,"delta":"%s"}`, id, c.text()),
			[]string{fmt.Sprintf(`{"type":"TEXT_MESSAGE_END","messageId":%q%s}`, id, withdrawn)})
	case "call":
		return slices.Concat([]string{fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":%q,"toolCallName":%q}`, id, pickOne(c.t, sampleTools...))},
			c.deltas(`{"type":"TOOL_CALL_ARGS","toolCallId":%q,"delta":"%s"}`, id, jsonString(c.text())),
			[]string{
				fmt.Sprintf(`{"type":"TOOL_CALL_END","toolCallId":%q%s}`, id, withdrawn),
				fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":%q,"toolCallId":%q,"content":%s,"metadata":{%s}}`,
					c.id(), id, jsonString(c.text()), pickOne(c.t, "", `"failed":true`, `"interrupted":true`)),
			})
	}
	return []string{fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%s}`, jsonString(c.text()))}
}

// begin creates a run. Its input can have a user message, and before it the history of the thread's ended runs.
func (c *conversations) begin() {
	thread := pickOne(c.t, sampleThreads...)
	id := event.RunID(event.Tenant(thread) + c.id())
	var input []string
	if form := pickOne(c.t, "none", "question", "history", "history"); form != "none" {
		seen := map[string]bool{}
		for _, r := range c.read() {
			for _, m := range r.messages {
				if id := m.Get("id").Str; form == "history" && r.ThreadID == thread && r.Ended && !seen[id] {
					input, seen[id] = append(input, m.Raw), true
				}
			}
		}
		input = append(input, fmt.Sprintf(`{"id":%q,"role":"user","content":%s}`, c.id(), jsonString(c.text())))
	}
	start := ev(c.t, `{"type":"RUN_STARTED","input":{"messages":[`+strings.Join(input, ",")+`]}}`)
	c.apply(command.CreateRun{Run: id, Thread: thread, Started: &start})
	var events []string
	for range rapid.IntRange(0, 3).Draw(c.t, "parts") {
		events = append(events, c.part()...)
	}
	c.runs = append(c.runs, id)
	c.unwritten[id] = append(events, fmt.Sprintf(`{%s,"usage":[{"model":%q,"inputTokens":%d,"outputTokens":2}]}`,
		pickOne(c.t, `"type":"RUN_FINISHED"`, `"type":"RUN_ERROR","message":"pay"`), pickOne(c.t, "m", "n"), c.ids))
	c.write(id)
}

func (c *conversations) apply(cmd command.Command) {
	if res := c.m.do(c.t, cmd)[0]; res.Refusal != nil {
		c.t.Fatalf("%+v: %v", cmd, res.Refusal)
	}
}

// write appends some or all of a run's remaining events.
func (c *conversations) write(id event.RunID) {
	events := c.unwritten[id]
	n := min(len(events), pickOne(c.t, 99, 99, 99, 2, 5))
	for _, e := range events[:n] {
		c.apply(batch(c.t, id, e))
	}
	c.unwritten[id] = events[n:]
}

func (c *conversations) change() {
	switch what := pickOne(c.t, "begin", "begin", "begin", "old", "old", "flush"); {
	case what == "flush":
		c.m.flushNow(c.t)
	case what == "begin" || len(c.runs) == 0:
		c.begin()
	default:
		id := pickOne(c.t, c.runs...)
		if len(c.unwritten[id]) > 0 {
			c.write(id)
			return
		}
		c.apply(command.DeleteRun{Run: id})
		c.runs = slices.DeleteFunc(c.runs, func(r event.RunID) bool { return r == id })
	}
}

// changeIndex does something that must not change any result.
func (c *conversations) changeIndex() {
	t, m := c.t, c.m
	switch pickOne(t, "index", "index", "index", "nothing", "nothing", "archive", "archive", "strip", "damage", "lose", "erase", "restart") {
	case "index":
		m.indexNow(t)
	case "archive":
		if len(m.waiting(t)) > 0 {
			if pack := m.archiveAll(t); pickOne(t, false, false, true) {
				delete(c.packs.catalogs, pack)
			}
		}
	case "strip":
		m.searchSettings.IndexBytes = 1
		m.indexNow(t)
	case "damage":
		c.changeFile(func(path string, data []byte) error {
			data[rapid.IntRange(0, len(data)-1).Draw(t, "byte")] ^= 1
			return os.WriteFile(path, data, 0o600)
		})
	case "lose":
		c.changeFile(func(path string, _ []byte) error { return os.Remove(path) })
	case "erase":
		if err := m.indexer.Erase(context.Background()); err != nil {
			t.Fatal(err)
		}
	case "restart": // the files are newer than the state, until that is restored
		c.m = openIndexed(t, m.cfg.Dir, c.packs)
		c.m.hits(t, "pay", allRuns)
		c.m.restoreFrom(t, m)
		m.close(t)
	}
}

func (c *conversations) changeFile(change func(path string, data []byte) error) {
	if files := c.m.indexFiles(c.t); len(files) > 0 {
		path := pickOne(c.t, slices.Sorted(maps.Keys(files))...)
		if err := change(path, files[path]); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *conversations) caller() reads.Readable {
	may := reads.Readable{Prefixes: pickOne(c.t, []string{""}, []string{""}, []string{"a:"}, []string{"b:", "a:id1"}, nil)}
	may.Threads = rapid.SliceOfN(rapid.SampledFrom(sampleThreads), 0, 1).Draw(c.t, "threads")
	may.Runs = rapid.SliceOfN(rapid.SampledFrom(append([]event.RunID{"none"}, c.runs...)), 0, 2).Draw(c.t, "runs")
	return may
}

func mayRead(may reads.Readable, r *event.Run) bool {
	return slices.ContainsFunc(may.Prefixes, func(p string) bool {
		return strings.HasPrefix(string(r.RunID), p) || strings.HasPrefix(string(r.ThreadID), p)
	}) ||
		slices.Contains(may.Threads, r.ThreadID) || slices.Contains(may.Runs, r.RunID)
}

func (c *conversations) filter() (f event.RunFilter) {
	moment := rapid.Map(rapid.Uint64Range(0, c.m.Applied()), func(i uint64) *event.Time { return new(event.Time(1000 + i)) })
	for _, name := range rapid.SliceOfN(rapid.SampledFrom(strings.Fields("prefix threadPrefix thread status tool since until")), 0, 2).Draw(c.t, "filters") {
		switch name {
		case "threadPrefix":
			f.ThreadPrefix = pickOne(c.t, "a", "b:")
		case "prefix":
			f.Prefix = pickOne(c.t, "a", "b:id")
		case "thread":
			f.ThreadID = pickOne(c.t, sampleThreads...)
		case "status":
			f.Status = pickOne(c.t, event.StatusRunning, event.StatusCompleted, event.StatusFailed)
		case "tool":
			f.Tool = pickOne(c.t, sampleTools...)
		case "since":
			f.Since = moment.Draw(c.t, "since")
		case "until":
			f.Until = moment.Draw(c.t, "until")
		}
	}
	return f
}

// shownRun is a run as the other routes show it.
type shownRun struct {
	event.Run
	messages, calls []gjson.Result
}

// read returns all runs, the oldest first.
func (c *conversations) read() (all []shownRun) {
	for _, id := range c.runs {
		run, err := c.m.Run(context.Background(), id)
		messages, _, err2 := c.m.Project(context.Background(), id, projection.KindTranscript, nil, event.ScopeRun)
		calls, _, err3 := c.m.Project(context.Background(), id, projection.KindTools, nil, event.ScopeRun)
		if err := cmp.Or(err, err2, err3); err != nil {
			c.t.Fatal(err)
		}
		all = append(all, shownRun{run, gjson.ParseBytes(messages).Array(), gjson.ParseBytes(calls).Array()})
	}
	return all
}

// selected reports whether a filter selects the run, if its tool is ignored.
func (r *shownRun) selected(f event.RunFilter) bool {
	return strings.HasPrefix(string(r.RunID), f.Prefix) && strings.HasPrefix(string(r.ThreadID), f.ThreadPrefix) &&
		cmp.Or(f.ThreadID, r.ThreadID) == r.ThreadID && cmp.Or(f.Status, r.Status) == r.Status &&
		(f.Since == nil || r.StartedAt >= *f.Since) && (f.Until == nil || r.StartedAt < *f.Until)
}

func (r *shownRun) called(tool string) bool {
	return tool == "" || slices.ContainsFunc(r.calls, func(call gjson.Result) bool { return call.Get("name").Str == tool })
}

func comparableText(s string) string {
	return strings.Join(strings.Fields(norm.NFKC.String(cases.Fold().String(s))), " ")
}

func messageText(m gjson.Result) string {
	text := m.Get("content").Str
	for _, call := range m.Get("toolCalls.#.function").Array() {
		arguments := strings.TrimSuffix(call.Get("arguments").Str, `"`)
		for arguments != "" && !json.Valid([]byte(arguments+`"`)) { // they are still being sent
			arguments = arguments[:len(arguments)-1]
		}
		text += "|" + call.Get("name").Str + "|" + gjson.Parse(arguments+`"`).Str
	}
	return comparableText(text)
}

func (c *conversations) checkSearch(runs []shownRun, may reads.Readable, f event.RunFilter) {
	phrase := rapid.SliceOfN(rapid.SampledFrom(sampleWords), 1, 2).Draw(c.t, "phrase")
	terms := []string{strings.Join(phrase, " "), pickOne(c.t, "#", "#", "rass", "明", "look")}
	var want, got []string
	var wantScanned, scanned uint64
	seen := map[string]bool{}
	for _, r := range runs {
		var hits []string
		for _, m := range r.messages {
			id, text := m.Get("id").Str, messageText(m)
			if !seen[id] && strings.Contains(text, comparableText(terms[0])) && strings.Contains(text, terms[1]) {
				hits, seen[id] = append(hits, fmt.Sprintln(r.RunID, r.ThreadID, id, m.Get("role").Str, c.firstOffset(r.RunID, id))), true
			}
		}
		if r.selected(f) {
			if wantScanned++; r.called(f.Tool) {
				want = append(hits, want...)
			}
		}
	}
	q := event.SearchQuery{Words: `"` + terms[0] + `" ` + terms[1], RunFilter: f, Limit: pickOne(c.t, 1, 2, 100)}
	for more := true; more; more = q.Cursor != "" {
		page, err := c.m.Search(context.Background(), q, may)
		if err != nil || len(page.Hits) > q.Limit || page.Cursor != "" && page.Cursor == q.Cursor {
			c.t.Fatalf("%+v, %v", page, err)
		}
		for _, h := range page.Hits {
			got = append(got, fmt.Sprintln(h.RunID, h.ThreadID, h.MessageID, h.Role, h.Offset))
			if !strings.Contains(comparableText(h.Snippet), comparableText(terms[0])) {
				c.t.Fatalf("the snippet %q does not have %q", h.Snippet, terms[0])
			}
		}
		scanned, q.Cursor = scanned+page.ScannedRuns, page.Cursor
	}
	if !slices.Equal(got, want) || scanned != wantScanned {
		c.t.Fatalf("%+v for %+v: %q in %d runs, want %q in %d", q, may, got, scanned, want, wantScanned)
	}
}

// firstOffset returns the first event that names a message.
func (c *conversations) firstOffset(run event.RunID, message string) int {
	return slices.IndexFunc(c.m.raws(c.t, run, 0), func(raw string) bool { return strings.Contains(raw, `"`+message+`"`) })
}

func (c *conversations) checkStats(runs []shownRun, may reads.Readable, f event.RunFilter) {
	got, err := c.m.Stats(context.Background(), f, may)
	if err != nil {
		c.t.Fatal(err)
	}
	counted := f
	counted.Since = &got.Since
	if left := slices.ContainsFunc(runs, func(r shownRun) bool { return r.selected(f) && !r.selected(counted) }); left == got.Complete {
		c.t.Fatalf("%+v: complete is %v since %d", f, got.Complete, got.Since)
	}
	if !got.Complete && !slices.ContainsFunc(runs, func(r shownRun) bool { return r.StartedAt == got.Since }) {
		c.t.Fatalf("since %d is not from a run of the caller", got.Since)
	}
	want := modelStats(slices.DeleteFunc(slices.Clone(runs), func(r shownRun) bool { return !r.selected(counted) || !r.called(f.Tool) }))
	if want.Since, want.Complete = got.Since, got.Complete; !reflect.DeepEqual(got, want) {
		c.t.Fatalf("%+v for %+v:\n%+v, want\n%+v", f, may, got, want)
	}
}

func modelStats(runs []shownRun) event.Stats {
	s := event.Stats{
		Runs:  map[event.Status]uint64{"running": 0, "completed": 0, "waiting": 0, "cancelled": 0, "failed": 0, "lost": 0},
		Tools: []event.ToolStats{}, Usage: []event.ModelUsage{}, Tokens: event.TokenSum{Complete: true},
	}
	var calls, usage []gjson.Result
	for _, r := range runs {
		s.Runs[r.Status]++
		calls, usage = append(calls, r.calls...), append(usage, gjson.ParseBytes(r.Usage).Array()...)
	}
	for _, name := range slices.Sorted(slices.Values(sampleTools)) {
		if tool := modelTool(name, calls); tool.Calls > 0 {
			s.Tools = append(s.Tools, tool)
		}
	}
	slices.SortStableFunc(s.Tools, func(a, b event.ToolStats) int { return cmp.Compare(b.Calls, a.Calls) })
	for _, model := range []string{"m", "n"} {
		sum := event.ModelUsage{Model: model}
		for _, u := range usage {
			if u.Get("model").Str == model {
				sum.InputTokens, sum.OutputTokens = sum.InputTokens+u.Get("inputTokens").Uint(), sum.OutputTokens+u.Get("outputTokens").Uint()
			}
		}
		if sum.OutputTokens > 0 {
			s.Usage = append(s.Usage, sum)
			s.Tokens.InputTokens, s.Tokens.OutputTokens = s.Tokens.InputTokens+sum.InputTokens, s.Tokens.OutputTokens+sum.OutputTokens
		}
	}
	slices.SortStableFunc(s.Usage, func(a, b event.ModelUsage) int {
		return cmp.Compare(b.InputTokens+b.OutputTokens, a.InputTokens+a.OutputTokens)
	})
	return s
}

func modelTool(name string, calls []gjson.Result) event.ToolStats {
	tool := event.ToolStats{Name: name}
	var times []int64
	for _, call := range calls {
		if call.Get("name").Str != name {
			continue
		}
		if tool.Calls++; call.Get("failed").Bool() {
			tool.Failed++
		}
		switch call.Get("status").Str {
		case "interrupted":
			tool.Interrupted++
		case "completed":
			times = append(times, call.Get("resultAt").Int()-call.Get("startedAt").Int())
		}
	}
	if slices.Sort(times); len(times) > 0 {
		rank := func(p float64) *int64 { return &times[int(math.Ceil(p*float64(len(times))))-1] }
		tool.P50Ms, tool.P99Ms = rank(0.5), rank(0.99)
	}
	return tool
}

func (c *conversations) checkSummaries(runs []shownRun) {
	for _, r := range runs {
		want := modelSummary([]shownRun{r})
		for _, m := range r.messages {
			if m.Get("role").Str == "user" {
				want.Title = m.Get("content").Str
			}
		}
		if got, err := c.m.RunSummary(context.Background(), r.RunID); err != nil || !sameSummary(got, want) {
			c.t.Fatalf("run %s: %+v, %v, want %+v", r.RunID, got, err, want)
		}
	}
	for _, thread := range sampleThreads {
		want := modelSummary(slices.DeleteFunc(slices.Clone(runs), func(r shownRun) bool { return r.ThreadID != thread }))
		if got, err := c.m.ThreadSummary(context.Background(), thread); err != nil || !sameSummary(got, want) {
			c.t.Fatalf("thread %s: %+v, %v, want %+v", thread, got, err, want)
		}
	}
}

// sameSummary ignores half a surrogate pair at the end of an unfinished text.
func sameSummary(a, b event.Summary) bool {
	a.Title, b.Title = strings.TrimRight(a.Title, "\uFFFD"), strings.TrimRight(b.Title, "\uFFFD")
	return a == b
}

// modelSummary returns the summary of runs as one thread.
func modelSummary(runs []shownRun) (s event.Summary) {
	first := map[string]string{} // by role
	for _, r := range runs {
		for _, m := range r.messages {
			first[m.Get("role").Str] = cmp.Or(first[m.Get("role").Str], m.Get("content").Str)
		}
	}
	s.Title = cmp.Or(first["user"], first["assistant"])
	stats := modelStats(runs)
	for _, tool := range stats.Tools {
		s.ToolCalls, s.FailedToolCalls = s.ToolCalls+tool.Calls, s.FailedToolCalls+tool.Failed
	}
	for _, u := range stats.Usage {
		s.InputTokens, s.OutputTokens = s.InputTokens+u.InputTokens, s.OutputTokens+u.OutputTokens
	}
	return s
}

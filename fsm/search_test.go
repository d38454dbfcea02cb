package fsm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
)

var allRuns = reads.Readable{Prefixes: []string{""}}

// addRun writes an ended run. input is the content of its list of messages.
func (m *machine) addRun(t tb, run event.RunID, thread event.ThreadID, input string, events ...string) {
	t.Helper()
	start := ev(t, `{"type":"RUN_STARTED","input":{"messages":[`+input+`]}}`)
	end := `{"type":"RUN_FINISHED","usage":[{"inputTokens":10,"outputTokens":1}]}`
	create := command.CreateRun{Run: run, Thread: thread, Started: &start, Grammar: event.GrammarLenient}
	for _, res := range m.do(t, create, batch(t, run, append(events, end)...)) {
		if res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
	}
}

func listedMessage(id, role, text string) string {
	return fmt.Sprintf(`{"id":%q,"role":%q,"content":%q}`, id, role, text)
}

func textChunk(id, text string) string {
	return fmt.Sprintf(`{"type":"TEXT_MESSAGE_CHUNK","messageId":%q,"delta":%q}`, id, text)
}

// hits returns the hits of a search as "run/message".
func (m *machine) hits(t tb, words string, may reads.Readable) (string, event.SearchPage) {
	t.Helper()
	page, err := m.Search(context.Background(), event.SearchQuery{Words: words}, may)
	if err != nil {
		t.Fatal(err)
	}
	var hits []string
	for _, h := range page.Hits {
		hits = append(hits, fmt.Sprint(h.RunID, "/", h.MessageID))
	}
	return strings.Join(hits, " "), page
}

func TestSearchReadsOnlyText(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	m.addRun(t, "r", "t", `{"id":"hidden1","role":"user","content":[{"type":"image","source":{"type":"data","mimeType":"image/png","value":"hidden"}},{"type":"text","text":"picture"}]}`,
		`{"type":"REASONING_MESSAGE_CHUNK","messageId":"thought","delta":"ponder"}`,
		`{"type":"REASONING_ENCRYPTED_VALUE","subtype":"message","entityId":"thought","encryptedValue":"hidden"}`,
		`{"type":"TOOL_CALL_CHUNK","toolCallId":"a","toolCallName":"weather","delta":"{\"city\":\"M\\u00fcnchen\"}","metadata":{"a":"hidden"}}`,
		`{"type":"TOOL_CALL_CHUNK","toolCallId":"b","toolCallName":"files","delta":"dir D:\\table"}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"ra","toolCallId":"a","content":"{\"sky\":\"bew\\u00f6lkt\"}"}`,
		`{"type":"TOOL_CALL_RESULT","messageId":"rb","toolCallId":"b","content":"[1] C:\\new"}`,
		`{"type":"STATE_SNAPSHOT","snapshot":{"a":"hidden"}}`, `{"type":"RAW","event":"hidden"}`,
		`{"type":"ACTIVITY_SNAPSHOT","messageId":"act","activityType":"plan","content":{"text":"hidden"}}`,
		`{"type":"RAW","source":"`+event.StepRecordSource+`","event":{"result":"hidden"}}`)
	for words, want := range map[string]string{
		"hidden": "", "messageId": "", "assistant": "", "u00fc": "",
		"picture": "r/hidden1", `D:\table`: "r/b", "ponder": "r/thought", "weather münchen": "r/a", "BEWÖLKT": "r/ra", `C:\new`: "r/rb",
	} {
		if got, _ := m.hits(t, words, allRuns); got != want {
			t.Errorf("%s: %q, want %q", words, got, want)
		}
	}
}

func TestSearchFindsHistoryOnce(t *testing.T) {
	t.Parallel()
	prompt, reply, next := listedMessage("q", "user", "word?"), listedMessage("a", "assistant", "word!"), listedMessage("n", "user", "next")
	snapshot := func(list ...string) string {
		return `{"type":"MESSAGES_SNAPSHOT","messages":[` + strings.Join(list, ",") + `]}`
	}
	for name, c := range map[string]struct {
		input  []string
		events []string
		want   string // of the second run
	}{
		"the same ids":           {input: []string{prompt, reply, next}},
		"new ids":                {input: []string{listedMessage("x", "user", "word?"), listedMessage("y", "assistant", "word!"), next}},
		"another form":           {input: []string{prompt, listedMessage("a", "assistant", "word !"), next}},
		"a new answer":           {input: []string{prompt}, events: []string{textChunk("a", "word!")}, want: "r2/a "},
		"asked again":            {input: []string{prompt, reply, listedMessage("x", "user", "word?")}, want: "r2/x "},
		"an id is used again":    {input: []string{listedMessage("q", "user", "another word")}, want: "r2/q "},
		"a snapshot":             {events: []string{snapshot(prompt, reply, next, listedMessage("x", "assistant", "word!"))}, want: "r2/x "},
		"a withdrawn message":    {input: []string{prompt, listedMessage("w", "assistant", "wrong word"), reply, next}},
		"history of elsewhere":   {input: []string{listedMessage("x", "assistant", "old word"), next}, want: "r2/x "},
		"a result of the client": {input: []string{prompt, reply, `{"id":"x","role":"tool","toolCallId":"c","content":"word"}`}, want: "r2/x "},
	} {
		t.Run(name, func(t *testing.T) {
			m := open(t, "")
			defer m.close(t)
			m.addRun(t, "r1", "t", prompt, `{"type":"TEXT_MESSAGE_START","messageId":"w"}`, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"w","delta":"wrong word"}`,
				`{"type":"TEXT_MESSAGE_END","messageId":"w","metadata":{"`+event.WithdrawnKey+`":true}}`, textChunk("a", "word!"))
			m.addRun(t, "between", "t", "")
			m.addRun(t, "r2", "t", strings.Join(c.input, ","), c.events...)
			if got, _ := m.hits(t, "word", allRuns); got != c.want+"r1/q r1/a" {
				t.Errorf("got %q", got)
			}
		})
	}
}

// Summaries stay when the events are dropped, also on a node that never had them. They do not read the archive. Searches and
// statistics say how many runs they skip while it is down.
func TestFindingWithArchivedRuns(t *testing.T) {
	t.Parallel()
	m, packs := archiving(t)
	prompt := listedMessage("q", "user", "word?")
	m.addRun(t, "a:old", "a:t", prompt, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay","delta":"{}"}`)
	m.addRun(t, "b:old", "b:t", prompt)
	m.flushNow(t)
	m.archiveAll(t)
	m.addRun(t, "a:new", "a:t", prompt+","+listedMessage("n", "user", "next"),
		`{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"no","metadata":{"failed":true}}`)
	m.flushNow(t)
	joined := openWith(t, "", packs)
	defer joined.close(t)
	joined.restoreFrom(t, m)
	packs.reset(func(context.Context) error { return errors.New("down") })

	ctx, tenant := context.Background(), reads.Readable{Prefixes: []string{"a:"}}
	for _, node := range []*machine{m, joined} {
		if got, page := node.hits(t, "word", tenant); got != "a:new/q" || page.ScannedRuns != 1 || page.ArchivedRuns != 1 {
			t.Errorf("search: %+v", page)
		}
		if s, err := node.Stats(ctx, event.RunFilter{}, allRuns); err != nil || s.ArchivedRuns != 2 || s.Runs[event.StatusCompleted] != 1 {
			t.Errorf("statistics: %+v, %v", s, err)
		}
		want := event.Summary{Title: "word?", ToolCalls: 1, InputTokens: 10, OutputTokens: 1}
		if s, err := node.RunSummary(ctx, "a:old"); err != nil || s != want {
			t.Errorf("run: %+v, %v", s, err)
		}
		want = event.Summary{Title: "word?", ToolCalls: 1, FailedToolCalls: 1, InputTokens: 20, OutputTokens: 2}
		if s, err := node.ThreadSummary(ctx, "a:t"); err != nil || s != want {
			t.Errorf("thread: %+v, %v", s, err)
		}
	}
}

// Scans read while runs are written, flushed, removed and summarised.
func TestFindingWhileRunsChange(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	ctx, stop := context.WithCancel(context.Background())
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for ctx.Err() == nil {
				_, searchErr := m.Search(ctx, event.SearchQuery{Words: "word"}, reads.Readable{Prefixes: []string{"r"}, Threads: []event.ThreadID{"t"}})
				_, statsErr := m.Stats(ctx, event.RunFilter{}, allRuns)
				_, summaryErr := m.ThreadSummary(ctx, "t")
				if err := errors.Join(searchErr, statsErr, summaryErr); err != nil && ctx.Err() == nil {
					t.Error(err)
				}
			}
		})
	}
	for i := range 90 {
		m.addRun(t, event.RunID(fmt.Sprint("r", i)), "t", listedMessage("q", "user", "word"))
		if i%3 == 2 {
			m.do(t, command.DeleteRun{Run: event.RunID(fmt.Sprint("r", i-2))})
			m.flushNow(t)
		}
	}
	stop()
	readers.Wait()
	if s, err := m.ThreadSummary(context.Background(), "t"); err != nil || s.OutputTokens != 60 {
		t.Errorf("%+v, %v", s, err)
	}
}

// pages returns the hits of all pages of one hit each as "run/message", and the cursors. It calls between after the first.
func (m *machine) pages(t tb, q event.SearchQuery, may reads.Readable, between func()) (hits, cursors []string) {
	t.Helper()
	for q.Limit = 1; ; {
		page, err := m.Search(context.Background(), q, may)
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range page.Hits {
			hits = append(hits, fmt.Sprint(h.RunID, "/", h.MessageID))
		}
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return hits, cursors
		}
		if cursors = append(cursors, q.Cursor); len(cursors) == 1 {
			between()
		}
	}
}

// openRunAt writes an open run with two hits for "word". It starts at the given time.
func (m *machine) openRunAt(t tb, at event.Time, run event.RunID) {
	t.Helper()
	create := command.CreateRun{Run: run, Thread: event.ThreadID(event.Tenant(run) + "t"), Grammar: event.GrammarLenient}
	entry := command.Entry{Time: at, Commands: []command.Command{create, batch(t, run, textChunk("1", "word"), textChunk("2", "word"))}}
	m.Apply(&raft.Log{Index: m.Applied() + 1, Term: 1, Type: raft.LogCommand, Data: command.AppendEntry(nil, entry)})
}

// A tenant gets the same pages and cursors, whatever other tenants have written.
func TestSearchCursorsShowNothingOfOthers(t *testing.T) {
	t.Parallel()
	tenant := reads.Readable{Prefixes: []string{"a:"}}
	var seen [2][]string
	for others := range seen {
		m := open(t, "")
		defer m.close(t)
		for i, at := range []event.Time{10, 20, 20, 30} {
			m.openRunAt(t, at, event.RunID(fmt.Sprint("a:", i)))
			if others > 0 {
				m.openRunAt(t, at, event.RunID(fmt.Sprint("b:", i)))
			}
		}
		hits, cursors := m.pages(t, event.SearchQuery{Words: "word"}, tenant, func() { m.flushNow(t) })
		invented := fmt.Sprintf("20-%016x-0", xxhash.Sum64String("b:1")) // its start, and the hash of its id
		guessed, _ := m.pages(t, event.SearchQuery{Words: "word", Cursor: invented}, tenant, func() {})
		if seen[others] = slices.Concat(hits, cursors, guessed); len(hits) != 8 {
			t.Errorf("hits: %q", hits)
		}
	}
	if !slices.Equal(seen[0], seen[1]) {
		t.Errorf("alone: %q\nwith others: %q", seen[0], seen[1])
	}
}

func TestSearchCursorOfAChangedRun(t *testing.T) {
	t.Parallel()
	end, remove := batch(t, "a:2", finished), command.DeleteRun{Run: "a:2"}
	for name, c := range map[string]struct {
		older   event.Time // when a:1 started; a:2 started at 20
		changes []command.Command
	}{
		"ended":                   {20, []command.Command{end}},
		"deleted":                 {10, []command.Command{end, remove}},
		"deleted, with a sibling": {20, []command.Command{end, remove}},
	} {
		t.Run(name, func(t *testing.T) {
			m := open(t, "")
			defer m.close(t)
			m.openRunAt(t, c.older, "a:1")
			m.openRunAt(t, 20, "a:2")
			q := event.SearchQuery{Words: "word", Status: event.StatusRunning}
			hits, _ := m.pages(t, q, reads.Readable{Threads: []event.ThreadID{"a:t"}}, func() {
				m.do(t, c.changes...)
				m.openRunAt(t, 5000, "a:newer")
			})
			if got := strings.Join(hits, " "); got != "a:2/1 a:1/1 a:1/2" {
				t.Errorf("got %q", got)
			}
		})
	}
}

// A call that fails in a later run counts as failed, even if the filter leaves that run out. It does not count for a
// caller that may not read that run.
func TestLateFailuresWithFilters(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	const call = `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay","delta":"{}"}`
	for i, failed := range []bool{false, true, true} {
		run := event.RunID(fmt.Sprint("asks", i))
		m.do(t, command.CreateRun{Run: run, Thread: "t", Grammar: event.GrammarLenient}, batch(t, run, call, interruptedEnd(string(run))))
		m.addRun(t, event.RunID(fmt.Sprint("answers", i)), "t", "",
			fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"","metadata":{"failed":%v}}`, failed))
	}
	for name, c := range map[string]struct {
		filter        event.RunFilter
		may           reads.Readable
		calls, failed uint64
	}{
		"all":      {event.RunFilter{}, allRuns, 3, 2},
		"status":   {event.RunFilter{Status: event.StatusWaiting}, allRuns, 3, 2},
		"until":    {event.RunFilter{Until: new(event.Time(1004))}, allRuns, 2, 1},
		"prefix":   {event.RunFilter{Prefix: "asks1"}, allRuns, 1, 1},
		"success":  {event.RunFilter{Prefix: "asks0"}, allRuns, 1, 0},
		"a ticket": {event.RunFilter{Status: event.StatusWaiting}, reads.Readable{Runs: []event.RunID{"asks1"}}, 1, 0},
	} {
		s, err := m.Stats(t.Context(), c.filter, c.may)
		if want := []event.ToolStats{{Name: "pay", Calls: c.calls, Failed: c.failed}}; err != nil || !slices.Equal(s.Tools, want) {
			t.Errorf("%s: %+v, %v", name, s.Tools, err)
		}
	}
}

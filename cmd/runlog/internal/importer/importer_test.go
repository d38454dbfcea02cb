//go:build e2e

package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// stage is a cluster in virtual time, and a folder for files.
type stage struct {
	*testing.T
	dir       string
	cl        *client.Client
	transport *http.Transport
	// before is called with each append. If it returns an error, the request fails.
	before atomic.Pointer[func() error]
	// proxy, if it is set, gets each request first. It returns a status with which it rejects the request, or 0.
	proxy func(*http.Request) int
}

func staged(t *testing.T, test func(*stage)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := testcluster.Start(t)
		s := &stage{T: t, dir: t.TempDir(), transport: cluster.Transport()}
		s.cl = must(client.New(client.Config{Servers: cluster.URLs(), HTTPClient: &http.Client{Transport: s}, RetryFor: time.Second}))
		test(s)
	})
}

func (s *stage) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.proxy != nil {
		if status := s.proxy(r); status != 0 {
			return &http.Response{StatusCode: status, Body: http.NoBody, Request: r}, nil
		}
	}
	if before := s.before.Load(); before != nil && r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/events") {
		if err := (*before)(); err != nil {
			return nil, err
		}
	}
	return s.transport.RoundTrip(r)
}

func (s *stage) file(name string, lines ...string) string {
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

func (s *stage) try(ctx context.Context, prefix string, files ...string) (results []Result, err error) {
	err = Import{Client: s.cl, Prefix: prefix}.Run(ctx, files, func(r Result) { results = append(results, r) })
	return results, err
}

// load imports files. want has the beginning of "added events, run id, thread id, notes or error" for each result.
func (s *stage) load(prefix string, files []string, want ...string) []Result {
	s.Helper()
	results := must(s.try(s.Context(), prefix, files...))
	var got []string
	for _, r := range results {
		id := string(r.RunID)
		if origin, ok := s.origin(r.RunID); ok {
			id = strings.Replace(id, origin.Digest[:8], "DIGEST", 1)
		}
		got = append(got, fmt.Sprintf("%d %s %s %s", r.Added, id, r.ThreadID, r.Notes))
		if r.Err != nil {
			got[len(got)-1] = r.Err.Error()
		}
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.Fatalf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return results
}

var fresh = client.Read{Linearizable: true}

func (s *stage) origin(id event.RunID) (imports.Source, bool) {
	if id == "" {
		return imports.Source{}, false
	}
	return imports.SourceOf(s.run(id).Metadata)
}

func (s *stage) run(id event.RunID) event.Run {
	return must(s.cl.Run(s.Context(), id, client.View{Read: fresh}))
}

func (s *stage) event(id event.RunID, at event.Offset) string {
	return string(must(s.cl.Events(s.Context(), id, client.EventsQuery{From: at, Limit: 1, Read: fresh})).Records[0].Raw)
}

func started(run, more string) string {
	return `{"type":"RUN_STARTED","threadId":"t","runId":"` + run + `"` + more + `}`
}

func custom(n int) string { return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, n) }

const finished = `{"type":"RUN_FINISHED"}`

func TestIDs(t *testing.T) {
	staged(t, func(s *stage) {
		hosted := must(s.cl.CreateRun(s.Context(), client.NewRun{RunID: "p/live", ThreadID: "p/t"}))
		files := []string{
			s.file("a", started("r", ""), custom(1), finished),
			s.file("b", started("r", `, "input":{"runId":"r","n":12345678901234567890}`), finished, started("child", `,"parentRunId":"r"`), finished),
			s.file("copy", started("r", ""), custom(1), finished),
			s.file("c", started("live", ""), finished),
			s.file("python", `{"type":"RUN_STARTED","thread_id":7,"run_id":"snake"}`, finished),
			s.file("no ids.ndjson", custom(1), finished),
			s.file("odd", started(`a\n`+strings.Repeat("é", 200), ""), finished),
		}
		want := []string{"3 p/r p/t []", "2 p/r-DIGEST p/t []", "2 p/child p/t []", "3 p/r-DIGEST p/t []", "2 p/live-DIGEST p/t []", "2 p/snake p/7 []",
			"2 p/no ids p/no ids [it is lenient", "2 p/a_éé"}
		link := filepath.Join(s.dir, "latest")
		if err := os.Symlink("a", link); err != nil {
			s.Fatal(err)
		}
		results := s.load("p/", append(files, files[0], link), want...)
		renamed := results[1].RunID
		if got := s.event(renamed, 0); got != fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"p/t","runId":%q, "input":{"runId":%[1]q,"n":12345678901234567890}}`, renamed) {
			s.Error(got)
		}
		if parent := s.run("p/child").ParentRunID; parent != renamed {
			s.Errorf("the parent is %s, want %s", parent, renamed)
		}
		if now := s.run("p/live"); now.Epoch != hosted.Epoch || now.Tail != hosted.Tail {
			s.Errorf("the run of a host was changed: %+v", now)
		}
		for i := range want {
			want[i] = "0" + want[i][1:]
		}
		s.load("p/", files, want...)
		s.load("p/", files[1:2], want[1:3]...)
	})
}

func TestWildFiles(t *testing.T) {
	staged(t, func(s *stage) {
		raises := `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"input_required"}]}}`
		decision := `,"input":{"resume":[{"interruptId":"i","status":"resolved"}]}`
		files := []string{
			s.file("broken", started("never", ""), finished, started("broken", ""), `{"type":`),
			s.file("empty"),
			filepath.Join(s.dir, "missing"),
			s.dir,
			s.file("overlap", started("outer", ""), started("inner", ""), custom(1), `{"type":"RUN_FINISHED","runId":"outer"}`, finished),
			s.file("nested", started("main", ""), started("sub", ""), custom(1), finished, custom(2), `{"type":"RUN_FINISHED","runId":"main"}`),
			s.file("late", started("late", ""), `{"type":"RUN_ERROR","message":"x"}`, custom(1), finished),
			s.file("twice", started("twice", ""), started("twice", ""), finished),
			s.file("open", started("open", ""), custom(1), started("next", ""), finished),
			s.file("approval", started("asks", ""), raises, started("answers", decision), finished, started("again", decision), finished),
		}
		problems := []string{"line 4: the event is cut short; nothing", "the file has no event", "no such file", "is a folder", `line 3: runs "outer" and "inner" write`}
		s.load("", files, append(problems, "3 main t []", `3 sub t [it is inside run "main"`, "2 late t [2 events after the end of the run left out, from line 3]",
			"3 twice t [it is lenient, because it breaks the strict grammar: line 2: ", "2 open t [it has no end", "2 next t []",
			"2 asks t []", "2 answers t []", `2 again t [it resumes interrupt "i"`)...)
		again := append(problems, "0 main", "0 sub", "0 late", "0 twice", "0 open", "0 next", "0 asks", "0 answers", "0 again")
		s.load("", files, again...)
		time.Sleep(5 * time.Second)
		s.load("", files, again...)
		if _, err := s.cl.Run(s.Context(), "never", client.View{Read: fresh}); !errors.Is(err, event.ErrRunNotFound) {
			s.Errorf("a run of the broken file: %v", err)
		}
		if open, late, twice := s.run("open"), s.run("late"), s.run("twice"); open.Status != event.StatusLost || late.Grammar != event.GrammarStrict || twice.Grammar != event.GrammarLenient {
			s.Errorf("open is %s, late is %s, twice is %s", open.Status, late.Grammar, twice.Grammar)
		}
		if got := s.event("again", 0); !strings.Contains(got, `"recordedResume":[{"interruptId":"i"`) {
			s.Error(got)
		}
	})
}

// A secure node returns 400 if a run and its thread have different tenants, and a proxy returns 413 to a large event.
func TestARejectedRunDoesNotStopOthers(t *testing.T) {
	staged(t, func(s *stage) {
		rejected := map[string]int{"/v1/runs/a:b": http.StatusBadRequest, "/v1/runs/large/events": http.StatusRequestEntityTooLarge}
		s.proxy = func(r *http.Request) int { return rejected[r.URL.Path] }
		files := []string{s.file("f", started("a:b", ""), finished, started("large", ""), finished, started("good", ""), finished)}
		results := must(s.try(s.Context(), "", files...))
		if len(results) != 3 || results[0].Err == nil || results[1].Err == nil || results[2].Err != nil {
			s.Fatalf("%+v", results)
		}
		clear(rejected)
		s.load("", files, "2 a:b", "2 large t", "0 good")
	})
}

func TestEqualFilesWithoutIDs(t *testing.T) {
	staged(t, func(s *stage) {
		a, b := s.file("a", custom(1), finished), s.file("b", custom(1), finished)
		s.load("", []string{a, b}, "2 a a", "2 b b")
		s.load("", []string{b, a}, "0 b b", "0 a a")
	})
}

func TestPipe(t *testing.T) {
	staged(t, func(s *stage) {
		var results []Result
		for _, in := range []io.Reader{
			strings.NewReader(started("one", "") + finished + started("two", "") + finished),
			io.MultiReader(strings.NewReader("not an event\n"), iotest.ErrReader(errors.New("the import has read past the broken line"))),
		} {
			if err := (Import{Client: s.cl, Stdin: in}).Run(s.Context(), []string{"-"}, func(r Result) { results = append(results, r) }); err != nil {
				s.Fatal(err)
			}
		}
		if len(results) != 3 || results[0].Added != 2 || results[1].RunID != "two" || !strings.HasPrefix(fmt.Sprint(results[2].Err), "line 1:") {
			s.Fatalf("%+v", results)
		}
	})
}

func TestLargeRunsAreNotInMemoryTogether(t *testing.T) {
	staged(t, func(s *stage) {
		large := `{"type":"CUSTOM","name":"n","value":"` + strings.Repeat("x", inFlightBytes/4) + `"}`
		files := []string{s.file("a", large, large, finished), s.file("b", large, large, finished)}
		var waiting atomic.Int32
		s.proxy = func(*http.Request) int {
			defer waiting.Add(-1)
			if waiting.Add(1) > 1 {
				s.Error("both runs are imported at the same time")
			}
			time.Sleep(time.Millisecond)
			return http.StatusForbidden
		}
		if results := must(s.try(s.Context(), "", files...)); len(results) != 2 {
			s.Fatalf("%+v", results)
		}
	})
}

// long returns a file with a run that needs three appends, and a second run.
func (s *stage) long() []string {
	lines := []string{started("long", "")}
	for n := range 2 * event.MaxBatchEvents {
		lines = append(lines, custom(n))
	}
	return []string{s.file("long", append(lines, finished, started("next", ""), finished)...)}
}

// breakOff imports files until the second append, and then cannot reach the cluster.
func (s *stage) breakOff(files []string) {
	var appends atomic.Int32
	s.before.Store(new(func() error {
		if appends.Add(1) > 1 {
			return errors.New("the network is down")
		}
		return nil
	}))
	defer s.before.Store(nil)
	if results, err := s.try(s.Context(), "", files...); err == nil || len(results) > 0 {
		s.Fatalf("got %v, %v", results, err)
	}
}

func TestContinuesARun(t *testing.T) {
	staged(t, func(s *stage) {
		s.breakOff(s.long())
		s.load("", s.long(), "1002 long t []", "2 next t []")
		if run := s.run("long"); run.Status != event.StatusCompleted || run.Tail != 2002 || s.event("long", 1000) != custom(999) {
			s.Errorf("%+v", run)
		}
	})
}

func TestReplacesARunThatWasClosed(t *testing.T) {
	staged(t, func(s *stage) {
		s.breakOff(s.long())
		must(s.cl.Cancel(s.Context(), "long", "", 0))
		time.Sleep(5 * time.Second)
		s.load("", s.long(), "2002 long-DIGEST t [it replaces the incomplete run long", "2 next t []")
		s.load("", s.long(), "0 long-DIGEST t []", "0 next t []")
	})
}

func TestInterruptFinishesTheRun(t *testing.T) {
	staged(t, func(s *stage) {
		ctx, interrupt := context.WithCancel(s.Context())
		s.before.Store(new(func() error { interrupt(); return nil }))
		if results, err := s.try(ctx, "", s.long()...); !errors.Is(err, context.Canceled) || len(results) != 1 {
			s.Fatalf("got %v, %v", results, err)
		}
		s.load("", s.long(), "0 long t []", "2 next t []")
	})
}

func TestDecisionCountsIfTheInterruptedRunGetsAnotherID(t *testing.T) {
	staged(t, func(s *stage) {
		const raises = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"r"}]}}`
		const decision = `,"input":{"resume":[{"interruptId":"i","status":"resolved","metadata":{"runlog.askedBy":"asks"}}]}`
		must(s.try(s.Context(), "copy-", s.file("f", started("asks", ""), raises, started("answers", decision), finished)))
		if got := s.event("copy-answers", 0); !strings.Contains(got, `"resume":`) || !strings.Contains(got, `"runlog.recordedAskedBy":"asks"`) {
			s.Error(got)
		}
	})
}

func TestListInTheFormOfOpenAI(t *testing.T) {
	const calls = `[{"id":"c","type":"function","function":{"name":"f","arguments":"{}"}}]`
	list := func(firstID, callsField, callIDField string) string {
		return `[{` + firstID + `"role":"assistant","content":null,"` + callsField + `":` + calls + `},` +
			`{"id":"b","role":"tool","` + callIDField + `":"c","content":"rain","tool_calls":null}]`
	}
	staged(t, func(s *stage) {
		chat := func(run, messages string) []string {
			return []string{s.file(run, started(run, `,"input":{"messages":`+messages+`}`), finished)}
		}
		for _, files := range [][]string{
			{s.file("bare", list("", "tool_calls", "tool_call_id"))},
			chat("without-id", list("", "tool_calls", "tool_call_id")),
			chat("without-call-id", list(`"id":"a",`, "tool_calls", "tool_call_id")),
			chat("half", list(`"id":"a",`, "tool_calls", "toolCallId")),
		} {
			result := must(s.try(s.Context(), "", files...))[0]
			said := fmt.Sprint(result.Err)
			for _, change := range []string{"each message an id", "tool_call_id to toolCallId", "tool_calls to toolCalls"} {
				if !strings.Contains(said, change) {
					s.Errorf("%s: %q lacks %q", result.File, said, change)
				}
			}
		}
		s.load("new-", chat("half", list(`"id":"a",`, "toolCalls", "toolCallId")), "2 new-half new-t []")

		form := regexp.MustCompile(`\[\{.*\}\]`).FindString(chatHint)
		hinted := s.file("hinted", strings.Replace(form, "[…]", list(`"id":"a",`, "toolCalls", "toolCallId"), 1))
		s.load("", []string{hinted}, "2 hinted hinted []")
	})
}

func TestPartsInTheFormOfAProviderAreRefused(t *testing.T) {
	staged(t, func(s *stage) {
		chat := func(run, role, part string) string {
			return s.file(run, started(run, `,"input":{"messages":[{"id":"a","toolCallId":"c","role":"`+role+`","content":[`+part+`]}]}`), finished)
		}
		for _, part := range []string{
			`{"type":"image_url","image_url":{"url":"https://example.org/a.png"}}`,
			`{"type":"image","image":"https://example.org/a.png"}`,
			`{"type":"input_image","image_url":"https://example.org/a.png"}`,
			`{"type":"image","source":{"type":"base64","media_type":"image/png","data":"AA=="}}`,
		} {
			if result := must(s.try(s.Context(), "", chat("foreign", "user", part)))[0]; !strings.Contains(fmt.Sprint(result.Err), "write a picture as") {
				s.Errorf("%s: %v", part, result.Err)
			}
		}
		s.load("", []string{chat("own", "user", `{"type":"image","source":{"type":"url","value":"https://example.org/a.png"}}`)}, "2 own t []")
		s.load("", []string{chat("rows", "tool", `{"type":"row","n":1}`)}, "2 rows t []")
	})
}

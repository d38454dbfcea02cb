package apitest

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/test/await"
)

// startIn returns the event that starts a run in a thread.
func startIn(thread string) string { return `{"type":"RUN_STARTED","threadId":"` + thread + `"}` }

// said returns the events of a complete message.
func said(id, text string) string {
	return fmt.Sprintf(`{"type":"TEXT_MESSAGE_START","messageId":%q,"role":"assistant"}`+"\n"+
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":%q,"delta":%q}`+"\n"+`{"type":"TEXT_MESSAGE_END","messageId":%q}`, id, id, text, id)
}

// interrupted returns the event that ends a run with interrupts.
func interrupted(interrupts string) string {
	return `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[` + interrupts + `]}}`
}

type threadJSON struct {
	ThreadID, Cursor, NextCursor string
	Messages                     []struct{ ID, Content string }
	MessagesOmitted              int
	MissingRunID                 string
	ActiveRun                    *event.Run
	Runs                         []event.Run
	Interrupts                   []event.Interrupt
}

func (h *harness) thread(path string) (v threadJSON) {
	h.t.Helper()
	r := h.must(200, "GET", "/v1/threads/"+path, "")
	if err := json.Unmarshal(r.body, &v); err != nil {
		h.t.Fatalf("%v: %s", err, r)
	}
	return v
}

func (v threadJSON) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s", v.Cursor)
	for _, m := range v.Messages {
		fmt.Fprintf(&b, " %s=%s", m.ID, m.Content)
	}
	b.WriteString(" |")
	for _, r := range v.Runs {
		b.WriteString(" " + string(r.RunID))
	}
	if v.ActiveRun != nil {
		b.WriteString(" active " + string(v.ActiveRun.RunID))
	}
	return b.String()
}

func TestThread(t *testing.T) {
	t.Parallel()
	h := start(t)
	r := h.must(200, "GET", "/v1/threads/t", "")
	if want := `{"threadId":"t","cursor":"c0.0","messages":[],"activeRun":null,"queued":[],"runs":[],"interrupts":[]}`; string(r.body) != want {
		t.Errorf("unknown: %s", r)
	}
	h.append("a", startIn("t"), said("m1", "one"), interrupted(`{"id":"i","reason":"<&>"}`))
	if got := h.thread("t").String(); got != "c0.5 m1=one | a" {
		t.Error(got)
	}
	h.must(201, "POST", "/v1/runs", `{"runId":"b","threadId":"t","parentRunId":"a"}`)
	h.append("b", said("m2", "two"))
	h.append("other", startIn("u"), said("mx", "x"))
	v := h.thread("t?consistency=linearizable")
	if got := v.String(); got != "c1.4 m1=one m2=two | b a active b" || len(v.Interrupts) != 1 || string(v.Interrupts[0].Interrupt) != `{"id":"i","reason":"<&>"}` {
		t.Error(got, v.Interrupts)
	}
	h.must(201, "POST", "/v1/runs", `{"runId":"c","threadId":"t","parentRunId":"a"}`)
	h.append("c", said("m3", "three"))
	for path, want := range map[string]string{
		"t":                          "c1.4 m1=one m2=two | c b a active c", // b must end first, then c follows
		"t?messages=false":           "c1.4 | c b a active c",
		"t?messages=1&limit=1":       "c1.4 m2=two | c active c",
		"t?head=c":                   "c1.4 m1=one m3=three | c a active c",
		"t?head=a":                   "c1.4 m1=one | a active c",
		"t/transcript":               "c1.4 m1=one m2=two |",
		"t/transcript?head=c":        "c1.4 m1=one m3=three |",
		"t?messages=0&limit=2":       "c1.4 | c b active c",
		"t?messages=true&limit=1000": "c1.4 m1=one m2=two | c b a active c",
	} {
		if got := h.thread(path).String(); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	if v := h.thread("t?messages=1&limit=1"); v.MessagesOmitted != 1 || v.NextCursor == "" || h.thread("t?limit=1&before=" + v.NextCursor).Runs[0].RunID != "b" {
		t.Errorf("%+v", v)
	}
	if got := h.thread("t?head=c&before=" + h.thread("t?head=c&limit=1").NextCursor).String(); got != "c1.4 m1=one m3=three | a active c" {
		t.Errorf("the older page of a chain: %s", got)
	}
	for _, query := range []string{"limit=0", "limit=1001", "before=x", "messages=maybe", "messages=-1", "head=%00", "minOffset=1", "minToken=x"} {
		h.problem(400, "bad_request", "GET", "/v1/threads/t?"+query, "")
	}
	h.problem(404, "run_not_found", "GET", "/v1/threads/t?head=none", "")
	h.problem(404, "run_not_found", "GET", "/v1/threads/t/transcript?head=other", "")
}

// The messages, runs and cursor in a thread's response are from one moment, even if there are writes between the
// reads for the response. A stream from the cursor has all other events, each once.
func TestThreadIsOfOneMoment(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", startIn("t"), said("m0", "0"))
	for i := 1; i <= 3; i++ {
		wrote := false
		h.node.afterThread = func() {
			if !wrote {
				wrote = true
				run, text := "a", said(fmt.Sprintf("m%d", i), "new")
				if i == 3 { // the run ends and another one begins
					text += "\n" + finished() + "\n"
				}
				h.append(run, text)
				if i == 3 {
					h.append("b", startIn("t"), said("mb", "next"))
				}
			}
		}
		query := ""
		if i == 2 {
			query = "?head=a"
		}
		v := h.thread("t" + query)
		h.node.afterThread = nil
		folded := event.Offset(1 + 3*len(v.Messages))
		if v.Runs[0].Tail != folded || v.Cursor != "c0."+folded.String() {
			t.Errorf("%d: cursor %s, tail %d, messages of %d events", i, v.Cursor, v.Runs[0].Tail, folded)
		}
	}
	if got := h.thread("t").String(); !strings.HasPrefix(got, "c1.4 m0=0 m1=new m2=new m3=new mb=next | b a") {
		t.Error(got)
	}
}

func TestThreadEvents(t *testing.T) {
	t.Parallel()
	h := start(t)
	s := h.sse("/v1/threads/t/events")
	h.append("a", startIn("t"), custom(1))
	h.append("b", startIn("t"), custom(3)) // its events come after the end of a
	h.append("a", custom(2), finished())
	ids := func(s *stream, n int) string {
		var got []string
		for range n {
			got = append(got, s.event().id)
		}
		return strings.Join(got, " ")
	}
	if got := ids(s, 6); got != "c0.1 c0.2 c0.3 c0.4 c1.1 c1.2" {
		t.Error(got)
	}
	h.append("b", finished())
	h.append("c", startIn("t"))
	if got := ids(s, 2); got != "c1.3 c2.1" {
		t.Error(got)
	}
	if got := ids(h.sse("/v1/threads/t/events?after=0.4"), 4); got != "c1.1 c1.2 c1.3 c2.1" {
		t.Error(got)
	}
	again := h.sse("/v1/threads/t/events?after=0.0&live=false", "Last-Event-ID", "c1.2")
	if got := ids(again, 2); got != "c1.3 c2.1" {
		t.Error(got)
	}
	again.end()
	for _, bad := range []string{"x", "1", "1.", "01.0", "-1.0", "1.2.3", ""} {
		h.problem(400, "bad_request", "GET", "/v1/threads/t/events?after="+bad, "")
		if bad != "" {
			h.problem(400, "bad_request", "GET", "/v1/threads/t/events", "", "Last-Event-ID", bad)
		}
	}
	for _, beyond := range []string{"c2.2", "c3.0", "c0.5", "c7.7"} {
		if beyond == "c0.5" {
			continue // the cursor is before the thread's end and after that run's end, so nothing is missing
		}
		r := h.problem(416, "offset_out_of_range", "GET", "/v1/threads/t/events?after="+beyond, "")
		if r.json(t, "cursor") != "c2.1" || r.json(t, "after") != beyond {
			t.Error(r)
		}
	}
	h.problem(416, "offset_out_of_range", "GET", "/v1/threads/none/events?after=0.1", "")
	h.gw.Drain()
	s.end()
}

// A thread's stream continues during an election, and when its node is behind.
func TestThreadEventsThroughAnElection(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", startIn("t"))
	h.node.lag(func() { h.append("a", custom(1)) })
	elect := h.node.loseLeader()
	resourceOf[*tail.API](h.gw).State.Wait = 1 // 1 ns, so nothing can be proved
	s := h.sse("/v1/threads/t/events?after=0.2")
	if f, err := s.next(); err != nil || f.retry == "" {
		t.Fatal(f, err)
	}
	resourceOf[*tail.API](h.gw).State.Wait = await.Limit
	elect()
	h.append("a", custom(2))
	h.must(200, "GET", "/v1/threads/t?consistency=linearizable", "")
	if f := s.event(); f.id != "c0.3" {
		t.Error(f)
	}
}

func TestThreads(t *testing.T) {
	t.Parallel()
	h := start(t)
	if r := h.must(200, "GET", "/v1/threads", ""); string(r.body) != `{"threads":[]}` {
		t.Error(r)
	}
	h.append("a", startIn("t1"), finished())
	h.append("b", startIn("t2"))
	r := h.must(200, "GET", "/v1/threads?prefix=t&limit=5", "")
	var got struct{ Threads []event.ThreadSummary }
	if err := json.Unmarshal(r.body, &got); err != nil || len(got.Threads) != 2 || got.Threads[0].ThreadID != "t2" ||
		len(got.Threads[0].ActiveRuns) != 1 || !strings.Contains(string(r.body), `"activeRuns":[]`) {
		t.Error(err, r)
	}
	h.problem(400, "bad_request", "GET", "/v1/threads?cursor=x", "")
	h.problem(400, "bad_request", "GET", "/v1/threads?limit=0", "")
}

func TestEnvelope(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", startIn("t"), said("m1", "hello"), finished())
	r := h.must(200, "GET", "/v1/threads/t/envelope", "")
	if r.json(t, "kept") != 1.0 || r.json(t, "omitted") != 0.0 || r.json(t, "cursor") != "c0.5" || !strings.Contains(string(r.body), `"runlog.envelope"`) {
		t.Error(r)
	}
	r = h.must(200, "GET", "/v1/threads/t/envelope?format=text&maxChars=1000", "")
	if text, _ := r.json(t, "text").(string); !strings.Contains(text, "hello") || len(text) > 1000 {
		t.Error(r)
	}
	for _, q := range []string{"maxChars=999", "maxChars=x", "format=xml"} {
		h.problem(400, "bad_request", "GET", "/v1/threads/t/envelope?"+q, "")
	}
}

// An interrupt is resumed only once, even if several users approve at the same time. If the run with the
// decision fails, the interrupt is open again.
func TestInterruptsOverHTTP(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("ask", startIn("t"), `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"approval"}]}}`)
	status := func(want string) {
		t.Helper()
		if v := h.thread("t"); len(v.Interrupts) != 1 || string(v.Interrupts[0].Status) != want {
			t.Fatalf("want %s, got %+v", want, v.Interrupts)
		}
	}
	status("pending")
	decide := func(run string) httpResponse {
		return h.do("POST", "/v1/runs", `{"runId":"`+run+`","threadId":"t","input":{"resume":[{"interruptId":"i","status":"resolved","payload":true}]}}`)
	}
	var mu sync.Mutex
	var tabs sync.WaitGroup
	created, refused := "", 0
	for i := range 4 {
		tabs.Go(func() {
			run := fmt.Sprintf("tab-%d", i)
			r := decide(run)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case r.status == 201:
				created += run
			case r.status == 409 && r.json(t, "code") == "interrupt_not_pending" && r.json(t, "interruptId") == "i" && r.json(t, "byRunId") != "":
				refused++
			default:
				t.Error(r)
			}
		})
	}
	tabs.Wait()
	if strings.Count(created, "tab-") != 1 || refused != 3 {
		t.Fatalf("created %q, refused %d", created, refused)
	}
	status("resolved")
	h.append(created, `{"type":"RUN_ERROR","message":"gone"}`)
	status("pending")
	if r := decide("again"); r.status != 201 {
		t.Error(r)
	}
	status("resolved")
}

// A new run begins with an envelope. The thread has each message once, and the envelope in the run's input is
// not recorded.
func TestEnvelopeOverHTTP(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.append("a", startIn("t"), said("m1", "hello"), finished())
	for i, format := range []string{"agui", "text"} {
		r := h.must(200, "GET", "/v1/threads/t/envelope?format="+format, "")
		messages := ""
		if format == "text" {
			messages = `[{"id":"env","role":"user","content":` + string(response.AppendString(nil, r.json(t, "text").(string))) + `}`
		} else {
			_, rest, _ := strings.Cut(string(r.body), `"messages":`)
			messages, _, _ = strings.Cut(rest, `],"kept"`)
		}
		run := fmt.Sprintf("fresh-%d", i)
		h.must(201, "POST", "/v1/runs", `{"runId":"`+run+`","threadId":"t","input":{"messages":`+messages+`,{"id":"q`+run+`","role":"user","content":"go on"}]}}`)
		h.append(run, said("m"+run, "on it"), finished())
	}
	v := h.thread("t")
	var ids []string
	for _, m := range v.Messages {
		ids = append(ids, m.ID)
	}
	if got := strings.Join(ids, " "); got != "m1 qfresh-0 mfresh-0 qfresh-1 mfresh-1" {
		t.Error(got)
	}
}

func TestExportsHaveTheNewestBranch(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, run := range [][2]string{{"first", ""}, {"replaced", ""}, {"edited", `,"parentRunId":"first"`}, {"last", ""}} {
		h.must(201, "POST", "/v1/runs", `{"runId":"`+run[0]+`","threadId":"t","input":{"messages":[{"id":"`+run[0]+`","role":"user","content":"said `+run[0]+`"}]}`+run[1]+"}")
		if run[0] != "last" {
			h.must(200, "POST", "/v1/runs/"+run[0]+"/events", finished())
		}
	}
	h.enqueue("queued", "t", enqueue)
	for _, path := range []string{"markdown", "envelope", "envelope?format=text", "envelope?format=openai", "envelope?format=anthropic"} {
		if got := string(h.get("/v1/threads/t/" + path).body); strings.Contains(got, "replaced") || strings.Count(got, "said ") != 3 {
			t.Errorf("%s has %s", path, got)
		}
	}
}

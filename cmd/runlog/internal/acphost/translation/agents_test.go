package translation

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/projection"
)

var updateGolden = flag.Bool("update", false, "write the transcripts in testdata again")

// line is a line of a recording in testdata. The recordings are from the versions in test/host/agents, with
// the scripted model.
type line struct {
	Scene                              string // begins a turn
	Update, Question, Answer, Response json.RawMessage
	Stop                               bool
	Error                              *jsonrpc.Error
}

// thread writes turns as the host does, and checks the grammar of each run.
type thread struct {
	t      *testing.T
	scribe *Scribe
	runs   []*run
}

func (th *thread) nextRun() event.RunID { return event.RunID(fmt.Sprintf("r%d", len(th.runs))) }

func (th *thread) start(s *Scribe, input json.RawMessage) {
	th.scribe, th.runs = s, append(th.runs, newRun(th.t, s.run))
	th.write(event.Event{Raw: object("type", "RUN_STARTED", "input", input)}, Handed("s"))
}

func (th *thread) write(events ...event.Event) { th.runs[len(th.runs)-1].append(th.t, events...) }

func (th *thread) play(l line) {
	switch s := th.scribe; {
	case l.Scene != "":
		if s == nil {
			s = NewScribe("", 1)
		}
		th.start(s.Next(th.nextRun(), 1), object())
	case l.Update != nil:
		th.write(s.Update(l.Update)...)
	case l.Question != nil:
		th.write(s.RaiseInterrupt("t", string(s.run)+"-ask", l.Question)...)
	case l.Answer != nil:
		th.start(s.Continue(th.nextRun(), 1), ResumeInput("t", th.nextRun(), string(s.run)+"-ask", "resolved", l.Answer, nil))
		th.scribe.Decided(l.Answer)
	case l.Stop:
		s.Stop()
	case l.Error != nil:
		th.write(s.Fail("agent_failed", l.Error)...)
	default:
		th.write(s.Finish("t", l.Response)...)
	}
}

// transcript returns the calls and results as readers of the thread get them, and how the last run ended.
func (th *thread) transcript() string {
	fold := projection.New(projection.KindTranscript)
	var last loggedEvent
	for i, r := range th.runs {
		projection.BeginRun(fold, event.RunID(fmt.Sprintf("r%d", i)))
		for at, e := range r.events {
			fold.Apply(event.Record{Offset: event.Offset(at), Raw: e.Raw})
		}
	}
	events := th.runs[len(th.runs)-1].events
	var b strings.Builder
	for _, raw := range projection.History(fold) {
		var m struct {
			Role, Content string
			Metadata      json.RawMessage
			ToolCalls     []struct {
				Function struct{ Name, Arguments string }
			}
		}
		if err := json.Unmarshal(raw, &m); err != nil {
			th.t.Fatal(err)
		}
		for _, c := range m.ToolCalls {
			fmt.Fprintf(&b, "call %s %s\n", c.Function.Name, c.Function.Arguments)
		}
		if m.Role == "tool" {
			fmt.Fprintln(&b, strings.TrimSpace(fmt.Sprintf("result %q %s", truncate(m.Content, 200), string(m.Metadata))))
		}
	}
	if err := json.Unmarshal(events[len(events)-1].Raw, &last); err != nil {
		th.t.Fatal(err)
	}
	return b.String() + strings.TrimSpace(last.Type+" "+last.Outcome.Type+last.Message)
}

func parseLines(t *testing.T, text []byte) (all []line) {
	for d := json.NewDecoder(bytes.NewReader(text)); d.More(); {
		var l line
		if err := d.Decode(&l); err != nil {
			t.Fatal(err)
		}
		all = append(all, l)
	}
	return all
}

// restarted returns what a new host tells the agent about the turn so far. The results that it writes must be valid.
func (th *thread) restarted() string {
	s := NewScribe(th.scribe.run, 2)
	rest := newRun(th.t, s.run)
	for _, r := range th.runs {
		for _, e := range r.events {
			s.Recall(e.Raw)
		}
	}
	rest.append(th.t, th.runs[len(th.runs)-1].events...)
	rest.append(th.t, s.Restart()...)
	return s.Continuation(s.lastInterrupt.decision, false)
}

// Each turn of a real agent has its calls and results in the transcript. If the host dies after a decision, the next
// one knows the call.
func TestRecordedAgents(t *testing.T) {
	for _, agent := range []string{"claude", "codex", "gemini", "opencode"} {
		t.Run(agent, func(t *testing.T) {
			recording, err := os.ReadFile(filepath.Join("testdata", agent+".ndjson"))
			if err != nil {
				t.Fatal(err)
			}
			var got strings.Builder
			var th *thread
			for _, l := range parseLines(t, recording) {
				if l.Scene != "" {
					th = &thread{t: t}
					fmt.Fprintf(&got, "== %s\n", l.Scene)
				}
				if th.play(l); l.Answer != nil && !IsCancelled(l.Answer) {
					fmt.Fprintf(&got, "after a restart here: %s\n", th.restarted())
				}
				if l.Response != nil || l.Error != nil {
					fmt.Fprintln(&got, th.transcript())
				}
			}
			golden := filepath.Join("testdata", agent+".txt")
			if *updateGolden {
				if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if want, err := os.ReadFile(golden); err != nil || got.String() != string(want) {
				t.Errorf("the transcript differs from %s (%v):\n%s", golden, err, &got)
			}
		})
	}
}

// Forms that ACP allows, and that the recorded agents do not use.
func TestUpdatesCarryOnlyChanges(t *testing.T) {
	call := func(fields string) string {
		return `{"update":{"sessionUpdate":"tool_call","toolCallId":"c",` + fields + `}}`
	}
	more := func(fields string) string {
		return `{"update":{"sessionUpdate":"tool_call_update","toolCallId":"c",` + fields + `}}`
	}
	says := func(text string) string {
		return `"content":[{"type":"content","content":{"type":"text","text":"` + text + `"}}]`
	}
	const (
		turn, end = `{"scene":"turn"}`, `{"response":{"stopReason":"end_turn"}}`
		done      = `"status":"completed"`
		running   = `"title":"sh","status":"in_progress","rawInput":{"n":1}`
		ask       = `{"question":{"toolCall":{"toolCallId":"c","title":"rm","rawInput":{"path":"a"}},"options":[{"optionId":"y","kind":"allow_once"},{"optionId":"n","kind":"reject_once"}]}}`
	)
	decision := func(id string) string { return `{"answer":{"outcome":{"outcome":"selected","optionId":"` + id + `"}}}` }
	for name, c := range map[string]struct{ lines, want string }{
		"earlier output":     {call(running) + more(says("41 passed")) + more(done) + end, `call sh {"n":1}|result "41 passed"|RUN_FINISHED`},
		"null for absent":    {call(running+","+says("out")) + more(done+`,"content":null,"rawInput":null,"title":null`) + end, `call sh {"n":1}|result "out"|RUN_FINISHED`},
		"output and a code":  {call(running+","+says("out")) + more(done+`,"rawOutput":{"code":0}`) + end, `call sh {"n":1}|result "out\n{\"code\":0}"|RUN_FINISHED`},
		"late input":         {call(running) + more(done+`,"rawInput":{"n":2}`) + end, `call sh {"n":2}|result ""|RUN_FINISHED`},
		"input after answer": {ask + decision("y") + more(done+`,"rawInput":{"path":"b"}`) + end, `call rm {"path":"b"}|result ""|RUN_FINISHED`},
		"title after answer": {ask + decision("y") + more(done+`,"title":"Shell: rm"`) + end, `call rm {"path":"a"}|result ""|RUN_FINISHED`},
		"late title":         {call(`"title":"Preparing"`) + more(done+`,"title":"Read a.txt"`) + end, `call Read a.txt {}|result ""|RUN_FINISHED`},
		"only a question":    {ask + decision("y") + more(done+","+says("gone")) + end, `call rm {"path":"a"}|result "gone"|RUN_FINISHED`},
		"only an update":     {more(done+`,"title":"ls",`+says("a")) + end, `call ls {}|result "a"|RUN_FINISHED`},
		"silent rejection":   {ask + decision("n") + end, `call rm {"path":"a"}|result "The user rejected this call." {"failed":true}|RUN_FINISHED`},
		"an id used again": {call(`"title":"one",`+done+","+says("1")) + call(`"title":"two"`) + more(done+","+says("2")) + end,
			`call one {}|result "1"|call two {}|result "2"|RUN_FINISHED`},
		"a diff": {call(`"title":"edit","rawInput":{"n":1},"content":[{"type":"diff","path":"/a","oldText":"x\nold\ny\n","newText":"x\nnew\ny\n"}]`) + more(done+","+says("saved")) + end,
			`call edit {"n":1}|result "saved\n--- /a\n+++ /a\n-old\n+new"|RUN_FINISHED`},
		"half characters": {call(running) + more(`"_meta":{"terminal_output":{"data":"\ud83d"}}`) + more(done+`,"_meta":{"terminal_output":{"data":"\ude00"}}`) + end,
			`call sh {"n":1}|result "😀"|RUN_FINISHED`},
		"an end after the turn": {call(running+","+says("so far")) + end + turn + more(`"status":"failed",`+says("broken")) + end,
			`call sh {"n":1}|result "broken" {"failed":true}|RUN_FINISHED`},
		"a stop that is called end_turn": {call(running+","+says("so far")) + `{"stop":true}` + end,
			`call sh {"n":1}|result "{\"status\":\"interrupted\",\"reason\":\"cancelled\",\"output\":\"so far\"}" {"interrupted":true}|RUN_FINISHED cancelled`},
		"the cause of an error": {`{"error":{"code":-32603,"message":"Internal error","data":{"details":"no credit"}}}`, `RUN_ERROR Internal error: no credit`},
	} {
		t.Run(name, func(t *testing.T) {
			th := &thread{t: t}
			for _, l := range parseLines(t, []byte(turn+c.lines)) {
				th.play(l)
			}
			if got := strings.ReplaceAll(th.transcript(), "\n", "|"); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

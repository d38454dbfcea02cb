package apitest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/tier"
)

// play writes runs into a thread. Each line is one run: its id, then words.
//
//	<a            its parent is a
//	ok=1, ok=no   it resumes the interrupt ok with a payload, or cancels it
//	call:c:{}     it makes the call c, with these arguments
//	+s =s !s ~s   the step s begins, returns, fails, is interrupted. @c is short for tool:c
//	^s xs         the step copies an earlier value, is cancelled
//	told:c        the call gets a result that says that it was interrupted
//	deny:c        the call gets a result that says that it was denied
//	ask:ok:c,…    it ends with the interrupt ok about the call c. Other ends are fail, cancel and done
//
// The ids of runs get the thread's id as a prefix.
func (h *harness) play(thread, script string, as ...string) {
	h.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		words := strings.Fields(line)
		id, parent := thread+words[0], ""
		var resume, events []string
		for _, word := range words[1:] {
			switch interrupt, payload, _ := strings.Cut(word, "="); {
			case word[0] == '<':
				parent = fmt.Sprintf(`,"parentRunId":%q`, thread+word[1:])
			case payload == "no":
				resume = append(resume, fmt.Sprintf(`{"interruptId":%q,"status":"cancelled"}`, interrupt))
			case interrupt != "" && payload != "":
				resume = append(resume, fmt.Sprintf(`{"interruptId":%q,"status":"resolved","payload":%s}`, interrupt, payload))
			default:
				events = append(events, eventsOfWord(word)...)
			}
		}
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%q%s,"grammar":"lenient","input":{"resume":[%s]}}`, id, thread, parent, strings.Join(resume, ",")), as...)
		if len(events) > 0 {
			h.must(200, "POST", "/v1/runs/"+id+"/events", strings.Join(events, "\n"), as...)
		}
	}
}

func rawRecord(format string, args ...any) string {
	return `{"type":"RAW","source":"runlog.record","event":` + fmt.Sprintf(format, args...) + "}"
}

func toolResult(call, content, mark string) string {
	if mark != "" {
		mark = fmt.Sprintf(`,"metadata":{%q:true}`, mark)
	}
	return fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"%s-result","toolCallId":%q,"content":%q%s}`, call, call, content, mark)
}

func eventsOfWord(word string) []string {
	switch verb, rest, _ := strings.Cut(word, ":"); verb {
	case "fail":
		return []string{`{"type":"RUN_ERROR","message":"no"}`}
	case "cancel":
		return []string{`{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`}
	case "done":
		return []string{finished()}
	case "told":
		return []string{toolResult(rest, "interrupted", "interrupted")}
	case "deny":
		return []string{toolResult(rest, "denied", "denied")}
	case "call":
		id, args, _ := strings.Cut(rest, ":")
		return []string{
			fmt.Sprintf(`{"type":"TOOL_CALL_START","toolCallId":%q,"toolCallName":"pay"}`, id),
			fmt.Sprintf(`{"type":"TOOL_CALL_ARGS","toolCallId":%q,"delta":%q}`, id, args),
			fmt.Sprintf(`{"type":"TOOL_CALL_END","toolCallId":%q}`, id),
		}
	case "ask":
		var list []string
		for q := range strings.SplitSeq(rest, ",") {
			id, call, _ := strings.Cut(q, ":")
			list = append(list, strings.Replace(fmt.Sprintf(`{"id":%q,"reason":"tool_call","toolCallId":%q}`, id, call), `,"toolCallId":""`, "", 1))
		}
		return []string{`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[` + strings.Join(list, ",") + `]}}`}
	}
	parts := strings.Split(strings.ReplaceAll(word[1:], "@", "tool:"), "/")
	for i := range parts {
		if !strings.Contains(parts[i], "#") {
			parts[i] += "#1"
		}
	}
	name := strings.Join(parts, "/")
	call, isTool := strings.CutPrefix(strings.Split(parts[len(parts)-1], "#")[0], "tool:")
	switch {
	case word[0] == '+':
		return []string{rawRecord(`{"begin":%q}`, name)}
	case word[0] == 'x':
		return []string{rawRecord(`{"cancelled":%q,"seen":0}`, name)}
	case word[0] == '~':
		return []string{rawRecord(`{"step":%q,"interrupted":true}`, name)}
	case word[0] == '=' && isTool:
		return []string{toolResult(call, "paid", ""), rawRecord(`{"step":%q,"result":"text"}`, name)}
	case word[0] == '!' && isTool:
		return []string{toolResult(call, "declined", "failed"), rawRecord(`{"step":%q,"error":"declined"}`, name)}
	case word[0] == '!':
		return []string{rawRecord(`{"step":%q,"error":"declined"}`, name)}
	case word[0] == '=', word[0] == '^':
		return []string{rawRecord(`{"step":%q,"value":"copied"}`, name)}
	}
	panic("unknown word " + word)
}

func (h *harness) earlierSteps(run string, as ...string) []event.EarlierStep {
	h.t.Helper()
	r := h.must(200, "GET", "/v1/runs/"+run+"/records?earlier=true", "", as...)
	steps := decodeResponse[struct{ Earlier []event.EarlierStep }](h.t, r).Earlier
	if steps == nil {
		h.t.Fatalf("no array: %s", r)
	}
	return steps
}

// describeSteps writes steps with the words of play: "run call [answered] [result:content] records; …".
func describeSteps(thread string, steps []event.EarlierStep) string {
	var all []string
	for _, s := range steps {
		words := []string{strings.TrimPrefix(string(s.RunID), thread), strings.Trim(s.ToolCallID+"|"+s.OriginalID, "|")}
		if s.Answered {
			words = append(words, "answered")
		}
		if result := (struct{ Content string }{}); json.Unmarshal(s.Result, &result) == nil {
			words = append(words, "result:"+result.Content)
		}
		for _, r := range s.Records {
			var e struct {
				Begin, Step, Cancelled, Error string
				Interrupted                   bool
			}
			_ = json.Unmarshal(r.Event, &e) // then the comparison fails
			sign := "="
			switch {
			case e.Begin != "":
				sign = "+"
			case e.Cancelled != "":
				sign = "x"
			case e.Error != "":
				sign = "!"
			case e.Interrupted:
				sign = "~"
			}
			words = append(words, sign+strings.NewReplacer("tool:", "@", "#1", "").Replace(e.Begin+e.Step+e.Cancelled))
		}
		all = append(all, strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " "))
	}
	return strings.Join(all, "; ")
}

const (
	awaitingPayApproval = "a call:c ask:ok:c\n"
	hostLost            = `result:{"status":"interrupted","reason":"host_lost"}`
)

// earlierCases are threads, and the steps that their run r continues.
var earlierCases = []struct{ name, script, want string }{
	{"no question", "a call:c +@c fail\n r", ""},
	{"first answer", awaitingPayApproval + "r ok=1", ""},
	{"nothing had begun", awaitingPayApproval + "b ok=1 fail\n r ok=1", ""},
	{"closed question", awaitingPayApproval + "b ok=1 +@c fail\n d ok=1 +@c =@c done\n r", ""},

	{"finished", awaitingPayApproval + "b ok=1 +@c =@c fail\n r ok=1", "b c answered +@c =@c"},
	{"finished beside the branch", awaitingPayApproval + "b <a ok=1 +@c =@c fail\n r <a ok=no", "b c result:paid +@c =@c"},
	{"finished, and no answer", awaitingPayApproval + "b ok=1 +@c =@c cancel\n r <a", "b c result:paid +@c =@c"},
	{"finished, on a new branch", awaitingPayApproval + "b ok=1 +@c =@c fail\n r <r ok=1", "b c result:paid +@c =@c"},
	{"question of another branch", "z done\n" + awaitingPayApproval + "b ok=1 +@c =@c fail\n r <z", ""},

	{"cut off", awaitingPayApproval + "b ok=1 +@c +@c/s =@c/s +@c/t fail\n r ok=1", "b c +@c +@c/s =@c/s +@c/t"},
	{"cut off, then no", awaitingPayApproval + "b ok=1 +@c fail\n r ok=no", "b c " + hostLost + " +@c ~@c"},
	{"cut off, then no answer", awaitingPayApproval + "b ok=1 +@c told:c cancel\n r", "b c answered +@c ~@c"},
	{"equal payloads", awaitingPayApproval + `b ok={"a":1,"b":"x"} +@c fail` + "\n" + `r ok={"b":"\u0078","a":1.0}`, "b c +@c"},
	{"large numbers differ", awaitingPayApproval + "b ok=12345678901234567890 +@c told:c fail\n r ok=12345678901234567891", "b c answered +@c ~@c"},
	{"each call has its answer", "a call:c call:d ask:p:c,q:d\n b p=1 q=1 +@c +@d told:d fail\n r p=1 q=no", "b c +@c; b d answered +@d ~@d"},
	{"no question names the call", "a call:c ask:p,q\n b p=1 q=1 +@c fail\n r q=1 p=1", "b c +@c"},
	{"one of all answers differs", "a call:c ask:p,q\n b p=1 q=1 +@c told:c fail\n r p=1 q=2", "b c answered +@c ~@c"},
	{"a call of the run itself", awaitingPayApproval + "b ok=1 call:d +@d +@d/s fail\n r ok=1", ""},

	{"failure", awaitingPayApproval + "b ok=1 +@c +@c/s !@c/s !@c fail\n r ok=1", "b c answered +@c +@c/s"},
	{"failure, then no", awaitingPayApproval + "b ok=1 +@c !@c fail\n r <a ok=no", "b c result:declined +@c !@c"},
	{"failure that was acted on", awaitingPayApproval + "b ok=1 +@c +@c/s !@c/s !@c +m fail\n r ok=1", "b c answered +@c +@c/s !@c/s !@c; b +m"},
	{"failure inside a success", awaitingPayApproval + "b ok=1 +@c +@c/s !@c/s =@c fail\n r ok=1", "b c answered +@c +@c/s !@c/s =@c"},
	{"failure with its cancels", awaitingPayApproval + "b ok=1 +@c +@c/s +@c/t !@c/s x@c/t !@c fail\n r ok=1", "b c answered +@c +@c/s +@c/t"},
	{"cancelled tool", awaitingPayApproval + "b ok=1 +@c +@c/s x@c/s x@c fail\n r ok=1", "b c +@c +@c/s"},
	{"loser of a race", awaitingPayApproval + "b ok=1 +@c +@c/s +@c/t =@c/s x@c/t fail\n r ok=1", "b c +@c +@c/s +@c/t =@c/s x@c/t"},
	{"second try in one run", awaitingPayApproval + "b ok=1 +@c !@c +@c#2 =@c#2 fail\n r ok=1", "b c answered +@c#2 =@c#2"},

	{"three attempts", awaitingPayApproval + "b ok=1 +@c +@c/s fail\n d ok=1 +o/@c +o/@c/s =o/@c/s fail\n r ok=1", "b c +@c +@c/s +@c +@c/s =@c/s"},
	{"a copy adds nothing", awaitingPayApproval + "b <a ok=1 +@c =@c fail\n d <a ok=1 +@c ^@c fail\n r <a ok=1", "b c result:paid +@c =@c"},
	{"failure, cut off, no", awaitingPayApproval + "b ok=1 +@c !@c fail\n d ok=1 +@c fail\n r ok=no", "b c answered +@c +@c ~@c"},
	{"failure, success", awaitingPayApproval + "b ok=1 +@c !@c +m fail\n d ok=1 +@c =@c fail\n r ok=no", "b c answered +@c +@c =@c"},
	{"no, yes, no", awaitingPayApproval + "b ok=no deny:c fail\n d ok=1 +@c fail\n r ok=no", "d c " + hostLost + " +@c ~@c"},
	{"no, yes and finished, no", awaitingPayApproval + "b ok=no deny:c fail\n d ok=1 +@c =@c fail\n r ok=no", "d c answered +@c =@c"},
	{"yes, no, yes", awaitingPayApproval + "b ok=1 +@c fail\n d ok=no told:c fail\n r ok=1", "b c answered +@c"},
	{"a run without an answer finished it", awaitingPayApproval + "b ok=1 +@c fail\n d +@c =@c done\n r ok=1", "b c answered +@c +@c =@c"},
	{"only a run without an answer", awaitingPayApproval + "d <a +@c =@c done\n r <a ok=1", "d c result:paid +@c =@c"},
	{"a run without an answer was cut off", awaitingPayApproval + "d +@c fail\n r ok=1", "d c " + hostLost + " +@c ~@c"},
	{"a tool that asks", awaitingPayApproval + "b ok=1 +@c fail\n d ok=1 +@c ask:sure:c\n r sure=1", ""},
	{"one question is closed", "a call:c call:d ask:p:c,q:d\n b p=1 q=1 +@c +@d fail\n e p=1 +@c =@c ask:q:d\n r q=1", "b d +@d"},

	{"renamed call", "z call:c +@c =@c done\n" + awaitingPayApproval + "b ok=1 +@c fail\n d ok=1 +@c--r2 fail\n r ok=1", "b c--r2|c +@c +@c"},
	{"the failed run used the id again", awaitingPayApproval + "b ok=1 +@c =@c call:c +@c#2 fail\n r ok=1", "b c answered +@c =@c"},
	{"a newer call has the id", awaitingPayApproval + "b ok=1 +@c =@c fail\n d call:c ask:again:c\n r again=1", ""},
	{"both ids are used again", awaitingPayApproval + "b ok=1 +@c =@c +s fail\n d call:c ask:ok:c\n r ok=1", ""},
	{"all ids in a second round", awaitingPayApproval + "b ok=1 +@c =@c call:c ask:ok:c\n d ok=1 +@c fail\n r ok=1", "d c--2|c +@c"},
	{"asked again", awaitingPayApproval + "b ok=1 +@c fail\n d ask:ok:c\n r ok=1", "b c +@c"},
	{"asked again with another id", "a call:c:{} ask:ok:c\n b ok=1 +@c fail\n d call:c:{} ask:again:c\n r again=1", "b c +@c"},
	{"asked again about other arguments", "a call:c:1 ask:ok:c\n b ok=1 +@c fail\n d call:c:2 ask:ok:c\n r ok=1", ""},
	{"asked again beside the branch", awaitingPayApproval + "b ok=1 +@c fail\n d <a ask:ok\n r <a ok=1", "b c +@c"},

	{"hidden output", awaitingPayApproval + "b ok=1 +execute:c =execute:c fail\n r ok=1", "b c +execute:c =execute:c"},
	{"hidden output, then no", awaitingPayApproval + "b ok=1 +execute:c =execute:c fail\n r ok=no", "b c " + hostLost + " +execute:c =execute:c"},
	{"hidden output, cut off, no", awaitingPayApproval + "b ok=1 +execute:c fail\n r ok=no", "b c " + hostLost + " +execute:c ~execute:c"},
	{"a step that looks like a tool", awaitingPayApproval + "b ok=1 +execute:plan =execute:plan fail\n r ok=1", "b +execute:plan =execute:plan"},

	{"other steps", "a ask:ok\n b ok=1 +s +s/t =s/t =s +u !u =graph fail\n r ok=1", "b +s =s; b +s/t =s/t; b +u"},
	{"other steps, another answer", "a ask:ok\n b ok=1 +s =s fail\n r ok=2", ""},
	{"other steps, yes, no, yes", "a ask:ok\n b ok=1 +s fail\n d ok=no +s =s fail\n r ok=1", "b +s"},
}

// lenientReview accepts the approvals that nodes of level 18 have accepted, such as one on another branch.
type lenientReview struct{ gateway.Reader }

func (r lenientReview) ReviewDecisions(ctx context.Context, thread event.ThreadID, run event.RunID, started *event.Event,
	admit func(context.Context, func(context.Context) error) error,
) (event.Review, error) {
	review, err := r.Reader.ReviewDecisions(ctx, thread, run, started, admit)
	if errors.Is(err, event.ErrInterruptOutdated) || errors.Is(err, event.ErrInterruptNotPending) {
		return review, nil
	}
	return review, err
}

// serveLevel18 lets a test write runs as a cluster of level 18 has stored them. Such runs can still be open.
func serveLevel18(t *testing.T) *harness {
	return serve(t, newNode(t, command.LevelOutcomes), func(c *gateway.Config) { c.Reader = lenientReview{c.Reader} })
}

func TestEarlierSteps(t *testing.T) {
	t.Parallel()
	h := serveLevel18(t)
	for i, c := range earlierCases {
		thread := fmt.Sprint("t", i)
		h.play(thread, c.script)
		if got := describeSteps(thread, h.earlierSteps(thread+"r")); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

// What happens in the thread after a run has started does not change what its hosts get.
func TestEarlierStepsAreTheSameForEveryHost(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	h := serveLevel18(t)
	for i, c := range earlierCases {
		thread := fmt.Sprint("t", i)
		h.play(thread, c.script)
		h.append(thread+"r", slices.Concat(eventsOfWord("+@c"), eventsOfWord("call:c"), eventsOfWord("=@c"))...)
		h.play(thread, "x <a +@c =@c done\n y ask:ok:c,p,q\n w ok=1 +@c fail\n v ok=1 p=1 q=1 done")
		if got := describeSteps(thread, h.earlierSteps(thread+"r")); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

// A run can be created before the run that fails. Its decisions come with its RUN_STARTED.
func TestEarlierStepsBeforeRunStarted(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.play("t", awaitingPayApproval)
	h.must(201, "POST", "/v1/runs", `{"runId":"tr","threadId":"t","started":false}`)
	h.play("t", "b <a ok=1 +@c fail")
	if got := describeSteps("t", h.earlierSteps("tr")); got != "b c "+hostLost+" +@c ~@c" {
		t.Errorf("without answers: %s", got)
	}
	h.append("tr", `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"ok","status":"resolved","payload":1}]}}`)
	if got := describeSteps("t", h.earlierSteps("tr")); got != "b c +@c" {
		t.Errorf("with the answer: %s", got)
	}
}

func TestEarlierStepsOnTheWire(t *testing.T) {
	t.Parallel()
	h := start(t)
	const value = `["\ud83d",12345678901234567890,"<&` + "\u2028" + `"]`
	h.play("t", "a call:c/1 ask:ok:c/1\n b <a ok=1")
	h.append("tb", rawRecord(`{"begin":"tool:c%%2F1#1","graph":"state"}`), rawRecord(`{"begin":"tool:c%%2F1#1/model#1"}`),
		rawRecord(`null`), rawRecord(`[1]`), rawRecord(`{"step":7}`), rawRecord(`{"released":true}`), rawRecord(`{"begin":"tool:%%zz"}`),
		`{"type":"RUN_ERROR","message":"no"}`)
	h.play("t", "d <a ok=1")
	h.append("td", rawRecord(`{"begin":"x#1/tool:c%%2F1#1"}`), custom(1), custom(2), rawRecord(`{"emitted":2,"st\u0065p":"x#1/tool:c%%2F1#1/model#1","value":%s}`, value),
		rawRecord(`{"step":"x#1/tool:c%%2F1#1","value":%s}`, value), `{"type":"RUN_ERROR","message":"no"}`)
	h.play("t", "r <a ok=no")

	want := `{"records":[],"next":1,"tail":1,"earlier":[{"toolCallId":"c/1","runId":"tb","name":"tool:c%2F1#1","answered":false,` +
		`"result":{"type":"TOOL_CALL_RESULT","messageId":"c/1-result","toolCallId":"c/1","content":"[\"\\ud83d\",12345678901234567890,\"\u003c\u0026\u2028\"]","role":"tool"},` +
		`"records":[{"event":{"begin":"tool:c%2F1#1","graph":"state"}},{"event":{"begin":"tool:c%2F1#1/model#1"}},{"event":{"begin":"tool:c%2F1#1"}},` +
		`{"event":{"emitted":2,"st\u0065p":"tool:c%2F1#1/model#1","value":` + value + `},"events":[` + custom(1) + `,` + custom(2) + `]},` +
		`{"event":{"step":"tool:c%2F1#1","value":` + value + `}}]}]}`
	if got := strings.TrimSpace(string(h.must(200, "GET", "/v1/runs/tr/records?earlier=true", "").body)); got != want {
		t.Errorf(" got %s\nwant %s", got, want)
	}
	for _, query := range []string{"", "earlier=false", "earlier=true&from=1"} {
		if r := h.must(200, "GET", "/v1/runs/tr/records?"+query, ""); strings.Contains(string(r.body), "earlier") {
			t.Errorf("%s: %s", query, r)
		}
	}
}

func TestEarlierStepsNeedWrite(t *testing.T) {
	t.Parallel()
	root := accesskey.New()
	h := start(t, secured(root))
	h.play("t", awaitingPayApproval+"b ok=1 +@c =@c fail\n r ok=1", bearer(root.Text())...)
	for grants, status := range map[string]int{
		`[{"may":["write"],"thread":"t"}]`:                                    200,
		`[{"may":["write"],"run":"tr"},{"may":["write"],"run":"tb"}]`:         200,
		`[{"may":["write"],"run":"tr"},{"may":["read"],"thread":"t"}]`:        403,
		`[{"may":["write"],"run":"tr"},{"may":["write"],"thread":"another"}]`: 403,
	} {
		h.must(status, "GET", "/v1/runs/tr/records?earlier=true", "", bearer(ticketOf(t, root, grants))...)
	}
	h.earlierSteps("tb", bearer(ticketOf(t, root, `[{"may":["write"],"run":"tb"}]`))...) // it continues nothing
}

// Hosts that follow the node's response pay at most once and with one key, whatever the user decides and wherever runs fail.
func TestEarlierStepsPayOnce(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	for _, seed := range tier.Seeds(60, 60) {
		random, thread := rand.New(rand.NewPCG(seed, 0)), fmt.Sprintf("s%d-", seed)
		pick := func(words ...string) string { return words[random.IntN(len(words))] }
		script := pick("", "z call:c +@c =@c done\n") + awaitingPayApproval
		h.play(thread, script)
		var first event.RunID // the run that has begun the tool
		var firstDecision string
		var paid bool
		for n := range 6 {
			id, decision := fmt.Sprint("r", n), pick("ok=1", "ok=1", "ok=2", "ok=no", "")
			line := id + " " + pick("", "<a") + " " + decision
			h.play(thread, line)
			steps, words := h.earlierSteps(thread+id), "+@c "+pick("", "", "!@c", "=@c")
			found := describeSteps(thread, steps)
			finished := strings.ContainsAny(found[strings.Index(found, "+")+1:], "=!~")
			switch {
			case first != "" && (len(steps) != 1 || steps[0].RunID != first), first == "" && len(steps) > 0:
				t.Fatalf("wrong key: %s\n%s", found, script+line)
			case paid != strings.Contains(found, "=@c"), first != "" && !finished && decision != firstDecision:
				t.Fatalf("wrong outcome: %s\n%s", found, script+line)
			case decision == "" || decision == "ok=no":
				words = ""
			case paid:
				words = "+@c ^@c"
			case finished:
				words = "+@c ~@c"
			case first == "":
				first, firstDecision = event.RunID(thread+id), decision
			}
			paid = paid || strings.Contains(words, "=")
			words += " " + pick("fail", "cancel")
			for word := range strings.FieldsSeq(words) {
				h.append(thread+id, eventsOfWord(word)...)
			}
			script += line + " " + words + "\n"
		}
	}
}

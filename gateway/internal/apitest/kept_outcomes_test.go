package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func (h *harness) keptSteps(run string) string {
	h.t.Helper()
	var names []string
	page := h.must(200, "GET", "/v1/runs/"+run+"/records?earlier=true&retried=true", "")
	for _, s := range decodeResponse[struct{ Earlier []event.EarlierStep }](h.t, page).Earlier {
		if s.Kept {
			names = append(names, strings.ReplaceAll(s.Name, "#1", ""))
		}
	}
	return strings.Join(names, " ")
}

func TestSameDecisionKeepsWhatARetryKeeps(t *testing.T) {
	t.Parallel()
	h, level18 := start(t), serveLevel18(t)
	for i, c := range []struct{ name, script, want string }{
		{"a later step fails", "a ask:ok\n b ok=1 +pay =pay +mail !mail fail\n r ok=1", "pay"},
		{"a cancel", "a ask:ok\n b ok=1 +pay =pay +mail cancel\n r ok=1", "pay"},
		{"inside a failed step", "a ask:ok\n b ok=1 +o +o/pay =o/pay +o/mail !o/mail !o fail\n r ok=1", "o/pay"},
		{"a handled failure", "a ask:ok\n b ok=1 +card !card +invoice =invoice +mail fail\n r ok=1", "card invoice"},
		{"two failed runs", "a ask:ok\n b ok=1 +pay =pay fail\n d ok=1 +pay ^pay +mail =mail fail\n r ok=1", "pay mail"},
		{"the thread has gone on", "a ask:ok\n b ok=1 +pay =pay fail\n d +s =s done\n r ok=1", "pay"},
		{"a model that drafts a mail", "a ask:ok\n b ok=1 +pay =pay +model:1 !model:1 fail\n r ok=1", "pay"},
		{"a step after an approved call", awaitingPayApproval + "b ok=1 +@c =@c +mail =mail fail\n r ok=1", "mail"},
		{"another decision", "a ask:ok\n b ok=1 +pay =pay fail\n r ok=2", ""},
		{"a chat with an approved call", awaitingPayApproval + "b ok=1 +load =load +@c =@c +model !model fail\n r ok=1", ""},
		{"a chat before its model call", awaitingPayApproval + "b ok=1 +load =load +history:results =history:results fail\n r ok=1", ""},
		{"the parts of a prompt", "a ask:ok\n b ok=1 +pay =pay +history:results =history:results +%guardrail:g =%guardrail:g fail\n r ok=1", "pay"},
		{"a loop with tools", "a ask:ok\n b ok=1 +model call:d =model fail\n r ok=1", ""},
		{"a loop after an approved call", awaitingPayApproval + "b ok=1 +think call:d =think fail\n r ok=1", ""},
		{"a step that shows a call", "a ask:ok\n b ok=1 +show call:d =show +@d =@d fail\n r ok=1", "show"},
		{"a graph", "a ask:ok\n b ok=1 =%graph +pay =pay fail\n r ok=1", ""},
	} {
		thread := fmt.Sprint("t", i)
		h.play(thread, c.script)
		if got := h.keptSteps(thread + "r"); got != c.want {
			t.Errorf("%s: keeps %q, want %q", c.name, got, c.want)
		}
		level18.play(thread, c.script)
		if got := level18.keptSteps(thread + "r"); got != "" {
			t.Errorf("%s: a run of level 18 keeps %q", c.name, got)
		}
	}
}

func TestOtherInputBesideTheSameDecisionKeepsNothing(t *testing.T) {
	t.Parallel()
	h := start(t)
	const user, reply = `{"id":"u","role":"user","content":"To Ann"}`, `{"id":"a","role":"assistant","content":"Paid"}`
	for i, c := range []struct{ first, second, want string }{
		{``, `"runId":"x","messages":[],"state":{},"tools":[],`, "pay"},
		{`"messages":[` + user + `],`, `"messages":[` + user + `,` + reply + `],`, "pay"},
		{``, `"messages":[` + user + `],`, ""},
		{`"state":{"to":"Ann"},`, `"state":{"to":"Bob"},`, ""},
	} {
		thread := fmt.Sprint("t", i)
		const form = `{"runId":"%s%s","threadId":%[1]q,"input":{%[3]s"resume":[{"interruptId":"ok","status":"resolved","payload":1}]}}`
		h.play(thread, "a ask:ok")
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(form, thread, "b", c.first))
		h.append(thread+"b", rawRecord(`{"begin":"pay#1"}`), rawRecord(`{"step":"pay#1","value":1}`), turnFails)
		h.must(201, "POST", "/v1/runs", fmt.Sprintf(form, thread, "r", c.second))
		if got := h.keptSteps(thread + "r"); got != c.want {
			t.Errorf("after %s, %s keeps %q, want %q", c.first, c.second, got, c.want)
		}
	}
}

func TestStepAfterTheFirstFailureUndoesNothing(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.play("t", "a ask:ok\n b ok=1 +pay !pay +report =report")
	h.append("tb", rawRecord(`{"failure":{"message":"declined","by":["pay#1"]}}`), `{"type":"RUN_ERROR","message":"no","code":"agent_failed"}`)
	h.play("t", "r ok=1")
	if got := h.keptSteps("tr"); got != "" {
		t.Errorf("keeps %q", got)
	}
}

func TestStepsOfAnEarlierApproval(t *testing.T) {
	t.Parallel()
	h := start(t)
	const ann, bob = `ok={"approved":true,"by":"ann"} `, `ok={"approved":true,"by":"bob"} `
	for i, c := range []struct{ name, script, want string }{
		{"a finished tool of the run itself", "b ok=1 +show call:d =show +@d =@d fail\n r ok=1", "b d answered +@d =@d; b +show =show"},
		{"a tool that was cut off twice", "b ok=1 +show call:d =show +@d fail\n d ok=1 +@d fail\n r ok=1", "b d +@d +@d; b +show =show"},
		{"a yes with other values gets nothing", "b " + ann + "+pay =pay fail\n r " + bob, ""},
	} {
		thread := fmt.Sprint("t", i)
		h.play(thread, "a ask:ok\n"+c.script)
		if got := describeSteps(thread, h.earlierSteps(thread+"r")); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestSameDecisionAfterACompensationNeedsForce(t *testing.T) {
	t.Parallel()
	h := start(t)
	failsAtOnce := func(run string) {
		t.Helper()
		h.problem(409, "run_ended", "GET", "/v1/runs/"+run+"/records?earlier=true&retried=true", "")
		h.has(h.must(200, "GET", "/v1/runs/"+run, ""), "status", `"failed"`, "error.code", `"not_retryable"`)
	}
	retry := func(run, options string) string {
		t.Helper()
		return h.must(201, "POST", "/v1/runs/"+run+"/retry", options).json(t, "runId").(string)
	}
	h.play("t", "a ask:ok\n b ok=1 +charge =charge +ship !ship +refund =refund")
	h.append("tb", rawRecord(`{"failure":{"message":"declined","by":["ship#1"]}}`), `{"type":"RUN_ERROR","message":"no","code":"agent_failed"}`)
	for _, run := range []string{"c", "d"} {
		h.play("t", run+" ok=1")
		failsAtOnce("t" + run)
	}
	unforced := retry("td", "")
	h.must(200, "POST", "/v1/runs/"+unforced+"/lease", `{"holder":"h","retries":true}`)
	failsAtOnce(unforced)
	if got := h.keptSteps(retry(unforced, `{"force":true}`)); got != "charge refund" {
		t.Errorf("the forced retry keeps %q", got)
	}
}

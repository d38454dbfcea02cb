package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func key(k string) []string {
	return []string{"Idempotency-Key", k, "Content-Type", "application/json"}
}

func TestKeyOfACreationNeedsTheSameWork(t *testing.T) {
	t.Parallel()
	const message = `{"id":"m","role":"user","content":"Hi"}`
	for name, c := range map[string]struct {
		first, second string
		conflict      bool
	}{
		"another spelling":       {`"input":{"a":1.0,"b":"é"}`, `"input":{ "b":"\u00e9", "a":1 }`, false},
		"other options":          {`"input":{},"takeoverMs":1`, `"input":{},"takeoverMs":2,"metadata":{"try":2}`, false},
		"no input":               {`"agent":"a"`, `"agent":"a"`, false},
		"ids of messages":        {`"input":{"messages":[` + message + `]}`, `"input":{"messages":[{"id":"n","role":"user","content":"Hi","metadata":{"at":2}}]}`, false},
		"another value":          {`"input":{"item":"lamp"}`, `"input":{"item":"desk"}`, true},
		"the last digit":         {`"input":{"account":12345678901234567890}`, `"input":{"account":12345678901234567891}`, true},
		"another half of a pair": {`"input":{"text":"\ud83d\ude00"}`, `"input":{"text":"\ud83d\ude01"}`, true},
		"an id outside messages": {`"input":{"id":"1","messages":[` + message + `]}`, `"input":{"id":"2","messages":[` + message + `]}`, true},
		"another text":           {`"input":{"messages":[` + message + `]}`, `"input":{"messages":[{"id":"m","role":"user","content":"Bye"}]}`, true},
		"one more message":       {`"input":{"messages":[` + message + `]}`, `"input":{"messages":[` + message + `,{"id":"n","role":"user","content":"Hi"}]}`, true},
		"a missing input":        {`"input":{"item":"lamp"}`, `"metadata":{}`, true},
		"another agent":          {`"input":{},"agent":"billing"`, `"input":{},"agent":"mail"`, true},
		"with a holder":          {`"input":{"n":1},"holder":"h"`, `"input":{"n":2},"holder":"h"`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := start(t)
			id := fmt.Sprintf("%q", h.must(201, "POST", "/v1/runs", "{"+c.first+"}", key("k")...).json(t, "runId"))
			if c.conflict {
				h.has(h.problem(409, "key_conflict", "POST", "/v1/runs", "{"+c.second+"}", key("k")...), "runId", id)
			} else {
				h.has(h.must(201, "POST", "/v1/runs", "{"+c.second+"}", key("k")...), "runId", id)
			}
			h.has(h.must(201, "POST", "/v1/runs", "{"+c.first+"}", key("k")...), "runId", id)
		})
	}
}

func TestRepeatedMessageNeedsTheSameDecisionsButNotItsCancellations(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"asks","threadId":"t"}`)
	h.append("asks", `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"input_required"}]}}`)
	body := func(resume string) string {
		return `{"runId":"r","threadId":"t","input":{"messages":[{"id":"m","role":"user","content":"Hi"}]` + resume + `}}`
	}
	h.must(201, "POST", "/v1/runs", body(`,"resume":[{"interruptId":"i","status":"cancelled"}]`), key("k")...)
	h.must(201, "POST", "/v1/runs", body(""), key("k")...)
	h.problem(409, "key_conflict", "POST", "/v1/runs", body(`,"resume":[{"interruptId":"i","status":"resolved","payload":"blue"}]`), key("k")...)
}

func TestRepeatedCreationIsComparedOnANodeThatLags(t *testing.T) {
	t.Parallel()
	h := start(t)
	input := `{"type":"RUN_STARTED","threadId":"r","runId":"r","input":{"n":1}}`
	first, err := event.ParseEvent([]byte(input))
	if err != nil {
		t.Fatal(err)
	}
	h.node.lag(func() {
		h.node.commit(command.CreateRun{Run: "r", Thread: "r", Started: &first, Key: command.HashKey("create r ", "k")})
	})
	h.problem(409, "key_conflict", "POST", "/v1/runs", `{"runId":"r","input":{"n":2}}`, key("k")...)
}

func TestAppendWithAKeyIsWrittenOnce(t *testing.T) {
	t.Parallel()
	h := start(t)
	const path = "/v1/runs/r/events"
	for _, duplicate := range []string{"false", "true"} { // the first append creates the run
		h.has(h.must(200, "POST", path, started(), key("start")...), "duplicate", duplicate)
	}
	for n := range 32 {
		h.must(200, "POST", path, custom(n), key(fmt.Sprint(n))...)
		h.append("r", custom(-1)) // an append without a key displaces none
	}
	for n := range 32 {
		r := h.must(200, "POST", path, custom(n), key(fmt.Sprint(n))...)
		h.has(r, "duplicate", "true")
		h.has(r, "firstOffset", fmt.Sprint(1+2*n))
		h.has(r, "tail", fmt.Sprint(2+2*n))
		h.problem(409, "key_conflict", "POST", path, custom(n+1), key(fmt.Sprint(n))...)
	}
	h.has(h.get("/v1/runs/r"), "tail", "65")

	// A refused append uses up no key.
	h.problem(422, "invalid_event", "POST", path, `{"type":"TEXT_MESSAGE_END","messageId":"none"}`, key("end")...)
	for _, duplicate := range []string{"false", "true"} {
		h.has(h.must(200, "POST", path, finished(), key("end")...), "duplicate", duplicate)
	}
	h.problem(400, "bad_request", "POST", "/v1/append", `{"runId":"r","events":[]}`, key("lines")...)
}

func TestAppendOfDurableStreamsWithAKeyIsWrittenOnce(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "PUT", "/v1/stream/plain", "", "Content-Type", "application/json")
	h.run("r")
	for _, path := range []string{"/v1/stream/plain", "/v1/stream/runs/r"} {
		for range 2 {
			if r := h.must(204, "POST", path, custom(7), key("k")...); r.header.Get("Producer-Seq") != "" {
				t.Errorf("%s has responded as to a producer", path)
			}
		}
		h.problem(409, "key_conflict", "POST", path, custom(8), key("k")...)
		if r := h.get(path); strings.Count(string(r.body), "CUSTOM") != 1 {
			t.Errorf("%s has %s", path, r)
		}
	}
}

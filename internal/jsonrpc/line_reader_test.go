package jsonrpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestSplit(t *testing.T) {
	const a, b = `{"jsonrpc":"2.0","method":"a","params":{"text":"} not {"}}`, `{"method":"b","jsonrpc":"2.0"}`
	for _, c := range []struct{ line, methods, rest string }{
		{a + "\r", "a", ""},
		{`{"method":"a"}`, "a", ""},
		{"\x1b]0;project: idle\x07" + a, "a", "\x1b]0;project: idle\x07"},
		{"\uFEFF" + a, "a", "\uFEFF"},
		{"50% {done" + a + " bye", "a", "50% {done bye"},
		{`{"open":` + a, "a", `{"open":`},
		{`{"level":"info"}` + a + b, "ab", `{"level":"info"}`},
		{"[" + a + "," + b + "]", "ab", "[,]"},
		{`{"level":"info","id":1}`, "", `{"level":"info","id":1}`},
		{`{"level":"debug","sent":` + a + `}`, "", `{"level":"debug","sent":` + a + `}`},
		{`request {"method":"GET"}`, "", `request {"method":"GET"}`},
	} {
		messages, rest, err := split([]byte(c.line + "\n"))
		methods := ""
		for _, m := range messages {
			methods += m.Method
		}
		if err != nil || len(messages) != len(c.methods) || methods != c.methods || strings.TrimSpace(string(rest)) != c.rest {
			t.Errorf("%q has the messages %q and the rest %q, %v", c.line, methods, rest, err)
		}
	}
}

func TestDamagedMessageEndsTheConnection(t *testing.T) {
	for _, start := range []string{`{"jsonrpc":"2.0","method":"n"`, "\x1b]0;title\x07" + `{"jsonrpc": "2.0"`, `{"method": "session/update"`} {
		p := &peer{}
		c := New(p, io.Discard, strings.NewReader(start+`,"params":"It is not`+"\nsafe\"}\n"+`{"method":"later"}`), io.Discard)
		<-c.Done()
		if !errors.Is(c.Err(), errDamaged) || len(p.seen) > 0 {
			t.Errorf("%q: handled %q, and ended with %v", start, p.seen, c.Err())
		}
	}
}

func TestErrorOfAnotherForm(t *testing.T) {
	for form, want := range map[string]string{`"broken"`: `"broken"`, `{"code":"E1","message":"broken"}`: "broken"} {
		messages, _, _ := split([]byte(`{"jsonrpc":"2.0","id":1,"error":` + form + `}`))
		if len(messages) != 1 || messages[0].Error == nil || messages[0].Error.Message != want {
			t.Errorf("%s is read as %+v", form, messages)
		}
	}
}

// waiter responds to a request when its context has ended.
type waiter struct{ peer }

func (*waiter) HandleRequest(_ string, params json.RawMessage) func(context.Context) (any, *Error) {
	return func(ctx context.Context) (any, *Error) {
		<-ctx.Done()
		return params, nil
	}
}

func TestCancelledRequest(t *testing.T) {
	in, requests := io.Pipe()
	responses, out := io.Pipe()
	defer requests.Close()
	defer responses.Close()
	New(&waiter{}, out, in, io.Discard)
	fmt.Fprintln(requests, `{"id":1,"method":"wait"}`+"\n"+`{"id":2,"method":"wait"}`+"\n"+`{"method":"$/cancel_request","params":{"requestId":2}}`)
	var m Message
	if err := json.NewDecoder(responses).Decode(&m); err != nil || string(m.ID) != "2" {
		t.Errorf("the first response is %+v, %v", m, err)
	}
}

// Text that cannot begin a JSON value never hides the message after it.
func FuzzSplit(f *testing.F) {
	f.Add("\x1b[2K{", `}"`)
	f.Add(`{"a":[`, "")
	f.Fuzz(func(t *testing.T, before, after string) {
		messages, _, _ := split([]byte(before + `{"jsonrpc":"2.0","method":"it"}` + after))
		if !strings.Contains(before, "{") && (len(messages) == 0 || messages[0].Method != "it") {
			t.Errorf("the messages are %+v", messages)
		}
	})
}

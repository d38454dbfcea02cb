package jsonrpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

// peer records the messages that it gets, in order, and responds to requests.
type peer struct{ seen []string }

func (p *peer) Notified(method string, params json.RawMessage) {
	p.seen = append(p.seen, method+string(params))
}

func (p *peer) HandleRequest(method string, params json.RawMessage) func(context.Context) (any, *Error) {
	p.seen = append(p.seen, method+"?")
	return func(context.Context) (any, *Error) {
		if method != "echo" {
			return nil, &Error{Code: CodeNoMethod, Message: "no such method"}
		}
		return params, nil
	}
}

// joined returns two connections that are connected to each other.
func joined(t *testing.T, a, b Handler) (*Conn, *Conn) {
	t.Helper()
	fromA, toB := io.Pipe()
	fromB, toA := io.Pipe()
	t.Cleanup(func() { toA.Close(); toB.Close() })
	return New(a, toB, fromB, io.Discard), New(b, toA, fromA, io.Discard)
}

func TestCall(t *testing.T) {
	left, _ := joined(t, &peer{}, &peer{})
	for _, params := range []string{`{"a":"<b> & \ud83d"}`, `12345678901234567890`, `null`} {
		got, err := left.Call(t.Context(), "echo", json.RawMessage(params), nil)
		if err != nil || string(got) != params {
			t.Errorf("echo %s: %s, %v", params, got, err)
		}
	}
	var failed *Error
	if _, err := left.Call(t.Context(), "other", nil, nil); !errors.As(err, &failed) || failed.Code != CodeNoMethod {
		t.Errorf("unknown method: %v", err)
	}
}

// A message after a response is handled after the function in the call for that response.
func TestOrder(t *testing.T) {
	p := &peer{}
	in, out := io.Pipe()
	asked := make(chan struct{}, 1)
	var other strings.Builder
	c := New(p, writes(asked), in, &other)
	go func() {
		<-asked
		for i := range 3 {
			fmt.Fprintf(out, `{"method":"n","params":%d}`+"\n", i)
		}
		io.WriteString(out, "not JSON\n"+`{"id":1,"result":{}}`+"\n"+`{"method":"n","params":3}`+"\nno line break")
		out.Close()
	}()
	if _, err := c.Call(t.Context(), "x", nil, func(json.RawMessage) { p.seen = append(p.seen, "response") }); err != nil {
		t.Fatal(err)
	}
	<-c.Done()
	if want := []string{"n0", "n1", "n2", "response", "n3"}; !slices.Equal(p.seen, want) {
		t.Errorf("handled %q, want %q", p.seen, want)
	}
	if other.String() != "not JSON\nno line break\n" {
		t.Errorf("text that is no message: %q", other.String())
	}
}

func TestEnd(t *testing.T) {
	in, out := io.Pipe()
	c := New(&peer{}, io.Discard, in, io.Discard)
	failed := make(chan error)
	go func() {
		_, err := c.Call(context.Background(), "x", nil, nil)
		failed <- err
	}()
	out.Close()
	if err := <-failed; !errors.Is(err, ErrClosed) {
		t.Errorf("a call of a peer that ends: %v", err)
	}
	if _, err := c.Call(t.Context(), "x", nil, nil); !errors.Is(err, ErrClosed) {
		t.Errorf("a call of a peer that has ended: %v", err)
	}
}

func TestTooLong(t *testing.T) {
	line := io.LimitReader(endless{}, MaxMessageBytes+2)
	c := New(&peer{}, io.Discard, line, io.Discard)
	<-c.Done()
	if !strings.Contains(c.Err().Error(), "more than") {
		t.Errorf("a line that is too long: %v", c.Err())
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = ' '
	}
	return len(p), nil
}

// writes sends a signal for each line that is written.
type writes chan struct{}

func (w writes) Write(p []byte) (int, error) {
	w <- struct{}{}
	return len(p), nil
}

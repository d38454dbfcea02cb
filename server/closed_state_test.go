package server

import (
	"net/http"
	"testing"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway/response"
)

// stateCloser closes the state during a write.
type stateCloser struct{ state *fsm.Machine }

func (c stateCloser) Write(p []byte) (int, error) { return len(p), c.state.Close() }

// The state machine cannot import the gateway, so only this test connects its error with the gateway's code.
func TestLongReadOfAClosedStateIsUnavailable(t *testing.T) {
	t.Parallel()
	state, err := fsm.Open(fsm.Config{InMemory: true, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	_, err = state.Export(t.Context(), stateCloser{state})
	if p := response.ProblemOf(err); p.Status() != http.StatusServiceUnavailable {
		t.Errorf("status %d for %v", p.Status(), err)
	}
}

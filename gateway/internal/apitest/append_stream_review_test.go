package apitest

import (
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
)

// turnLine returns a line whose id is its run. events has one event on each line.
func turnLine(run, events string) string {
	return appendLine(`"`+run+`"`, run, strings.Split(events, "\n")...)
}

// expect requires that the next response is for the [turnLine] of a run, and contains a text.
func (s *appendStream) expect(run, text string) {
	s.t.Helper()
	if got := s.next(); !strings.HasPrefix(got, `{"id":"`+run+`"`) || !strings.Contains(got, text) {
		s.t.Errorf("got %s, want %s for %s", got, text, run)
	}
}

func TestAppendStreamReviewSeesEarlierLines(t *testing.T) {
	t.Parallel()
	for _, level := range []event.Level{command.LevelLifetimes, event.LevelCurrent} {
		h := serve(t, newNode(t, level))
		h.must(200, "POST", "/v1/runs/earlier/events", turnIn("t", "", turnEnds))
		s := h.appendStream()
		s.send(
			turnLine("question", refundInterrupt("t", "")),
			turnLine("answer", turnIn("t", approved)),
			turnLine("answer", callResult+"\n"+turnEnds),
			turnLine("next-question", refundInterrupt("t", "")),
			turnLine("replacement", turnIn("t", "", largeRefund, turnEnds)),
			turnLine("next-answer", turnIn("t", approved)),
		)
		s.expect("question", `"tail":3`)
		s.expect("answer", `"tail":1`)
		s.expect("answer", `"tail":3`)
		s.expect("next-question", `"tail":3`)
		s.expect("replacement", `"tail":3`)
		s.expect("next-answer", `"replaced"`)
		s.end()
	}
}

func TestAppendStreamReviewsAgain(t *testing.T) {
	t.Parallel()
	var h *harness
	turn := sync.OnceFunc(func() { h.must(200, "POST", "/v1/runs/between/events", turnIn("t", "", turnEnds)) })
	h = start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, turn} })
	h.must(200, "POST", "/v1/runs/question/events", refundInterrupt("t", ""))
	s := h.appendStream()
	s.send(turnLine("answer", turnIn("t", approved)), turnLine("answer", turnEnds))
	s.expect("answer", `"tail":1`)
	s.expect("answer", `"tail":2`)
	s.end()
}

func TestAppendStreamReviewDelaysNoOtherThread(t *testing.T) {
	t.Parallel()
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	defer open()
	h := start(t, func(c *gateway.Config) { c.Reader = overtakenReader{c.Reader, func() { <-gate }} })
	h.must(200, "POST", "/v1/runs/question/events", refundInterrupt("t", ""))
	s := h.appendStream()
	s.send(turnLine("answer", turnIn("t", approved)), turnLine("other", started()))
	s.expect("other", `"tail":1`)
	s.send(turnLine("answer", turnEnds), turnLine("other", turnEnds))
	s.expect("other", `"tail":2`)
	open()
	s.expect("answer", `"tail":1`)
	s.expect("answer", `"tail":2`)
	s.end()
}

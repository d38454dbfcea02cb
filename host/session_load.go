package host

import (
	"context"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

const (
	// replayQuiet is the pause after which the agent has finished its replay. ACP says that the response to session/load
	// comes last, but some agents respond first.
	replayQuiet = 200 * time.Millisecond
	// replayPatience is that pause while the agent has not yet repeated the last request.
	replayPatience = 2 * time.Second
	// comparedBytes is how much of the last request the host looks for.
	comparedBytes = 500
	// markedWithin is how many events of a run are searched for the mark that the agent got its input.
	markedWithin = 100
)

// loading is the state of a session while the host restores it in the agent. What the agent sends meanwhile is in the
// log already, or only answers the host's own requests.
type loading struct {
	wanted string // the start of the last request, without white space; empty once the agent has repeated it
	heard  string // the end of what the agent has repeated of the user's messages
}

// hear notes a text of the user that the agent has repeated.
func (l *loading) hear(text string) {
	if l.heard += withoutSpace(text); strings.Contains(l.heard, l.wanted) {
		l.wanted = ""
	}
	l.heard = l.heard[max(0, len(l.heard)-comparedBytes):]
}

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

func (s *session) beginLoading(lastRequest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := withoutSpace(lastRequest)
	s.loading = &loading{wanted: wanted[:min(len(wanted), comparedBytes)]}
}

func (s *session) endLoading() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loading = nil
}

// awaitQuiet waits until the agent has stopped sending, and reports whether it has repeated the last request. With
// patient, it waits longer for that request.
func (s *session) awaitQuiet(ctx context.Context, patient bool) (repeated bool) {
	for limit := time.After(loadPatience); ; {
		s.mu.Lock()
		repeated = s.loading.wanted == ""
		s.mu.Unlock()
		pause := replayQuiet
		if patient && !repeated {
			pause = replayPatience
		}
		select {
		case <-s.stirred:
			continue
		case <-time.After(pause):
		case <-limit:
		case <-ctx.Done():
		}
		return repeated
	}
}

// request is a prompt that the agent has got.
type request struct {
	text string // its last text; empty if the session has no such prompt
	// doubtful means that the agent may have ended before it stored the prompt.
	doubtful bool
}

// lastRequest returns the newest prompt with a text that the agent has got. It skips slash commands, because agents
// do not store them as they were sent.
func lastRequest(ctx context.Context, c *client.Client, thread event.ThreadID) (last request, failed error) {
	_, err := runsBack(ctx, c, thread, func(run event.Run) bool {
		if ownKind(thread, run.RunID) != "" {
			return false
		}
		var far progress
		if far, failed = progressOf(ctx, c, run); !far.handed || far.input.Answers() {
			return failed != nil
		}
		if text := strings.TrimSpace(translation.LastText(far.input.Prompt())); !strings.HasPrefix(text, "/") {
			last = request{text, far.silent && !run.Ended || run.Status == event.StatusFailed || run.Status == event.StatusLost}
		}
		return last.text != ""
	})
	if err != nil {
		return request{}, err
	}
	return last, failed
}

// progress says how far a run has come.
type progress struct {
	input  translation.Input
	handed bool // the agent has got the input
	silent bool // the agent has sent nothing for it
}

func progressOf(ctx context.Context, c *client.Client, run event.Run) (far progress, err error) {
	page, err := c.Events(ctx, run.RunID, client.EventsQuery{Limit: markedWithin, Read: client.Read{MinOffset: run.Tail}})
	if err != nil || len(page.Records) == 0 {
		return far, err
	}
	far.input, _ = translation.InputOf(page.Records[0].Raw) // an input of another form has no prompt
	for _, r := range page.Records[1:] {
		far.silent = translation.IsHanded(r.Raw)
		far.handed = far.handed || far.silent
	}
	return far, nil
}

package acphost

import (
	"context"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// An agent that loads a session replays the conversation. This file waits for the end of that replay, and checks that
// it contains the last request, which is the user's last prompt. If it does not, the agent has lost a part of the conversation.

const (
	// replayQuiet is the pause after which the agent has finished its replay. ACP says that the response to session/load
	// comes last, but some agents respond first.
	replayQuiet = 200 * time.Millisecond
	// replayMaxWait is that pause while the agent has not yet repeated the last request.
	replayMaxWait = 2 * time.Second
	// comparedBytes is how much of the last request the host looks for.
	comparedBytes = 500
)

// loading is the state of a session while the host restores it in the agent. What the agent sends meanwhile is in the
// log already, or only responds to the host's own requests.
type loading struct {
	wanted   string // the start of the last request, without white space; empty once the agent has repeated it
	replayed string // the end of what the agent has repeated of the user's messages
}

// observe records a text of the user that the agent has repeated. The last request can come in several chunks, so the end of the
// earlier text is kept, and searched together with the new text.
func (l *loading) observe(text string) {
	l.replayed += withoutSpace(text)
	if strings.Contains(l.replayed, l.wanted) {
		l.wanted = ""
	}
	l.replayed = l.replayed[max(0, len(l.replayed)-comparedBytes):]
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

// awaitQuiet waits until the agent has stopped sending, and reports whether it has repeated the last request. Until it
// has, only a pause of waitForRequest counts as the end.
func (s *session) awaitQuiet(ctx context.Context, waitForRequest time.Duration) (repeated bool) {
	for limit := time.After(loadTimeout); ; {
		s.mu.Lock()
		repeated = s.loading.wanted == ""
		s.mu.Unlock()
		pause := replayQuiet
		if !repeated {
			pause = waitForRequest
		}
		select {
		case <-s.activity:
			continue
		case <-time.After(pause):
		case <-limit:
		case <-ctx.Done():
		}
		return repeated
	}
}

// sentPrompt is a prompt that the agent has got.
type sentPrompt struct {
	text string // its last text; empty if the session has no such prompt
	// maybeUnsaved means that the agent may have ended before it stored the prompt.
	maybeUnsaved bool
}

// lastRequest returns the newest prompt with a text that the agent has got. It skips slash commands, because agents
// do not store them as they were sent.
func lastRequest(ctx context.Context, c *client.Client, thread event.ThreadID) (last sentPrompt, failed error) {
	_, err := runsBack(ctx, c, thread, func(run event.Run) (stop bool) {
		// Skip the runs that no prompt has started, such as the one that creates the session.
		if hostRunKind(thread, run.RunID) != "" {
			return false
		}
		var reached progress
		reached, failed = progressOf(ctx, c, run)
		if !reached.agentGotInput || reached.input.Resumes() { // the agent got nothing, or only a decision on an interrupt
			return failed != nil
		}
		if text := strings.TrimSpace(translation.LastText(reached.input.Prompt())); !strings.HasPrefix(text, "/") {
			last = sentPrompt{text: text, maybeUnsaved: mayHaveDiedEarly(run, reached)}
		}
		return last.text != ""
	})
	if err != nil {
		return sentPrompt{}, err
	}
	return last, failed
}

// mayHaveDiedEarly reports whether the agent may have died before it saved the prompt of a run.
func mayHaveDiedEarly(run event.Run, reached progress) bool {
	endedBadly := run.Status == event.StatusFailed || run.Status == event.StatusLost
	return endedBadly || reached.agentSentNothing && !run.Ended
}

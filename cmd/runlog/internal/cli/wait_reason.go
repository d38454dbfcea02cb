package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// This file has two things about runs that wait: the text that says what a run waits for, and the flag for the time until which
// a new run waits.

// Waits says why a run has no host, for example "waits for its thread". run.Wait must not be nil.
func Waits(run event.Run) string {
	switch reason := run.Wait.For; {
	case reason == event.WaitTime:
		return "waits until " + Clock(run.Wait.Until)
	case reason == event.WaitMessage:
		return "waits for a message" + atMostUntil(run.Wait.Until)
	case reason == event.WaitCalls:
		return "waits for its children" + atMostUntil(run.Wait.Until)
	case reason == event.WaitLimit && run.Limit != nil:
		return fmt.Sprintf("waits for its limit (%s=%d)", Shorten(run.Limit.Key, 24), run.Limit.Max)
	// A run without a limit of its own waits for the limit of its agent.
	case reason == event.WaitLimit:
		return "waits for the concurrency of its agent"
	case reason == event.WaitPause:
		return "waits for the end of a pause"
	case reason == event.WaitHost && run.Agent != "":
		return fmt.Sprintf("waits for a host (agent %s)", Shorten(string(run.Agent), 24))
	case reason == event.WaitHost:
		return "waits for a host"
	default:
		return "waits for its " + OneLine(string(reason))
	}
}

func atMostUntil(t event.Time) string {
	if t == 0 {
		return ""
	}
	return ", at most until " + Clock(t)
}

// FutureFlag is like [TimeFlag], but a duration counts forward from now.
type FutureFlag event.Time

// UnmarshalText reads a delay, a local date with or without a time, a time of RFC 3339, or milliseconds since 1970.
func (m *FutureFlag) UnmarshalText(text []byte) error {
	t, ok := parseTimeFrom(strings.TrimSpace(string(text)), time.Now(), +1)
	if !ok {
		return errors.New("must be a delay such as 90m, 2h or 7d, a time such as 2026-01-31 or 2026-01-31T14:00, or milliseconds since 1970")
	}
	*m = FutureFlag(max(0, t.UnixMilli()))
	return nil
}

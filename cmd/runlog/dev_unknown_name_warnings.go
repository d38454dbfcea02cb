package main

import (
	"log/slog"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/gateway"
)

// A node ignores the fields and parameters that it does not know, so a misspelled name goes unnoticed. In development, the node
// logs a warning about them.

// In each period, a node warns once of each mistake, and of only a few different ones.
const (
	warningPeriod     = time.Minute
	warningsPerPeriod = 10
)

// warnOfIgnored returns a setting with which a node logs the unknown names in requests.
func warnOfIgnored(log *slog.Logger) func(*gateway.Config) {
	var throttle warningThrottle
	return func(cfg *gateway.Config) {
		cfg.OnIgnored = func(route, names string) {
			if throttle.allows(route + " " + names) {
				log.Warn(supervise.IgnoredWarning, "route", route, "names", names, "see", "/docs/reference/api.md#unknown-names")
			}
		}
	}
}

// warningThrottle keeps a program that repeats a mistake from flooding the log.
type warningThrottle struct {
	mu     sync.Mutex
	began  time.Time // of the period
	warned map[string]bool
}

func (t *warningThrottle) allows(mistake string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.began) >= warningPeriod {
		t.began, t.warned = time.Now(), map[string]bool{}
	}
	if t.warned[mistake] || len(t.warned) == warningsPerPeriod {
		return false
	}
	t.warned[mistake] = true
	return true
}

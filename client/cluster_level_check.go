package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
)

// A level is a version of the rules that all nodes use. An older node would ignore the fields and parameters that it does not
// know. So a client sends nothing until it has seen the level that it needs. A level never goes down, so once is enough.

// ErrUpgradePending means that the cluster has a lower level than [Config.MinLevel]. Nothing was written. A cluster raises its
// level shortly after its upgrade, so a call keeps asking until Config.RetryFor is over.
var ErrUpgradePending = errors.New("upgrade_pending")

// checkLevel reads the cluster's level from a server, unless the client has seen the level that it needs. It is the first part of
// an attempt, and a failure says that this attempt has sent nothing.
func (s *servers) checkLevel(ctx context.Context, server uint32, timeout time.Duration) *failure {
	if s.hasLevel.Load() {
		return nil
	}
	resp, failed := s.try(ctx, server, &call{method: http.MethodGet, path: "/v1/access", repeatable: true}, timeout)
	var got struct{ Level event.Level } // the oldest nodes lack the field, or the route
	if failed == nil {
		if err := decode(resp, &got); err != nil {
			return &failure{err: err}
		}
	} else if p, ok := errors.AsType[*Problem](failed.err); !ok || p.Code != "not_found" {
		failed.ambiguous = false
		return failed
	}
	if got.Level < s.minLevel {
		return &failure{err: fmt.Errorf("%w: this program needs a cluster of level %d, and this one has %s. "+
			"Upgrade all nodes first, and run all of them without --hold-level", ErrUpgradePending, s.minLevel, describeLevel(got.Level))}
	}
	s.hasLevel.Store(true)
	return nil
}

func describeLevel(level event.Level) string {
	if level == 0 {
		return "a lower one"
	}
	return fmt.Sprint("level ", level)
}

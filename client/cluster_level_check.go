package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// A level is a version of the rules that all nodes use. This file checks that the cluster has the level of a feature.

// ErrUpgradePending means that a request needs a newer version on every node of the cluster.
var ErrUpgradePending = errors.New("some nodes of the cluster have an older version")

// codeUpgradePending is the code of the problem that a new node sends for [ErrUpgradePending].
const codeUpgradePending = "upgrade_pending"

// needsUpgrade reports whether a node has responded that it, or another node, is too old. An old node does not know
// the route.
func needsUpgrade(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && (p.Code == codeUpgradePending || p.Code == "not_found")
}

// RequireLevel returns nil if the cluster has a level, and otherwise an [ErrUpgradePending] that names the feature. The
// client calls it before it uses a new field or parameter, because an older node ignores those. A cluster raises its
// level shortly after its start or its upgrade, so RequireLevel keeps asking until Config.RetryFor is over.
func (s *servers) RequireLevel(ctx context.Context, level event.Level, feature string) error {
	if event.Level(s.level.Load()) >= level {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, s.retryFor)
	defer cancel()
	for attempt := 0; ; attempt++ {
		var got struct{ Level event.Level }
		resp, err := s.do(ctx, &call{method: http.MethodGet, path: "/v1/access", repeatable: true})
		if err == nil {
			err = decode(resp, &got)
		}
		// A node that is too old for the request is no error here: got.Level stays 0, and the loop tries again.
		switch {
		case err != nil && !needsUpgrade(err):
			return err
		case got.Level >= level:
			s.level.Store(uint64(got.Level))
			return nil
		case !s.pause(waiting, attempt, 0): // no time is left for another attempt
			return fmt.Errorf("%s: %s cannot be used yet: %w, or a node runs with --hold-level", codeUpgradePending, feature, ErrUpgradePending)
		}
		// Ask the next node, because this one can have an old version or an old state.
		s.current.Store(s.next(s.current.Load(), 1))
	}
}

// doAtLevel makes a call that needs a level.
func (s *servers) doAtLevel(ctx context.Context, level event.Level, feature string, r *call) (*response, error) {
	if err := s.RequireLevel(ctx, level, feature); err != nil {
		return nil, err
	}
	return s.do(ctx, r)
}

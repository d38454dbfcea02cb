package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// ErrUpgradePending means that a request needs a newer version on every node of the cluster.
var ErrUpgradePending = errors.New("some nodes of the cluster have an older version")

// codeUpgradePending is the code of the problem that a new node sends for [ErrUpgradePending].
const codeUpgradePending = "upgrade_pending"

// levelQueues is the first level of a cluster at which runs can wait and hosts can claim them.
const levelQueues = 8

// needsUpgrade reports whether a node has answered that it, or another node, is too old. An old node does not know
// the route.
func needsUpgrade(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && (p.Code == codeUpgradePending || p.Code == "not_found")
}

// checkQueues returns nil if the cluster has [levelQueues]. A request with one of the members of that level must call it
// first, because an older node ignores unknown members. A cluster raises its level shortly after its start or its
// upgrade, so the check asks again for Config.RetryFor.
func (s *servers) checkQueues(ctx context.Context, member string) error {
	if s.hasQueues.Load() {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, s.retry)
	defer cancel()
	for n := 0; ; n++ {
		var got struct{ Level int }
		a, err := s.do(ctx, &call{method: http.MethodGet, path: "/v1/access", repeatable: true})
		if err == nil {
			err = decode(a, &got)
		}
		switch {
		case err != nil && !needsUpgrade(err):
			return err
		case got.Level >= levelQueues:
			s.hasQueues.Store(true)
			return nil
		case !s.pause(waiting, n, 0):
			return fmt.Errorf("%s: %s cannot be used yet: %w", codeUpgradePending, member, ErrUpgradePending)
		}
		s.current.Store(s.next(s.current.Load(), 1))
	}
}

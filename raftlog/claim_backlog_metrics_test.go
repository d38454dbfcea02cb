package raftlog

import (
	"testing"
	"time"
)

func TestEachNodeLearnsHowAgentsAreServed(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		l.must(l.asking("r", "t"))
		pending := l.claim(t.Context(), 0, "host", "other", 1)
		time.Sleep(time.Second) // virtual time
		for i, n := range l.nodes {
			agents, err := n.Claims().Service(t.Context())
			if s := agents[""]; err != nil || len(agents) != 1 || s.Hosts != 1 || s.OldestReadyMs < 1000 {
				t.Errorf("node %d has %+v, %v", i, agents, err)
			}
		}
		<-pending
	})
}

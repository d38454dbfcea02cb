package acphost_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

func workspace(name string) func(*setup) {
	return func(c *setup) { c.Workspace, c.TakeoverMs = name, 5000 }
}

// The names are chosen so that one begins with another.
func TestNeighboursLeaveASessionAlone(t *testing.T) {
	tier.Long(t)
	names := []string{"", "box", "box-1"}
	for _, own := range names {
		t.Run(own, func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) {
				first := s.host(workspace(own))
				a := s.actor("c1", first)
				var disks []string
				for i, other := range names {
					if other == own {
						continue
					}
					name := fmt.Sprint("neighbour", i)
					disks = append(disks, filepath.Join(s.disk, name))
					b := s.actor(name, s.host(workspace(other), s.emptyDisk(event.HolderID(name))))
					if b.call("session/load", `{"sessionId":"`+string(a.session)+`"}`).Error == nil {
						t.Errorf("%q has loaded a session of %q", other, own)
					}
				}
				id := a.prompt("stuck rm")
				a.until("the call", func() bool { return len(a.updates) == 3 })
				first.stop()
				s.ended(event.RunID(fmt.Sprintf("%s.c1.%s", a.session, id)))
				for _, disk := range disks {
					want(t, "a neighbour got", strings.Join(s.journal(disk, "prompt"), "|"), "")
				}
				a.visit(s.host(workspace(own), s.emptyDisk("heir")))
				want(t, "the prompt", a.response(id), "host_lost")
				want(t, "the next prompt", a.ask("say one"), "end_turn")
			})
		})
	}
}

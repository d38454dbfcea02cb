package archive

import (
	"context"
	"time"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// writeOrigin copies the origin of the cluster from this node's directory to the folder, until it succeeds or ctx ends. So an
// operator can tell a restored copy from its original. A node that joined later does not know the origin.
func (s *session) writeOrigin(ctx context.Context) {
	origin := datadir.ReadOrigin(s.Dir, s.cluster)
	if origin == nil {
		return
	}
	for retry := s.backoff(maxMaintenancePause); ctx.Err() == nil; {
		err := s.backup.NoteOrigin(ctx, *origin)
		if err == nil {
			return
		}
		sleep.For(ctx, time.Until(retry.After(err))) // other requests report a bucket that does not work
	}
}

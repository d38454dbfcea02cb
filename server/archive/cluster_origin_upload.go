package archive

import (
	"context"
	"time"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// writeOrigin stores in the bucket where this cluster has come from, so that an operator can tell a restored copy from its
// original. The origin names the old cluster, and the last log entry that both have. writeOrigin copies it from this node's data
// directory to the cluster's folder in the bucket. It tries until that succeeds, or until ctx ends with the leader's [session].
//
// It does nothing if the cluster was not restored, or if this node joined later and so does not know the origin.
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
		// The error is not logged, because the session's other requests report a bucket that does not work.
		sleep.For(ctx, time.Until(retry.After(err)))
	}
}

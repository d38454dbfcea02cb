package search

import (
	"fmt"

	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// For each archived run, the state has a pointer to its events in the archive. The pointer includes the run's summary, so that
// lists never read from the archive.

// mayBeArchived reports whether it is worth looking for the run's pointer. ArchiveAccess.State is nil if the cluster has never
// used an archive.
func mayBeArchived(s *state.RunRead) bool { return s.ArchiveAccess.State != nil && s.Run.Ended() }

// archivedSummary returns the summary in a run's pointer, or nil if this node has the run's events.
func archivedSummary(s *state.RunRead) (*projection.RunSummary, error) {
	if !mayBeArchived(s) {
		return nil, nil
	}
	pointer, err := stored.PointerWithoutCopy(s.Txn, s.SID)
	if pointer == nil {
		return nil, err
	}
	summary, err := projection.DecodeRunSummary(pointer.Summary)
	if err != nil {
		return nil, fmt.Errorf("fsm: summary of the archived run %s: %w", s.SID, err)
	}
	return summary, nil
}

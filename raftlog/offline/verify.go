package offline

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/startup"
)

// Report is the result of a check of a node's log.
type Report struct {
	NodeID      string
	First, Last uint64 // the first and the last index of the log. 0: it is empty
	Term        uint64
	Snapshot    uint64 // index of the newest snapshot. 0: none
}

// Verify reads the whole log, the snapshots, term and vote of a stopped node, and compares them with a state that includes the
// entries up to applied. Pass nil if the state cannot be read. The error names everything that is damaged.
func Verify(dir string, applied *uint64) (r Report, err error) {
	id, err := datadir.Read(dir)
	if err != nil {
		return r, err
	}
	r.NodeID = id.NodeID
	// A node that finds damage leaves a marker file. Suspected means that its only evidence was a series of crashes.
	marker, err := damage.Noted(dir)
	if marker != nil {
		err = fmt.Errorf("the node has found its %s damaged, and repairs it at its next start: %s", marker.Part, marker.Reason)
	}
	if marker != nil && marker.Part == damage.Log && !marker.Suspected {
		// Trust the marker, because a store whose files were deleted can open without an error.
		err = errors.Join(err, damage.ErrLog)
	}
	errs := []error{err}
	snaps, err := snapshot.Open(filepath.Join(dir, "raft", "snapshots"), slog.New(slog.DiscardHandler))
	if err != nil {
		return r, err
	}
	newest, err := snaps.Newest()
	if err == nil && newest != nil {
		r.Snapshot = newest.Index
		err = snaps.Verify(newest)
	}
	errs = append(errs, err)
	_, err = logstore.OpenVotes(filepath.Join(dir, "raft"))
	errs = append(errs, err, verifyEntries(filepath.Join(dir, "raft"), id.LogStore, &r))
	if err := errors.Join(errs...); err != nil || applied == nil {
		return r, err
	}
	// Each part is healthy by itself. Now check that state, snapshot and log fit together, as a starting node does.
	found := startup.Found{Applied: *applied, First: r.First, Last: r.Last}
	found.Take(newest) // fills in the fields about the snapshot
	_, err = startup.Decide(found)
	return r, err
}

// verifyEntries reads the log and sets its bounds and term in r.
func verifyEntries(dir, kind string, r *Report) (err error) {
	log, err := logstore.OpenLog(dir, kind, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if r.First, err = log.FirstIndex(); err != nil {
		return err
	}
	if r.Last, err = log.LastIndex(); err != nil {
		return err
	}
	// Check reads all entries. The log need not have those that the snapshot includes.
	if err := log.Check(r.Snapshot); err != nil || r.Last == 0 {
		return err
	}
	var last raft.Log
	err = log.GetLog(r.Last, &last)
	r.Term = last.Term
	return err
}

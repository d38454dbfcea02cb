package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/raftlog/applied"
)

// errDiverged means that intact entries did not lead to the state that the leader had.
var errDiverged = errors.New("the entries do not lead to the state that the cluster had")

// errNewerLevel means that this build could misread the backup.
var errNewerLevel = errors.New("the cluster has reached a level that this build does not know: use a newer version of runlog")

// replayState is a state that is being rebuilt from a base (a copy of the state) and log objects (ranges of Raft entries). Each
// log object has the leader's state hash after its last entry, which proves the rebuilt state. A replayState must be closed.
type replayState struct {
	*fsm.Machine
	dir     string
	objects downloads // local copies of the bucket's objects
	decoder *logDecoder

	base          baseName
	logs          int     // how many log objects were applied
	verifiedIndex uint64  // the state hash was right up to this entry
	partialLog    logName // the log object that is applied only in part. Zero: none
	secure        *bool   // the security setting in the last object that was read
	broken        bool    // Apply has panicked, so the machine cannot be used or closed
}

// openBase restores a base that was fetched.
func openBase(ctx context.Context, objects downloads, cluster string, base baseName) (_ *replayState, err error) {
	f, err := objects.open(base.key())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	dir, err := os.MkdirTemp(objects.dir, "state-")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir) // a failure does no harm: the caller removes objects.dir later
		}
	}()
	cfg := fsm.Config{Dir: dir, Fatal: func(error) {}} // after a failure, Apply panics or Flush fails
	info, _, err := fsm.RestoreBackup(ctx, f, cfg)
	switch {
	case info.Level > uint64(event.LevelCurrent):
		return nil, errNewerLevel
	case err != nil:
		return nil, err
	case info.Index != base.index || info.ClusterID != cluster:
		return nil, fmt.Errorf("it contains the state of cluster %s at index %d", info.ClusterID, info.Index)
	}
	m, err := fsm.Open(cfg)
	if err != nil {
		return nil, err
	}
	return &replayState{Machine: m, dir: dir, objects: objects, decoder: newLogDecoder(), base: base, verifiedIndex: base.index, secure: info.Secure}, nil
}

// close discards the state.
func (r *replayState) close() {
	r.decoder.close()
	if !r.broken {
		r.Close() // its error does not matter, because the files are removed
		os.RemoveAll(r.dir)
	}
}

// advance applies the log objects, which were fetched, up to the entry at target. If that entry is inside an object,
// only [replayState.confirm] checks the state hash.
func (r *replayState) advance(ctx context.Context, logs []logName, target uint64) error {
	// Log objects can overlap. So a damaged object is skipped, and its error counts only if no other object has its entries.
	var damage error
	for _, o := range logs {
		// Stop at the target, or at a gap before this object.
		if r.verifiedIndex >= target || o.first > r.verifiedIndex+1 {
			break
		}
		if o.last <= r.verifiedIndex {
			continue
		}
		if err := checkLogObject(r.objects, o); err != nil {
			damage = err
			continue
		}
		if err := r.apply(ctx, o, min(o.last, target)); err != nil {
			return err
		}
		if o.last > target {
			r.partialLog = o
			return nil
		}
		damage = nil
	}
	switch {
	case r.verifiedIndex >= target:
		return nil
	case damage != nil:
		return damage
	}
	return &gapError{r.verifiedIndex + 1}
}

// gapError means that no log object has the entry at index.
type gapError struct{ index uint64 }

func (e *gapError) Error() string { return fmt.Sprintf("no log object has entry %d", e.index) }

// confirm checks a state whose target was inside a log object. It applies the rest of that object and compares the state hash,
// which also proves the state at the target. The state then is beyond the target, so the caller must use it before.
func (r *replayState) confirm(ctx context.Context) error {
	if r.partialLog == (logName{}) {
		return nil
	}
	return r.apply(ctx, r.partialLog, r.partialLog.last)
}

// apply applies the entries of a checked object up to target. At the object's end it compares the state hash.
func (r *replayState) apply(ctx context.Context, o logName, target uint64) error {
	f, err := r.objects.open(o.key())
	if err != nil {
		return err
	}
	defer f.Close()
	h, err := r.decoder.entries(f, func(e applied.Entry) error {
		if e.Index <= r.Applied() || e.Index > target {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		return r.applyEntry(e)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", o.key(), err)
	}
	r.secure = h.secure
	if target < o.last {
		return nil
	}
	if _, hash := r.StateHash(); hash != h.hash {
		return fmt.Errorf("%s: %w: the state hash is %016x instead of %016x", o.key(), errDiverged, hash, h.hash)
	}
	r.verifiedIndex = o.last
	r.logs++
	return nil
}

// applyEntry turns the panics with which Apply stops a node into errors.
func (r *replayState) applyEntry(e applied.Entry) (err error) {
	defer func() {
		if p := recover(); p != nil {
			r.broken, err = true, fmt.Errorf("%v", p)
		}
	}()
	e.ApplyTo(r.Machine)
	return nil
}

// checkLogObject checks every byte of a log object that was fetched.
func checkLogObject(objects downloads, name logName) error {
	f, err := objects.open(name.key())
	if err != nil {
		return fmt.Errorf("%s: %w", name.key(), err)
	}
	defer f.Close()
	h, err := checkLog(f)
	if err == nil && (h.first != name.first || h.last != name.last) {
		err = fmt.Errorf("it contains the entries %d to %d", h.first, h.last)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name.key(), err)
	}
	return nil
}

// write writes the state as a backup file. For archived runs, that has no events, but pointers to their objects in the bucket.
func (r *replayState) write(ctx context.Context, w io.Writer) error {
	return r.Base(ctx, w, r.secure)
}

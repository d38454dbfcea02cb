package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/stored"
)

// This file is the work of `runlog verify --archive`: a trial restore, and a check of each object in the archive. The backup in
// the archive consists of bases (copies of the state) and log objects (ranges of Raft entries). The archive also has packs,
// which hold the events of ended runs, and for each pack the files of the SQL tables and of the search index.

// Report is the result of [Verify].
type Report struct {
	// Replayed and State describe the restore that was tried. State.Index is 0 if it failed.
	Replayed Replayed
	State    stored.Report
	// Bases, LogObjects, Packs and Tables count the objects that are intact.
	Bases, LogObjects, Packs, Tables int
	// Problems has one error for each missing or damaged object. If the restore failed, the first one says why.
	Problems []error
	// LostRuns has the runs of each missing or damaged pack, by the pack's key.
	LostRuns map[string][]fsm.ArchiveRun
	// Notes describe what is unusual, but loses no data.
	Notes []string
}

// errProblems is only a signal to [withListing], and is never returned to the caller. In a running cluster, an object can be
// missing because the leader has just deleted it. After this error, withListing repeats the check if the listing has changed.
var errProblems = errors.New("the report has problems")

// Verify restores the newest state of a backup in a temporary directory, as [Replay] and a restore do. It checks all
// other bases and log objects, the packs of that state, the tables and the search index. It writes nothing to the
// archive, and the cluster can be running. An error means that the check could not be done.
func Verify(ctx context.Context, src Source) (Report, error) {
	objects, err := src.downloads()
	if err != nil {
		return Report{}, err
	}
	defer os.RemoveAll(objects.dir)
	v := &verifier{src: src, objects: objects, intactPacks: map[string]bool{}}
	err = withListing(ctx, objects.store, func(l listing) error {
		v.Report, v.tabled = Report{LostRuns: map[string][]fsm.ArchiveRun{}}, nil
		if err := v.checkListing(ctx, l); err != nil || len(v.Problems) == 0 {
			return err
		}
		return errProblems
	})
	if err == nil || err == errProblems {
		err = v.checkTables(ctx)
	}
	if err == nil {
		err = v.checkIndexes(ctx)
	}
	return v.Report, err
}

// verifier is one call of [Verify]. Its methods add damage to the report, and return other errors.
type verifier struct {
	Report
	src         Source
	objects     downloads
	intactPacks map[string]bool // by key. They are not read again if the check begins again
	tabled      []tabledPack    // the packs of the newest state that should have table files
}

// addProblem adds a problem, unless the report has it. A damaged object can stop a replay and also fail its own check.
func (v *verifier) addProblem(err error) {
	if !slices.ContainsFunc(v.Problems, func(p error) bool { return strings.Contains(p.Error(), err.Error()) }) {
		v.Problems = append(v.Problems, err)
	}
}

// checkListing checks the objects of one listing, and the packs that they point to.
func (v *verifier) checkListing(ctx context.Context, l listing) error {
	var keys []string
	for _, b := range slices.Backward(l.bases) {
		keys = append(keys, b.key())
	}
	for _, o := range l.logs {
		keys = append(keys, o.key())
	}
	if err := v.objects.fetch(ctx, keys); err != nil {
		return err
	}
	used, err := v.checkNewest(ctx, l)
	if err != nil {
		return err
	}
	for i, base := range l.bases {
		if base == used {
			v.Bases++
		} else if err := v.checkOtherBase(ctx, l, i); err != nil {
			return err
		}
	}
	for _, o := range l.logs {
		if err := checkLogObject(v.objects, o); err != nil {
			v.addProblem(err)
		} else {
			v.LogObjects++
		}
	}
	return ctx.Err()
}

// checkNewest restores the newest state and checks its packs. It returns the base that it used, if there is one.
func (v *verifier) checkNewest(ctx context.Context, l listing) (baseName, error) {
	state, replayed, err := rebuild(ctx, v.objects, v.src.Cluster, l, 0) // 0: up to the end of the backup
	loss, lost := errors.AsType[*LossError](err)
	// The newest state cannot be rebuilt. Rebuild the last good one instead, so that at least its packs are checked.
	if lost {
		v.addProblem(loss)
		if loss.LastGood == 0 {
			return baseName{}, nil
		}
		state, _, err = rebuild(ctx, v.objects, v.src.Cluster, l, loss.LastGood)
	}
	if err != nil {
		return baseName{}, err
	}
	defer state.close()
	if !lost {
		v.Replayed = replayed
		for _, err := range replayed.Skipped {
			v.addProblem(err)
		}
		if err := v.restore(ctx, state); err != nil {
			return baseName{}, err
		}
	}
	return state.base, v.checkPacks(ctx, state.Machine)
}

// restore writes the state to a backup file and restores that.
func (v *verifier) restore(ctx context.Context, state *replayState) error {
	dir, err := os.MkdirTemp(v.objects.dir, "restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	f, err := os.Create(filepath.Join(dir, "backup"))
	if err != nil {
		return err
	}
	defer f.Close()
	var report stored.Report
	if err = state.write(ctx, f); err == nil {
		_, report, err = fsm.RestoreBackup(ctx, f, fsm.Config{Dir: filepath.Join(dir, "state"), Fatal: func(error) {}})
	}
	switch {
	case errors.Is(err, stored.ErrDamaged):
		v.addProblem(fmt.Errorf("the replayed state cannot be restored: %w", err))
		return nil
	case err == nil:
		v.State = report
	}
	return err
}

// checkOtherBase checks a base that the trial restore has not used. It restores the base, and replays the log up to the next
// base. This proves that a restore can fall back on it if the next base is damaged.
func (v *verifier) checkOtherBase(ctx context.Context, l listing, i int) error {
	base := l.bases[i]
	state, err := openBase(ctx, v.objects, v.src.Cluster, base)
	if err != nil {
		v.addProblem(fmt.Errorf("%s: %w", base.key(), err))
		return ctx.Err()
	}
	defer state.close()
	v.Bases++
	if i == len(l.bases)-1 {
		return nil
	}
	next := l.bases[i+1]
	if err = state.advance(ctx, l.logs, next.index); err == nil {
		err = state.confirm(ctx) // compares the state hash, if the next base lies inside a log object
	}
	if _, gap := errors.AsType[*gapError](err); gap { // an outage of the bucket leaves such a gap
		v.Notes = append(v.Notes, fmt.Sprintf("%s cannot replace %s, because %v", base.key(), next.key(), err))
	} else if err != nil {
		v.addProblem(err)
	}
	return ctx.Err()
}

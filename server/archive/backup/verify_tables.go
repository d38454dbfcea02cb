package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server/archive/tables"
)

// A pack is an object in the bucket with many ended runs. Each pack should also have Parquet table files, and this file checks
// them. But even a healthy cluster lacks them for a moment. The leader writes them after a pack's commit, and deletes them before
// it replaces the pack. If it stops in between, the next leader writes them. A restore does not need them.

// A missing file gets tablesWithin to appear, and tablesPerMiB for each MiB of its pack.
const (
	tablesWithin = 10 * time.Second
	tablesPerMiB = time.Second
)

// tabledPack is a pack that should have its table files: it is intact, still has runs (RetiredAt is 0), and was written by this
// cluster, not inherited through a restore.
type tabledPack struct {
	fsm.Pack
	newest bool // the cluster has written no later pack
}

// packsWithTables returns the packs of a state that should have table files.
func (v *verifier) packsWithTables(ctx context.Context, state *fsm.Machine) (packs []tabledPack, err error) {
	var newest command.PackID
	err = state.EachPack(ctx, func(p fsm.Pack) error {
		if p.ID.Cluster != v.src.Cluster {
			return nil
		}
		if p.ID.Term > newest.Term || p.ID.Term == newest.Term && p.ID.Number > newest.Number {
			newest = p.ID
		}
		if p.RetiredAt == 0 && v.intactPacks[packPath(p.ID)] {
			packs = append(packs, tabledPack{Pack: p})
		}
		return nil
	})
	for i := range packs {
		packs[i].newest = packs[i].ID == newest
	}
	return packs, err
}

// missing returns the keys of the pack's table files that are not among the files. expected is true if their absence is no
// damage, because the leader may be at work on them, or was when the cluster stopped. There are two such cases:
//   - The pack has deleted or changed runs (StaleSince is set). The leader deletes its files when it replaces the pack.
//   - The pack is the newest one, and only its last files are missing. The leader writes the files in the order of their keys.
func (p *tabledPack) missing(files map[string]bool) (keys []string, expected bool) {
	inOrder := true
	for _, key := range tables.Keys(p.LastEnd, p.ID.Name()) {
		if key = p.ID.Cluster + "/" + key; !files[key] {
			keys = append(keys, key)
		} else if len(keys) > 0 {
			inOrder = false
		}
	}
	return keys, p.StaleSince != 0 || p.newest && inOrder
}

// checkTables reads every file of the tables, and reports those that are missing. If one is missing without a reason, it
// waits, and checks the files and the state again.
func (v *verifier) checkTables(ctx context.Context) error {
	files := map[string]bool{}
	if err := v.readTables(ctx, files); err != nil {
		return err
	}
	var wait time.Duration
	for _, p := range v.tabled {
		if keys, expected := p.missing(files); len(keys) > 0 && !expected {
			wait = max(wait, tablesWithin+time.Duration(p.Size>>20)*tablesPerMiB)
		}
	}
	if wait > 0 {
		if err := sleep.For(ctx, wait); err != nil {
			return err
		}
		if err := v.updateTabled(ctx); err != nil {
			return err
		}
		if err := v.readTables(ctx, files); err != nil {
			return err
		}
	}
	for _, p := range v.tabled {
		keys, expected := p.missing(files)
		for _, key := range keys {
			if expected {
				v.Notes = append(v.Notes, key+" is missing, but the leader may be about to write or replace it")
			} else {
				v.Problems = append(v.Problems, fmt.Errorf("%s: %w", key, ErrTableMissing))
			}
		}
	}
	return nil
}

// ErrTableMissing is the problem of a table file that should exist.
var ErrTableMissing = errors.New("the table file is missing")

// updateTabled replays the backup again and refreshes v.tabled, the list of packs that should have table files. So the check
// learns which packs the leader is replacing or has replaced meanwhile.
func (v *verifier) updateTabled(ctx context.Context) error {
	err := withListing(ctx, v.objects.store, func(l listing) error {
		state, _, err := rebuild(ctx, v.objects, v.src.Cluster, l, 0)
		if err != nil {
			return err
		}
		defer state.close()
		v.tabled, err = v.packsWithTables(ctx, state.Machine)
		return err
	})
	if _, lost := errors.AsType[*LossError](err); lost && len(v.Problems) > 0 { // the first replay has reported the loss already
		return nil
	}
	return err
}

// readTables checks the files that are not among the seen ones, and adds them. A file that the leader deletes meanwhile
// counts as seen.
func (v *verifier) readTables(ctx context.Context, seen map[string]bool) error {
	files, err := v.src.Archive.List(ctx, v.src.Cluster+"/"+tables.Folder)
	if err != nil {
		return err
	}
	for _, o := range files {
		if seen[o.Key] {
			continue
		}
		seen[o.Key] = true
		damage, err := v.downloadAndCheck(ctx, o.Key, func(f *os.File, size int64) error {
			_, err := tables.Check(f, size)
			return err
		})
		switch {
		case err != nil:
			return err
		case damage == nil:
			v.Tables++
		// A file that is gone was deleted after the listing, which is no problem.
		case !absent(damage):
			v.addProblem(fmt.Errorf("%s: %w", o.Key, damage))
		}
	}
	return nil
}

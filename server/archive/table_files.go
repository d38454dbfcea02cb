package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/server/archive/tables"
)

// A pack is an object in the archive with many ended runs. Each pack has three Parquet files for SQL engines (package tables).
// The leader writes them after the pack's commit, and deletes them before it replaces the pack. A [session] does this work.

func tableKeys(pack *fsm.Pack) [tables.Count]string { return tables.Keys(pack.LastEnd, pack.ID.Name()) }

// packRows has the rows of the runs that a pack writer has read.
type packRows struct {
	tables *tables.Writer
	runs   []fsm.ArchiveRun // as they were then
}

// collectRows returns the rows of the runs that are added to w from now on.
func (s *session) collectRows(w *fsm.PackWriter) *packRows {
	rows := &packRows{tables: tables.NewWriter()}
	w.Fold(s.MaxFoldBytes, func(r *fsm.FoldedRun) error {
		if r.Transcript == nil {
			s.logger.Warn("a run is too large for the tables of messages and tool calls", "run", r.ID, "bytes", r.Bytes)
		}
		rows.runs = append(rows.runs, r.ArchiveRun)
		return rows.tables.Add(tables.Run{Run: r.Run, Ordinal: r.Ordinal, Transcript: r.Transcript, Tools: r.Tools, OutcomeFacts: r.OutcomeFacts})
	})
	return rows
}

// writeTables writes the table files of a committed pack, except those whose keys are in existing. drafted has the rows that were
// collected while the pack was built, or is nil.
func (s *session) writeTables(ctx context.Context, pack *fsm.Pack, drafted *packRows, existing map[string]int64) error {
	files, err := s.buildTables(ctx, pack, drafted)
	if err != nil {
		return fmt.Errorf("build the tables of pack %s: %w", pack.ID.Name(), err)
	}
	for i, key := range tableKeys(pack) {
		if _, exists := existing[key]; exists {
			continue
		}
		if err := s.folder.Put(ctx, key, bytes.NewReader(files[i])); err != nil {
			return err
		}
	}
	return nil
}

// buildTables returns the table files of a committed pack. They must show the runs as they were at some time after the commit.
// For example, a run's metadata can change between the building of the pack and its commit. Only a change after the commit marks
// the pack for rewriting, so drafted rows would keep the old metadata for ever. They are therefore used only if no run has changed.
func (s *session) buildTables(ctx context.Context, pack *fsm.Pack, drafted *packRows) (files [tables.Count][]byte, err error) {
	runs, err := s.State.PackRuns(ctx, pack.ID)
	if err != nil {
		return files, err
	}
	runs = slices.DeleteFunc(runs, func(r fsm.ArchiveRun) bool { return r.Deleted }) // kept only because forks read them; they get no rows
	if drafted != nil && slices.Equal(runs, drafted.runs) {
		return drafted.tables.Close()
	}
	// With this context, a pack of the usual size is downloaded in one request, instead of block by block.
	ctx = s.withPackIfSmall(ctx, pack)
	// Build the pack again without storing it, only to get the rows.
	w := s.State.NewPackWriter(io.Discard)
	rows := s.collectRows(w)
	for _, run := range runs {
		if err := w.Add(ctx, run.SID); err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return files, err
		}
	}
	return rows.tables.Close()
}

// derivedKeys returns the keys of all objects that are computed from a pack.
func derivedKeys(pack *fsm.Pack) []string {
	keys := tableKeys(pack)
	return append(keys[:], index.Key(pack.ID))
}

// deleteDerived deletes the tables and the index of a pack, unless they are in the folder of an earlier cluster.
func (s *session) deleteDerived(ctx context.Context, pack *fsm.Pack) error {
	if s.inherited(pack) {
		return nil
	}
	return s.deleteAll(ctx, derivedKeys(pack))
}

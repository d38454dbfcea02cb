package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/archive/tables"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/projection"
)

func tableKeys(pack *fsm.Pack) [tables.Count]string { return tables.Keys(pack.LastEnd, pack.ID.Name()) }

// writeTables writes the files of a committed pack, except those that exist. The rows are read after the commit. So a run
// that changes after it was read marks the pack for rewriting.
func (s *session) writeTables(ctx context.Context, pack *fsm.Pack, existing map[string]int64) error {
	files, err := s.buildTables(ctx, pack.ID)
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

func (s *session) buildTables(ctx context.Context, id event.PackID) (files [tables.Count][]byte, err error) {
	runs, err := s.State.PackRuns(ctx, id)
	if err != nil {
		return files, err
	}
	w := tables.NewWriter()
	for _, run := range runs {
		if run.Deleted { // the pack has it only for a fork
			continue
		}
		rows, err := s.readRun(ctx, run)
		if errors.Is(err, event.ErrRunDeleted) {
			continue
		}
		if err == nil {
			err = w.Add(rows)
		}
		if err != nil {
			return files, err
		}
	}
	return w.Close()
}

// readRun returns what the tables show of a run.
func (s *session) readRun(ctx context.Context, run fsm.ArchiveRun) (tables.Run, error) {
	view, folds, err := s.State.FoldAtOnce(ctx, run.ID, projection.KindTranscript, projection.KindTools)
	if err != nil {
		return tables.Run{}, err
	}
	return tables.Run{Run: view, Ordinal: run.Ordinal, Transcript: folds[0], Tools: folds[1]}, nil
}

// deleteTables deletes the files of a pack, unless they are in the folder of an earlier cluster.
func (s *session) deleteTables(ctx context.Context, pack *fsm.Pack) error {
	if s.inherited(pack) {
		return nil
	}
	keys := tableKeys(pack)
	return s.deleteAll(ctx, keys[:])
}

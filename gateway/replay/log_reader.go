package replay

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/alignment"
	"github.com/runlog/runlog/gateway/flow"
)

// storedLog reads a run in parts, for an alignment, which compares a replay with the stored events. If this node is behind,
// the log seems to end earlier. That is safe, because an append expects the tail at the position where the reading ended.
type storedLog struct {
	runs Reader
	run  event.RunID
	page []event.Record
}

// Record returns the record at an offset; see [alignment.Stored].
func (l *storedLog) Record(ctx context.Context, at event.Offset) (event.Record, bool, error) {
	if len(l.page) > 0 && at >= l.page[0].Offset && at <= l.page[len(l.page)-1].Offset {
		return l.page[at-l.page[0].Offset], true, nil
	}
	page, err := l.runs.WholeRecords(ctx, l.run, at, flow.ChunkRecords, flow.ChunkBytes)
	l.page = page.Records
	switch {
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrOffsetOutOfRange):
		return event.Record{}, false, nil
	case err != nil || len(page.Records) == 0:
		return event.Record{}, false, err
	}
	return page.Records[0], true, nil
}

// ending returns the error that ends the replay. Usually this is err. But if the host comes too late, the cluster has ended the
// run with closing events of its own, which the replay does not have. If they are the only difference, the host gets "run ended"
// instead of "diverged". The error never shows the content of step records.
func (r *replay) ending(ctx context.Context, err error) error {
	diverged, ok := errors.AsType[*event.Diverged](err)
	if !ok {
		return err
	}
	diverged.Stored, diverged.Replayed = event.HideStepRecord(diverged.Stored), event.HideStepRecord(diverged.Replayed)
	run, runErr := r.api.Runs.RunHead(ctx, r.run)
	if runErr != nil {
		return err
	}
	return alignment.Ending(ctx, &storedLog{runs: r.api.Runs, run: r.run}, run, err)
}

package tracing

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/sdk/trace"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/projection/runtrace"
)

// The leader exports each run that ends as a tree of spans. It finds these runs in the stream of changes. Its checkpoint is the
// offset in that stream up to which the export is done. The leader shares the checkpoint with the other nodes, so that the next leader
// continues there.

// State is the part of a node's own state from which runs are exported. fsm.Machine implements it.
type State interface {
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Changes(ctx context.Context, from event.Offset, most int) (reads.ChangePage, error)
	WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error)
	// InterruptedRun returns the run that has raised the interrupt, or nil.
	InterruptedRun(ctx context.Context, thread event.ThreadID, interruptID string) (*event.Run, error)
	Clock() command.Clock
}

// Runs says how a node exports the runs that end. All fields except Texts are required.
type Runs struct {
	State State
	// Leads reports whether this node is the leader, and has applied the entries before its term.
	Leads func() bool
	// Texts adds messages, arguments, results and the texts of errors.
	Texts      bool
	Registerer prometheus.Registerer
}

const (
	// exportEvery is the pause between two rounds of the export.
	exportEvery = 250 * time.Millisecond
	// pageChanges is how many changes one read returns at most.
	pageChanges = 2000
)

// exporter follows the stream of changes on the leader, and sends the spans of each run that has ended. No write waits for it.
type exporter struct {
	Runs
	reader     runReader
	checkpoint *exportCheckpoint
	collector  *collector
	resource   *resource.Resource
	share      func(next event.Offset) // tells the other nodes the checkpoint
	logger     *slog.Logger

	exportMetrics
}

func (t *Tracer) newExporter(runs Runs) (*exporter, error) {
	var service []runtrace.Attribute
	for _, a := range t.resource.Attributes() {
		service = append(service, runtrace.Attribute{Key: string(a.Key), Value: a.Value.String()})
	}
	e := &exporter{
		Runs: runs,
		reader: runReader{
			state: runs.State, texts: runs.Texts, sampler: t.sampler,
			longest: trace.NewSpanLimits().AttributeValueLengthLimit, callers: map[event.RunID]*caller{},
		},
		checkpoint:    &t.checkpoint,
		collector:     t.collector,
		resource:      &resource.Resource{Attributes: encodeAttributes(service)},
		share:         t.shareExported,
		logger:        t.logger,
		exportMetrics: newExportMetrics(),
	}
	return e, e.register(runs.Registerer)
}

// run exports until ctx is done. It stays one round behind: a round exports only the changes that the previous round has seen.
// The reason is a run that one append both creates and ends. A second command stores its parent span, and the delay gives that
// command time to arrive.
func (e *exporter) run(ctx context.Context) {
	var previousTail event.Offset
	var sharedAt time.Time
	for sleep.For(ctx, exportEvery) == nil {
		leads := e.Leads()
		// A read of no changes returns only the tail of the stream.
		page, err := e.State.Changes(ctx, 0, 0)
		if err == nil {
			e.checkpoint.initialize(page.Tail, leads) // without a usable checkpoint, the export begins at the tail
			if leads {
				err = e.exportUntil(ctx, min(previousTail, page.Tail))
			}
			previousTail = page.Tail
		}
		if leads && time.Since(sharedAt) >= saveEvery { // a node that has just started must learn the checkpoint, too
			e.share(e.checkpoint.get())
			sharedAt = time.Now()
		}
		if err == nil {
			// The metric for how many seconds the export is behind.
			e.behind.Set(0)
		}
		if err = errors.Join(err, e.checkpoint.save()); err != nil && ctx.Err() == nil {
			e.logger.Warn("cannot export runs", "error", err)
			_ = sleep.For(ctx, longestPause) // the loop notices the end
		}
	}
}

// exportUntil exports the runs that have ended before an offset of the stream of changes.
func (e *exporter) exportUntil(ctx context.Context, until event.Offset) error {
	for from := e.checkpoint.get(); from < until && e.Leads(); from = e.checkpoint.get() {
		page, err := e.State.Changes(ctx, from, int(min(until-from, pageChanges)))
		switch {
		case err != nil:
			return err
		case from < page.First:
			// The stream no longer has the changes at the checkpoint. page.First is the oldest one that it keeps.
			e.logger.Warn("runs that ended more than a day ago or before a restore are no longer exported")
			e.advance(page.First)
		case len(page.Changes) == 0:
			return nil
		default:
			// exportBatch also advances the checkpoint.
			if err := e.exportBatch(ctx, from, page.Changes); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *exporter) advance(to event.Offset) {
	e.checkpoint.set(to)
	e.share(to)
}

package tracing

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/sdk/trace"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/projection/runtrace"
)

// The leader exports each run that ends as a tree of spans. It finds these runs in the stream of changes. Its checkpoint is the
// offset in that stream up to which the export is done. The leader shares the checkpoint with the other nodes, so that the next leader
// continues there.

// State is the part of a node's own state from which runs are exported. fsm.Machine implements it.
type State interface {
	heads // reads runs without their events
	Changes(ctx context.Context, from event.Offset, most int) (event.ChangePage, error)
	WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.StepRecordPage, error)
	// Asker returns the run that has raised the interrupt, or nil.
	Asker(ctx context.Context, thread event.ThreadID, interruptID string) (*event.Run, error)
	Clock() event.Clock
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
	// keepFor is how long a run waits for the collector. It waits in the stream of changes, so that costs no memory.
	keepFor = 10 * time.Minute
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

	exported prometheus.Counter
	dropped  *prometheus.CounterVec
	behind   prometheus.Gauge // the age of the change at which the export is, in seconds; 0 after a round without an error
}

// The reasons for which a run is dropped.
const (
	droppedLate       = "late"
	droppedRefused    = "refused"
	droppedUnreadable = "unreadable"
)

func (t *Tracer) newExporter(runs Runs) (*exporter, error) {
	var service []runtrace.Attribute
	for _, a := range t.resource.Attributes() {
		service = append(service, runtrace.Attribute{Key: string(a.Key), Value: a.Value.String()})
	}
	// The last two values of runReader are the maximum length of an attribute, and an empty cache of calling runs.
	e := &exporter{
		Runs: runs, reader: runReader{runs.State, runs.Texts, t.sampler, trace.NewSpanLimits().AttributeValueLengthLimit, map[event.RunID]*caller{}}, checkpoint: &t.checkpoint, collector: t.collector,
		resource: &resource.Resource{Attributes: encodeAttributes(service)}, share: t.shareExported, logger: t.logger,
		exported: prometheus.NewCounter(prometheus.CounterOpts{Name: "runlog_traces_exported_runs_total", Help: "Runs whose spans the collector has accepted."}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "runlog_traces_dropped_runs_total", Help: "Runs that were not exported: late after ten minutes, refused if the collector has rejected spans of their request, or unreadable because they were deleted.",
		}, []string{"reason"}),
		behind: prometheus.NewGauge(prometheus.GaugeOpts{Name: "runlog_traces_behind_seconds", Help: "How long ago the runs have ended that the leader tries to export."}),
	}
	// Create each series now, so that it shows 0 before the first run is dropped.
	for _, reason := range []string{droppedLate, droppedRefused, droppedUnreadable} {
		e.dropped.WithLabelValues(reason)
	}
	return e, errors.Join(runs.Registerer.Register(e.exported), runs.Registerer.Register(e.dropped), runs.Registerer.Register(e.behind))
}

// run exports until ctx is done. It stays one round behind: a round exports only the changes that the previous round has seen.
// The reason is a run that one append both creates and ends. A second command stores its parent span, and the delay gives that
// command time to arrive.
func (e *exporter) run(ctx context.Context) {
	var tail event.Offset // of the last round
	var shared time.Time
	for sleep.For(ctx, exportEvery) == nil {
		leads := e.Leads()
		// A read of no changes returns only the tail of the stream.
		page, err := e.State.Changes(ctx, 0, 0)
		if err == nil {
			// Each node that lacks a usable checkpoint sets it to the tail. Only the leader then exports.
			if e.checkpoint.initialize(page.Tail, leads); leads {
				err = e.exportUntil(ctx, min(tail, page.Tail))
			}
			tail = page.Tail
		}
		if leads && time.Since(shared) >= saveEvery { // a node that has just started must learn the checkpoint, too
			e.share(e.checkpoint.get())
			shared = time.Now()
		}
		if err == nil {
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
			if err := e.exportSome(ctx, from, page.Changes); err != nil {
				return err
			}
		}
	}
	return nil
}

// exportSome exports the runs of the first changes, until a request is full. from is the offset of changes[0]. After an error, the
// checkpoint is before the runs that were not sent.
func (e *exporter) exportSome(ctx context.Context, from event.Offset, changes []event.Change) error {
	var runs [][]*otlp.Span
	var unreadable, size int
	now := e.State.Clock().Now
	e.behind.Set(float64(now-changes[0].Time) / 1000)
	// from advances with i. After the loop, it is the offset of the first change that was not handled.
	for i := 0; i < len(changes) && size < requestBytes; i, from = i+1, from+1 {
		switch c := &changes[i]; {
		case c.Change != event.ChangeEnded && c.Change != event.ChangeWaiting:
			// The change is not the end of a run. ChangeWaiting is an end with an interrupt.
		case now-c.Time > event.Time(keepFor.Milliseconds()):
			// The run has waited too long for the collector. The checkpoint can pass it at once: all earlier changes are even
			// older, so no spans before it wait to be sent.
			e.dropped.WithLabelValues(droppedLate).Inc()
			e.checkpoint.set(from + 1)
		default:
			// Without an error, spans is nil if the run's trace is not sampled.
			spans, err := e.reader.spans(ctx, c.RunID)
			if err != nil {
				unreadable++
			} else if spans != nil {
				runs, size = append(runs, spans), size+proto.Size(&otlp.ScopeSpans{Spans: spans})
			}
		}
	}
	if err := errors.Join(ctx.Err(), e.send(ctx, runs)); err != nil {
		return err
	}
	e.dropped.WithLabelValues(droppedUnreadable).Add(float64(unreadable))
	e.advance(from)
	return nil
}

func (e *exporter) advance(to event.Offset) {
	e.checkpoint.set(to)
	e.share(to)
}

// send sends the spans of runs, and counts the runs. OTLP does not say which spans of a request were rejected, so all runs of
// that request count as rejected.
func (e *exporter) send(ctx context.Context, runs [][]*otlp.Span) error {
	var rejection error
	lost := map[*otlp.Span]bool{}
	err := e.collector.upload(ctx, e.resource, slices.Concat(runs...), func(spans []*otlp.Span, why error) {
		rejection = why
		for _, s := range spans {
			lost[s] = true
		}
	})
	if err != nil {
		return err
	}
	rejected := 0
	for _, spans := range runs {
		if slices.ContainsFunc(spans, func(s *otlp.Span) bool { return lost[s] }) {
			rejected++
		}
	}
	if rejected > 0 {
		e.logger.Warn("runs were not exported", "runs", rejected, "error", rejection)
	}
	e.exported.Add(float64(len(runs) - rejected))
	e.dropped.WithLabelValues(droppedRefused).Add(float64(rejected))
	return nil
}

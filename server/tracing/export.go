package tracing

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/projection/runtrace"
)

// State is the part of a node's own state from which runs are exported. fsm.Machine implements it.
type State interface {
	heads
	Changes(ctx context.Context, from event.Offset, most int) (event.ChangePage, error)
	WholeRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.StepRecordPage, error)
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
	exportEvery = 250 * time.Millisecond
	// keepFor is how long a run waits for the collector. It waits in the stream of changes, so that costs no memory.
	keepFor = 10 * time.Minute
	// tryFor limits the attempts to send one request, until the exporter looks again whether this node leads.
	tryFor       = 15 * time.Second
	pageChanges  = 2000
	requestBytes = 1 << 20 // collectors often accept 4 MiB
)

// exporter follows the stream of changes on the leader, and sends the spans of each run that has ended. No write waits for it.
type exporter struct {
	Runs
	reader   runReader
	place    *place
	to       *collector
	resource *resource.Resource
	share    func(next event.Offset)
	logger   *slog.Logger

	exported prometheus.Counter
	dropped  *prometheus.CounterVec
	behind   prometheus.Gauge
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
		service = append(service, runtrace.Attribute{Key: string(a.Key), Value: a.Value.Emit()})
	}
	e := &exporter{
		Runs: runs, reader: runReader{runs.State, runs.Texts, map[event.RunID]*caller{}}, place: &t.place, to: t.collector,
		resource: &resource.Resource{Attributes: encodeAttributes(service)}, share: t.shareExported, logger: t.logger,
		exported: prometheus.NewCounter(prometheus.CounterOpts{Name: "runlog_traces_exported_runs_total", Help: "Runs whose spans the collector has accepted."}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "runlog_traces_dropped_runs_total", Help: "Runs that were not exported: late after ten minutes, refused by the collector, or unreadable because they were deleted.",
		}, []string{"reason"}),
		behind: prometheus.NewGauge(prometheus.GaugeOpts{Name: "runlog_traces_behind_seconds", Help: "How long ago the runs have ended that the leader tries to export."}),
	}
	for _, reason := range []string{droppedLate, droppedRefused, droppedUnreadable} {
		e.dropped.WithLabelValues(reason)
	}
	return e, errors.Join(runs.Registerer.Register(e.exported), runs.Registerer.Register(e.dropped), runs.Registerer.Register(e.behind))
}

// run exports until ctx is done. It stays one round behind, so a run that one append has created and ended has its trace by then.
func (e *exporter) run(ctx context.Context) {
	var tail event.Offset // of the last round
	var shared time.Time
	for sleep.For(ctx, exportEvery) == nil {
		leads := e.Leads()
		page, err := e.State.Changes(ctx, 0, 0)
		if err == nil {
			if e.place.settle(page.Tail, leads); leads {
				err = e.exportUntil(ctx, min(tail, page.Tail))
			}
			tail = page.Tail
		}
		if leads && time.Since(shared) >= saveEvery { // a node that has just started must learn the place, too
			e.share(e.place.get())
			shared = time.Now()
		}
		if err == nil {
			e.behind.Set(0)
		}
		if err = errors.Join(err, e.place.save()); err != nil && ctx.Err() == nil {
			e.logger.Warn("cannot export runs", "error", err)
			_ = sleep.For(ctx, longestPause) // the loop notices the end
		}
	}
}

// exportUntil exports the runs that have ended before an offset of the stream of changes.
func (e *exporter) exportUntil(ctx context.Context, until event.Offset) error {
	for from := e.place.get(); from < until && e.Leads(); from = e.place.get() {
		page, err := e.State.Changes(ctx, from, int(min(until-from, pageChanges)))
		switch {
		case err != nil:
			return err
		case from < page.First:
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

// exportSome exports the first of the changes, until a request is full. After an error, the place is before the runs that
// were not sent.
func (e *exporter) exportSome(ctx context.Context, from event.Offset, changes []event.Change) error {
	var spans []*otlp.Span
	var runs, unreadable, size int
	now := e.State.Clock().Now
	e.behind.Set(float64(now-changes[0].Time) / 1000)
	for i := 0; i < len(changes) && size < requestBytes; i, from = i+1, from+1 {
		switch c := &changes[i]; {
		case c.Change != event.ChangeEnded && c.Change != event.ChangeWaiting:
		case now-c.Time > event.Time(keepFor.Milliseconds()): // the changes before it are older, so they have no spans
			e.dropped.WithLabelValues(droppedLate).Inc()
			e.place.set(from + 1)
		default:
			some, err := e.reader.spans(ctx, c.RunID)
			if err != nil {
				unreadable++
			} else if some != nil {
				spans, runs, size = append(spans, some...), runs+1, size+sizeOf(some...)
			}
		}
	}
	err := errors.Join(ctx.Err(), e.send(ctx, spans))
	switch {
	case err == nil:
		e.exported.Add(float64(runs))
	case errors.Is(err, errRefused) && ctx.Err() == nil:
		e.dropped.WithLabelValues(droppedRefused).Add(float64(runs))
		e.logger.Warn("runs were not exported", "runs", runs, "error", err)
	default:
		return err
	}
	e.dropped.WithLabelValues(droppedUnreadable).Add(float64(unreadable))
	e.advance(from)
	return nil
}

func (e *exporter) advance(to event.Offset) {
	e.place.set(to)
	e.share(to)
}

// send sends spans, in several requests if one run has many.
func (e *exporter) send(ctx context.Context, spans []*otlp.Span) error {
	for len(spans) > 0 {
		n := 0
		for size := 0; n < len(spans) && size < 2*requestBytes; n++ {
			size += sizeOf(spans[n])
		}
		scope := &otlp.ScopeSpans{Scope: &common.InstrumentationScope{Name: scopeName}, Spans: spans[:n]}
		limited, cancel := context.WithTimeout(ctx, tryFor)
		err := e.to.UploadTraces(limited, []*otlp.ResourceSpans{{Resource: e.resource, ScopeSpans: []*otlp.ScopeSpans{scope}}})
		if cancel(); err != nil {
			return err
		}
		spans = spans[n:]
	}
	return nil
}

// sizeOf estimates the bytes of spans in a request.
func sizeOf(spans ...*otlp.Span) (size int) {
	for _, s := range spans {
		size += 100 + len(s.Name) + len(s.Status.GetMessage()) + 100*len(s.Events)
		for _, a := range s.Attributes {
			size += 16 + len(a.Key) + len(a.Value.GetStringValue())
		}
	}
	return size
}

package tracing

import (
	"cmp"
	"context"
	"strconv"

	api "go.opentelemetry.io/otel/trace"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/traceparent"
)

// A run stores its parent span as a field of its metadata, in the form of a traceparent header. Nodes of all versions store
// that field, a retry inherits it, and hosts get it with the run. This file chooses the parent of each new run and stores it. It
// also computes the parent of a run that has none stored.

// heads reads runs without their events.
type heads interface {
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
}

// parentOf returns the span below which a run belongs. Usually the run stores it. But the runs of schedules, and other runs that
// Apply creates, store none. Such a run belongs below its caller, or else begins a trace. A retry shares the trace of the first
// attempt (FirstRunID).
func (s sampler) parentOf(ctx context.Context, runs heads, run *event.Run) traceparent.Parent {
	if p, ok := traceparent.In(run.Metadata); ok {
		return p
	}
	if p, ok := s.belowCaller(ctx, runs, run.CallerRunID); ok {
		return p
	}
	// The sampler decides whether the new trace is exported.
	return s.root(ctx, cmp.Or(run.FirstRunID, run.RunID))
}

// belowCaller returns the span of a run that has called another one.
func (s sampler) belowCaller(ctx context.Context, runs heads, id event.RunID) (traceparent.Parent, bool) {
	if id == "" {
		return traceparent.Parent{}, false
	}
	caller, err := runs.RunHead(ctx, id)
	if err != nil {
		return traceparent.Parent{}, false
	}
	return s.parentOf(ctx, runs, &caller).Below(traceparent.OfRun(string(id))), true
}

// withParent returns metadata that has p. The other fields keep their bytes. Metadata without room for it stays as it is.
func withParent(metadata []byte, p traceparent.Parent) []byte {
	// Copy each field as "name":value, except an earlier parent. Then add the new parent as the last field.
	with := []byte{'{'}
	fields := scan.Fields(metadata)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		if string(scan.Text(name)) != traceparent.Key {
			with = append(append(append(append(append(with, '"'), name...), `":`...), value...), ',')
		}
	}
	with = append(strconv.AppendQuote(append(with, `"`+traceparent.Key+`":`...), p.String()), '}')
	if len(with) > event.MaxMetadataBytes {
		return metadata
	}
	return with
}

// senderKey is the key of the request's traceparent in a context.
type senderKey struct{}

// withSender saves the traceparent of a request in ctx. This node then starts its own span, which replaces the sender's span
// as the current one of ctx.
func withSender(ctx context.Context) context.Context {
	s := api.SpanContextFromContext(ctx)
	return context.WithValue(ctx, senderKey{}, traceparent.Parent{Trace: s.TraceID(), Span: traceparent.SpanID(s.SpanID()), Sampled: s.IsSampled()})
}

// parentSettingLog gives each new run its parent span.
type parentSettingLog struct {
	gateway.Log
	runs    gateway.Reader
	sampler sampler
}

// Propose implements gateway.Log.
func (l parentSettingLog) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	if c, ok := cmd.(command.CreateRun); ok && !c.Retry {
		c.Metadata = withParent(c.Metadata, l.parentFor(ctx, &c))
		cmd = c
	}
	result, err := l.Log.Propose(ctx, cmd)
	wroteFirstEvent := err == nil && result.Refusal == nil && result.Appended.FirstOffset == 0 && !result.Appended.Duplicate
	// An append without an epoch that writes the first event has created its run.
	if a, ok := cmd.(*command.Append); ok && a.Epoch == nil && wroteFirstEvent {
		l.setParentLater(ctx, a.Run, result.Index)
	}
	return result, err
}

// parentFor chooses the parent of a new run. A child stays in the trace of its caller, also after an interrupt. Other runs
// belong to their request. If that has no trace, a resuming run continues the trace of the interrupted run.
func (l parentSettingLog) parentFor(ctx context.Context, c *command.CreateRun) traceparent.Parent {
	if p, ok := l.sampler.belowCaller(ctx, l.runs, c.Caller); ok {
		return p
	}
	sender, traced := ctx.Value(senderKey{}).(traceparent.Parent)
	// The interrupted run gives the parent if it is a child (it has a caller), or if the request has no trace.
	if interruptedRun := l.interruptedRun(ctx, c); interruptedRun != nil && (interruptedRun.CallerRunID != "" || !traced) {
		return l.sampler.parentOf(ctx, l.runs, interruptedRun)
	}
	if traced {
		return sender
	}
	// The client can also put a traceparent into the metadata itself.
	if given, ok := traceparent.In(c.Metadata); ok {
		return given
	}
	return l.sampler.root(ctx, c.Run)
}

// interruptedRun returns the run that a new run resumes. After an error it is nil, because a trace must not fail a request.
func (l parentSettingLog) interruptedRun(ctx context.Context, c *command.CreateRun) *event.Run {
	// Dialogue.Decisions name the interrupts that the run's RUN_STARTED resumes, and InterruptedRun returns the run that has raised one.
	if c.Started == nil || c.Started.Header.Dialogue == nil || len(c.Started.Header.Dialogue.Decisions) == 0 {
		return nil
	}
	interruptID := c.Started.Header.Dialogue.Decisions[0].InterruptID
	interruptedRun, _ := l.runs.InterruptedRun(ctx, c.Thread, interruptID)
	if interruptedRun == nil && l.ReadIndex(ctx) == nil { // this node may not have applied the interrupt yet
		interruptedRun, _ = l.runs.InterruptedRun(ctx, c.Thread, interruptID)
	}
	return interruptedRun
}

// setParentLater gives the trace of the request to a run that an append has created. That command has no metadata.
func (l parentSettingLog) setParentLater(ctx context.Context, id event.RunID, index uint64) {
	sender, traced := ctx.Value(senderKey{}).(traceparent.Parent)
	if !traced || l.WaitApplied(ctx, index) != nil {
		return
	}
	run, err := l.runs.RunHead(ctx, id)
	if _, known := traceparent.In(run.Metadata); err == nil && !known && run.CallerRunID == "" {
		_, _ = l.Log.Propose(ctx, command.PatchRun{Run: id, Patch: withParent(nil, sender)}) // after an error, the run has its own trace
	}
}

// parentAddingReader adds the parent span to the metadata that claims get, for the runs of schedules and for deferred
// children, which start when their caller has ended. Apply can create such runs itself, without a parent.
type parentAddingReader struct {
	gateway.Reader
	sampler sampler
}

// RunHead implements gateway.Reader.
func (r parentAddingReader) RunHead(ctx context.Context, id event.RunID) (event.Run, error) {
	run, err := r.Reader.RunHead(ctx, id)
	if err == nil && !run.Ended && (run.ScheduledAt != 0 || run.DeferOn != 0) {
		run.Metadata = withParent(run.Metadata, r.sampler.parentOf(ctx, r.Reader, &run))
	}
	return run, err
}

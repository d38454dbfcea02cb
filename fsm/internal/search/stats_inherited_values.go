package search

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
)

// Run A has the metadata {"customer":"acme"}, and ends with an interrupt. Run B resumes it, and calls the child C. B and C have no
// metadata, but they do the work that A has begun. So statistics count them for "acme", too.

// optionalText is a value of a run, such as its agent. An empty text in the metadata is a value.
type optionalText struct {
	text  string
	isSet bool
}

func agentOf(r *stored.Run) optionalText { return optionalText{string(r.Agent()), r.Agent() != ""} }

// labelReader returns a function that reads one field of a run's metadata, as filters do.
func labelReader(name string) func(*stored.Run) optionalText {
	return func(r *stored.Run) optionalText {
		value, isSet := event.LabelsIn(r.Metadata)[name]
		return optionalText{value, isSet}
	}
}

// inheritedValues finds one value for each run of a request. That is the run's own, or else that of the run which it resumes or
// retries, or else that of its caller. A run that is deleted or that the credential may not read passes on nothing.
type inheritedValues struct {
	scan    *scan
	allows  event.Allows
	ownOf   func(*stored.Run) optionalText
	origins map[origin]optionalText // a cache
}

// origin is a run that another one names. The thread tells it from a run that has got its id after it was forgotten.
type origin struct {
	run    event.RunID
	thread event.ThreadID
}

// maxCachedOrigins can be small, because the runs of one work start at about the same time.
const maxCachedOrigins = 4096

func newInheritedValues(sc *scan, allows event.Allows, ownOf func(*stored.Run) optionalText) *inheritedValues {
	return &inheritedValues{scan: sc, allows: allows, ownOf: ownOf, origins: make(map[origin]optionalText)}
}

func (v *inheritedValues) of(ctx context.Context, r *foundRun) (optionalText, error) {
	if exists, err := v.scan.readHeadPaced(ctx, r); !exists || err != nil {
		return optionalText{}, err
	}
	if len(v.origins) >= maxCachedOrigins {
		clear(v.origins)
	}
	return v.ofHead(r.head.Run)
}

func (v *inheritedValues) ofHead(r *stored.Run) (value optionalText, err error) {
	value = v.ownOf(r)
	if !value.isSet && r.Work() != r.ID {
		value, err = v.ofOrigin(origin{r.Work(), r.Thread})
	}
	if !value.isSet && err == nil && r.Caller() != "" {
		value, err = v.ofOrigin(origin{r.Caller(), event.CallerThread(r.Thread)})
	}
	return value, err
}

func (v *inheritedValues) ofOrigin(o origin) (optionalText, error) {
	if value, isKnown := v.origins[o]; isKnown || !v.allows(event.MayRead, o.run, o.thread) {
		return value, nil
	}
	v.origins[o] = optionalText{} // reused ids can form a cycle
	head, err := read.ListedByID(v.scan.finder.state, o.run)
	if head.Run == nil || head.Thread != o.thread {
		return optionalText{}, err
	}
	value, err := v.ofHead(head.Run)
	v.origins[o] = value
	return value, err
}

// inheritedFilter is a filter for metadata that also takes inherited values. No index has these, so it checks run by run. It is nil
// if the request has no such filter.
type inheritedFilter struct {
	labels []inheritedLabel
	// threads has all threads with a run that has one of the labels itself. Only their runs and the children of these can match. It
	// is nil if the threads are not known.
	threads map[string]bool
}

type inheritedLabel struct {
	want   string
	values *inheritedValues
}

// maxLabelledRuns limits the work for [inheritedFilter.threads].
const maxLabelledRuns = 10_000

func newInheritedFilter(labels event.Labels, sc *scan, allows event.Allows) *inheritedFilter {
	f := new(inheritedFilter)
	for name, want := range labels.All() {
		f.labels = append(f.labels, inheritedLabel{want, newInheritedValues(sc, allows, labelReader(name))})
	}
	return f
}

// findThreads sets f.threads, if one of the labels is rare. A scan of the index then need not read the heads of other runs.
func (f *inheritedFilter) findThreads(ctx context.Context, labels event.Labels, sc *scan) (err error) {
	for name, value := range labels.All() {
		if f.threads, err = threadsWith(ctx, event.NewLabels(map[string]string{name: value}), sc); f.threads != nil || err != nil {
			break
		}
	}
	return err
}

// threadsWith returns the threads of the runs with a label, or nil if these runs are too many.
func threadsWith(ctx context.Context, label event.Labels, sc *scan) (map[string]bool, error) {
	threads, runs := make(map[string]bool), 0
	for r, err := range read.ListRuns(ctx, sc.finder.state, event.RunQuery{Metadata: label}, stored.StreamID{}, nil) {
		if err == nil {
			err = sc.pace.step(ctx)
		}
		if runs++; err != nil || runs > maxLabelledRuns {
			return nil, err
		}
		threads[string(r.Thread)] = true
	}
	return threads, nil
}

func (f *inheritedFilter) selects(ctx context.Context, r *foundRun) (bool, error) {
	if f == nil {
		return true, nil
	}
	if f.threads != nil && r.head.Run == nil {
		if detail, err := r.cat.Detail(r.row); err == nil && !f.mayMatchIn(event.ThreadID(detail.Thread)) {
			return false, nil
		}
	}
	for _, label := range f.labels {
		if value, err := label.values.of(ctx, r); err != nil || value != (optionalText{label.want, true}) {
			return false, err
		}
	}
	return true, nil
}

func (f *inheritedFilter) mayMatchIn(thread event.ThreadID) bool {
	for !f.threads[string(thread)] {
		if !event.IsCallThread(thread) {
			return false
		}
		thread = event.CallerThread(thread)
	}
	return true
}

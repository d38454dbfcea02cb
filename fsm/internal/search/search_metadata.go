package search

import (
	"context"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
)

// A message belongs to a run and to a thread. So a search's filter on metadata looks at both: a field that the run lacks is taken
// from its thread, if the caller may read that thread.

// maxMergedThreads is the number of threads with a wanted value up to which a search reads their lists of runs. Beyond it, so many
// runs match that it is faster to check each run.
const maxMergedThreads = 200

// candidates returns the runs after a cursor that can pass the query's filter, the newest first. [search.hasMetadata] decides.
func (s *search) candidates(ctx context.Context, after stored.StreamID) (foundSequence, error) {
	threads, areKnown, err := s.labelledThreads()
	if err != nil || areKnown && len(threads) == 0 {
		return s.runs(ctx, s.may, &s.query.RunFilter, after), err
	}
	withoutMetadata := s.query.RunFilter
	withoutMetadata.Metadata = event.Labels{}
	if !areKnown {
		return s.runs(ctx, s.may, &withoutMetadata, after), nil
	}
	ownValues := readableRuns(ctx, s.finder.state, s.may, &s.query.RunFilter, after)
	ofThreads := readableRuns(ctx, s.finder.state, &reads.Readable{Threads: threads}, &withoutMetadata, after)
	return func(yield func(*foundRun, error) bool) {
		for r, err := range mergeRuns(ownValues, ofThreads) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(s.found(r), nil) {
				return
			}
		}
	}, nil
}

// labelledThreads returns the readable threads that can have one of the wanted values. areKnown is false if they are too many.
func (s *search) labelledThreads() (threads []event.ThreadID, areKnown bool, err error) {
	all := make(map[event.ThreadID]bool)
	for name, value := range s.query.Metadata.All() {
		among, err := read.LabelledThreads(s.finder.state, event.NewLabels(map[string]string{name: value}))
		if among == nil {
			return nil, false, err
		}
		maps.Copy(all, among)
	}
	for thread := range all {
		if !readableThread(thread, s.may) {
			continue
		}
		// The candidates include each thread whose metadata has changed a moment ago.
		labels, err := s.labelsOfThread(thread)
		if err != nil {
			return nil, false, err
		}
		if hasAny(labels, s.query.Metadata) {
			threads = append(threads, thread)
		}
		if len(threads) > maxMergedThreads {
			return nil, false, nil
		}
	}
	slices.Sort(threads)
	return threads, true, nil
}

// hasMetadata reports whether a run, together with its thread, passes the filter on metadata.
func (s *search) hasMetadata(ctx context.Context, r *foundRun) (bool, error) {
	if s.query.Metadata.IsZero() {
		return true, nil
	}
	if exists, err := s.readHeadPaced(ctx, r); !exists {
		return false, err
	}
	own := event.LabelsIn(r.head.Metadata)
	for name, wanted := range s.query.Metadata.All() {
		value, isSet := own[name]
		if !isSet && readableThread(r.head.Thread, s.may) {
			ofThread, err := s.labelsOfThread(r.head.Thread)
			if err != nil {
				return false, err
			}
			value, isSet = ofThread[name]
		}
		if !isSet || value != wanted {
			return false, nil
		}
	}
	return true, nil
}

func (s *search) labelsOfThread(id event.ThreadID) (map[string]string, error) {
	var head stored.ThreadHead
	err := s.finder.state.Lookup(func() (err error) { head, err = s.finder.state.FindThread(id); return err })
	return event.LabelsIn([]byte(head.Metadata)), err
}

func hasAny(labels map[string]string, wanted event.Labels) bool {
	for name, value := range wanted.All() {
		if has, isSet := labels[name]; isSet && has == value {
			return true
		}
	}
	return false
}

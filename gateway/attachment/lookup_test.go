package attachment

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
)

// shelf has runs with one file in each event. A page has one event.
type shelf struct {
	runs  map[event.RunID]shelved
	reads int
}

type shelved struct {
	thread event.ThreadID
	files  []int
}

func numberedFile(n int) []byte { return fmt.Appendf(nil, "%0*d", MinBytes, n) }

func (s *shelf) ThreadRuns(_ context.Context, thread event.ThreadID) ([]event.RunID, error) {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.runs)), func(id event.RunID) bool { return s.runs[id].thread != thread }), nil
}

func (s *shelf) RunHead(_ context.Context, id event.RunID) (run event.Run, err error) {
	if run.ThreadID = s.runs[id].thread; run.ThreadID == "" {
		err = event.ErrRunDeleted
	}
	return run, err
}

func (s *shelf) Records(_ context.Context, id event.RunID, from event.Offset, _, _ int) (event.Page, error) {
	s.reads++
	page := event.Page{Tail: event.Offset(len(s.runs[id].files))}
	if from > page.Tail {
		return event.Page{}, &event.OffsetOutOfRange{Offset: from, Tail: page.Tail}
	}
	if from < page.Tail {
		page.Records = []event.Record{{Offset: from, Raw: fmt.Appendf(nil, `{"data":"%s"}`, numberedFile(s.runs[id].files[from]))}}
	}
	return page, nil
}

func checkFinds(t *testing.T, f *Finder, file int, want bool) {
	t.Helper()
	got := false
	err := f.Find(t.Context(), "t", []string{Digest(numberedFile(file))}, func(_ string, found []byte) { got = slices.Equal(found, numberedFile(file)) })
	if err != nil || got != want {
		t.Fatalf("file %d: found %t, %v", file, got, err)
	}
}

func TestAReaderOfManyAttachmentsCostsOneReadForEach(t *testing.T) {
	const files = 100
	s := &shelf{runs: map[event.RunID]shelved{}}
	f := NewFinder(s, s)
	for n := range files {
		s.runs["r"] = shelved{"t", append(s.runs["r"].files, n)}
		checkFinds(t, f, n, true)   // a live reader
		checkFinds(t, f, n/2, true) // one that is behind
	}
	if s.reads != 2*files {
		t.Errorf("%d reads", s.reads)
	}
}

func TestFinderCacheChangesNoResult(t *testing.T) {
	for name, c := range map[string]struct {
		runs map[event.RunID]shelved
		want bool
	}{
		"the run is deleted":          {nil, false},
		"another run has the file":    {map[event.RunID]shelved{"other": {"t", []int{3}}}, true},
		"another thread has the id":   {map[event.RunID]shelved{"r": {"foreign", []int{1, 2, 3}}}, false},
		"a shorter run has the id":    {map[event.RunID]shelved{"r": {"t", []int{3}}}, true},
		"another file has that place": {map[event.RunID]shelved{"r": {"t", []int{3, 2, 1, 0}}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &shelf{runs: map[event.RunID]shelved{"r": {"t", []int{1, 2, 3}}}}
			f := NewFinder(s, s)
			checkFinds(t, f, 3, true)
			s.runs = c.runs
			checkFinds(t, f, 3, c.want)
		})
	}
}

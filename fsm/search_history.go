package fsm

import (
	"context"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/words"
)

// In how many earlier runs of a thread a search looks for the original of a message. A client that repeats history does
// so in each run, so the original or another copy is nearly always in the run before. A question is usually new, and
// then all of these runs are read in vain. So is a system prompt with the time of day. Therefore the search also ends after
// some runs that have matches in their own history.
const (
	runsBeforeHistory = 1000
	runsBeforeTurn    = 20
	runsWithHistory   = 20
)

// maxKeptMatches limits the matches of earlier runs that one request remembers.
const maxKeptMatches = 50_000

// repeated reports for each match of a run whether it only repeats a message of an earlier run of the thread. Earlier
// runs count only if the caller may read them and this node has their events. So the caller gets one hit for each
// message that it can see, and learns nothing about other runs.
func (s *search) repeated(ctx context.Context, r listedRun, found []messageMatch) ([]bool, error) {
	repeated := make([]bool, len(found))
	var undecided []int
	for i, m := range found {
		if m.source != projection.SourceStream {
			undecided = append(undecided, i)
		}
	}
	if len(undecided) == 0 || r.Ordinal == 0 {
		return repeated, nil
	}
	compared, withHistory := 0, 0
	for earlier, err := range readableRuns(ctx, s.finder.state, s.may, &event.RunFilter{ThreadID: r.Thread}, r.SID) {
		if err != nil {
			return nil, err
		}
		known, err := s.earlierMatches(ctx, earlier)
		if err != nil {
			return nil, err
		}
		compared++
		undecided = slices.DeleteFunc(undecided, func(i int) bool {
			repeated[i] = known.has(&found[i])
			return repeated[i] || found[i].source == projection.SourceTurn && compared == runsBeforeTurn
		})
		if slices.ContainsFunc(known.messages, func(m messageMatch) bool { return m.source == projection.SourceHistory }) {
			withHistory++
		}
		if compared == runsBeforeHistory || withHistory == runsWithHistory || len(undecided) == 0 {
			break
		}
	}
	return repeated, nil
}

// earlierMatches is matchesOf for a run that later runs may repeat. The request remembers the result without its texts.
func (s *search) earlierMatches(ctx context.Context, r listedRun) (*runMatches, error) {
	if known := s.earlier[r.SID]; known != nil {
		return known, s.pace.step(ctx)
	}
	found, err := s.matchesOf(ctx, r)
	if err != nil {
		return nil, err
	}
	for i := range found.messages {
		found.messages[i].match = words.Match{}
	}
	if s.kept += len(found.messages); s.kept > maxKeptMatches {
		clear(s.earlier)
		s.kept = len(found.messages)
	}
	s.earlier[r.SID] = found
	return found, s.pace.step(ctx)
}

// has reports whether a later run's message repeats one of this run.
//
// In history, the id or the text is enough, because clients give messages new ids, and encode arguments again. The
// question of a run needs both, because users ask the same again, and clients use ids again.
func (f *runMatches) has(later *messageMatch) bool {
	history := later.source == projection.SourceHistory
	return history && f.withdrawn.Has(later.id) || slices.ContainsFunc(f.messages, func(m messageMatch) bool {
		id, text := m.id == later.id && m.role == later.role, m.text == later.text
		return id && text || history && (id && m.id != "" || text)
	})
}

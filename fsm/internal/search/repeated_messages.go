package search

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/words"
)

// Many clients send the whole history with each run. A search must still find each message only once. So it looks for the
// original of a matching message in the earlier runs of the thread, and these constants limit in how many.
//
// A match has one of three sources. SourceStream is a message that the run wrote itself, which is always new. SourceTurn is a
// message of the input from the last user message on, which is usually new. SourceHistory is an older message of the input,
// which is usually repeated.
//
// A client that repeats history does so in each run, so the original or another copy is nearly always in the run before. For a
// new message, all earlier runs are read in vain. That is the usual case for a user message, so it has a lower limit. It also
// happens to a system prompt with the time of day, which matches in each run but is never the same. Therefore the search also
// ends after some runs that have matches in their own history.
const (
	runsBeforeHistory = 1000 // earlier runs that are compared for a match from SourceHistory
	runsBeforeTurn    = 20   // the same for SourceTurn
	runsWithHistory   = 20   // earlier runs with matches in their own history, after which the comparison ends
)

// maxCachedBytes limits the matches of earlier runs that one request caches.
const maxCachedBytes = 10 << 20

// repeated reports for each match of a run whether it only repeats a message of an earlier run of the thread. Earlier
// runs count only if the caller may read them and the archive gives them if necessary. So the caller gets one hit for each
// message that it can see, and learns nothing about other runs.
func (s *search) repeated(ctx context.Context, r *stored.Run, found []messageMatch) ([]bool, error) {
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
	for earlier, err := range s.runs(ctx, s.may, &event.RunFilter{ThreadID: r.Thread}, r.SID) {
		if err != nil {
			return nil, err
		}
		earlier.isOptional = true
		known, err := s.earlierMatches(ctx, earlier)
		if err != nil {
			return nil, err
		}
		compared++
		// A match is decided when this run has its original. At the limit for turns, the matches from SourceTurn are decided as
		// new, also if this run has no matches.
		if known != noMatches || compared == runsBeforeTurn {
			originals := known.originals()
			undecided = slices.DeleteFunc(undecided, func(i int) bool {
				repeated[i] = originals.has(&found[i])
				return repeated[i] || found[i].source == projection.SourceTurn && compared == runsBeforeTurn
			})
		}
		if slices.ContainsFunc(known.messages, func(m messageMatch) bool { return m.source == projection.SourceHistory }) {
			withHistory++
		}
		if compared == runsBeforeHistory || withHistory == runsWithHistory || len(undecided) == 0 {
			break
		}
	}
	return repeated, nil
}

// earlierMatches is matchesOf for a run that later runs may repeat. The request caches the result without its texts.
func (s *search) earlierMatches(ctx context.Context, r *foundRun) (*runMatches, error) {
	if known := s.earlier[r.sid]; known != nil {
		return known, nil
	}
	// true: also read a run that has only withdrawn messages, because a later history can repeat those.
	if may, err := s.mayMatch(ctx, r, true); !may {
		return noMatches, err
	}
	found, err := s.matchesOf(ctx, r)
	if errors.Is(err, errSkipped) {
		return noMatches, nil
	} else if err != nil {
		return nil, err
	}
	size := 0
	for i := range found.messages {
		found.messages[i].match = words.Match{}
		size += found.messages[i].size()
	}
	if s.cachedBytes += size; s.cachedBytes > maxCachedBytes {
		clear(s.earlier)
		s.cachedBytes = size
	}
	s.earlier[r.sid] = found
	return found, nil
}

// originals has the matches of a run as sets, so that the comparison of two runs takes linear time. withdrawn has the ids of the
// messages that the run has removed from transcripts.
type originals struct {
	withdrawn projection.Withdrawn
	keys      map[originalKey]bool
}

// originalKey identifies a message in one of three ways: by id and role, by the hash of its text, or by all of them. The other
// fields are zero.
type originalKey struct {
	id, role string
	text     uint64
}

func (f *runMatches) originals() originals {
	o := originals{f.withdrawn, make(map[originalKey]bool, 3*len(f.messages))}
	for _, m := range f.messages {
		o.keys[originalKey{m.id, m.role, m.textHash}], o.keys[originalKey{text: m.textHash}] = true, true
		if m.id != "" {
			o.keys[originalKey{id: m.id, role: m.role}] = true
		}
	}
	return o
}

// has reports whether a later run's message repeats one of the originals.
//
// In history, the id or the text is enough, because clients give messages new ids, and encode arguments again. A client can also
// send back a message that the earlier run has withdrawn, which is a repetition, too. The new user message of a run needs the id
// and the text, because users send the same text again, and clients use ids again.
func (o originals) has(later *messageMatch) bool {
	if later.source != projection.SourceHistory {
		return o.keys[originalKey{later.id, later.role, later.textHash}]
	}
	return o.withdrawn.Has(later.id) || o.keys[originalKey{id: later.id, role: later.role}] || o.keys[originalKey{text: later.textHash}]
}

package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/words"
)

// A search goes through the runs, the newest first. For each run, the index says whether it can contain the words. Only such a
// candidate is read. Its messages that contain the words are its matches. A match becomes a hit, unless it only repeats a message
// of an earlier run (see repeated_messages.go).
//
// The index consists of catalogs, with one row for each run in them. This node has its own catalogs, and each pack of the archive
// has one. A run "withdraws" a message if it removes it from transcripts, for example because a step runs again.

// Search returns one page of the messages that contain the words of q, in the runs that the caller may read. The newest
// run comes first. The page ends early after [Settings.ScanTime] or after some requests to the archive, but only between two
// runs. It also ends when its hits are large. The result depends only on runs that the caller may read. If q.Cursor does not come from a search, the error is
// [reads.ErrBadCursor].
func (f *Finder) Search(ctx context.Context, q event.SearchQuery, may reads.Readable) (event.SearchPage, error) {
	q.Tool = event.ShortName(q.Tool)
	s := search{query: q, may: &may, page: event.SearchPage{Hits: []event.Hit{}}, earlier: make(map[stored.StreamID]*runMatches)}
	if s.query.Limit = min(q.Limit, event.MaxSearchLimit); q.Limit <= 0 {
		s.query.Limit = event.DefaultSearchLimit
	}
	from, err := parseSearchCursor(q.Cursor)
	if err != nil {
		return event.SearchPage{}, err
	}
	if s.words, err = words.Parse(q.Words); err != nil {
		return event.SearchPage{}, fmt.Errorf("fsm: the query %w", err)
	}
	// s.pace limits the processor time of the search: its method step rests from time to time, also within a long text.
	s.scan, s.lookup = f.newScan(f.throttle.begin()), index.NewQuery(s.words.Terms())
	defer s.pace.end()
	s.words.Pause = func() bool { return s.pace.step(ctx) == nil }
	err = s.run(ctx, from, time.Now().Add(f.settings.ScanTime))
	return s.page, f.state.StopIfDamaged(err)
}

// search is one request.
type search struct {
	*scan
	query       event.SearchQuery
	words       *words.Query
	lookup      *index.Query
	may         *reads.Readable
	earlier     map[stored.StreamID]*runMatches // runs that were read to recognise repeated messages
	cachedBytes int                             // the size of the matches in earlier
	page        event.SearchPage
	pageBytes   int // the size of the matches that have become its hits
}

// maxPageBytes is the size of hits after which a page ends. The id and the role of a message in a list can have any length.
const maxPageBytes = 2 << 20

func (s *search) isFull() bool {
	return len(s.page.Hits) == s.query.Limit || s.pageBytes > maxPageBytes
}

func (s *search) run(ctx context.Context, from *searchCursor, deadline time.Time) error {
	limit := pageLimit{scan: s.scan, deadline: deadline}
	// after is the stream id at which the scan begins. start finds it from the cursor.
	after, err := s.start(ctx, from)
	if err != nil {
		return err
	}
	candidates, err := s.candidates(ctx, after)
	if err != nil {
		return err
	}
	for r, err := range candidates {
		if err != nil {
			return err
		}
		at := searchCursor{started: r.loggedAt, run: r.idHash}
		// The last page has ended within this run. Its cursor says how many matches to pass over.
		if from != nil && from.run == at.run {
			at = *from
		}
		if s.isFull() || limit.reached() {
			s.page.Cursor = at.String()
			return nil
		}
		isSelected, err := s.hasMetadata(ctx, r)
		if isSelected {
			err = s.addHits(ctx, r, at)
		}
		switch {
		// Only the archive has the run, and did not give it.
		case errors.Is(err, errSkipped):
			s.page.ArchivedRuns++
		case err != nil:
			return err
		// A run that continues from the last page was counted there.
		case isSelected && at.passed == 0:
			s.page.ScannedRuns++
		}
		if s.page.Cursor != "" {
			return nil
		}
		limit.count(r)
	}
	return nil
}

// addHits adds the hits of a run to the page. It sets the cursor if some of them do not fit.
func (s *search) addHits(ctx context.Context, r *foundRun, at searchCursor) error {
	if may, err := s.mayMatch(ctx, r, false); !may {
		return err
	}
	if s.query.Tool != "" {
		if uses, err := s.usesTool(ctx, r); !uses {
			return err
		}
	}
	found, err := s.matchesOf(ctx, r)
	if err != nil || len(found.messages) <= at.passed {
		return err
	}
	rest := found.messages[at.passed:]
	repeated, err := s.repeated(ctx, r.head.Run, rest)
	if err != nil {
		return err
	}
	for i, m := range rest {
		if repeated[i] {
			continue
		}
		if s.isFull() {
			at.passed += i
			s.page.Cursor = at.String()
			break
		}
		s.page.Hits = append(s.page.Hits, event.Hit{
			RunID: r.head.ID, ThreadID: r.head.Thread, MessageID: m.id, Role: m.role, Offset: m.offset, Snippet: m.match.Snippet(),
		})
		s.pageBytes += m.size()
	}
	return nil
}

// mayMatch reports whether a run must be read: it is a candidate, or the index does not have its words. If withdrawals is true,
// a run that has withdrawn a message must be read, too. The search for repeated messages needs that.
func (s *search) mayMatch(ctx context.Context, r *foundRun, withdrawals bool) (may bool, err error) {
	cat, i := r.cat, r.row // the catalog, and the run's row in it
	// This node has no row for the run, or has dropped its words. If the run is archived, the catalog beside its pack has them.
	// Without any catalog, the run must be read.
	if cat == nil || cat.Row(i).Listing == index.InPack {
		if cat, i, err = s.packRow(ctx, r); cat == nil {
			return err == nil, err
		}
	}
	// Listed means that the catalog has the run's words.
	if row := cat.Row(i); row.Listing != index.Listed || withdrawals && row.Withdraws {
		return true, nil
	}
	// The lookup is done once for all runs of a catalog. If it fails, all of them are candidates.
	if cat.candidates == nil {
		cat.candidates, err = cat.Candidates(s.lookup, func() error { return s.pace.step(ctx) })
		if err != nil {
			cat.candidates = index.FullSet(cat.Len())
		}
		if err := ctx.Err(); err != nil {
			return false, err
		}
	}
	return cat.candidates.Has(i), nil
}

// runMatches are the messages of a run that contain the words.
type runMatches struct {
	messages  []messageMatch
	withdrawn projection.Withdrawn
}

type messageMatch struct {
	id, role string
	offset   event.Offset
	source   projection.Source
	textHash uint64 // the hash of role and texts
	match    words.Match
}

// size estimates the memory of a match without its texts.
func (m *messageMatch) size() int {
	const overhead = 128
	return overhead + len(m.id) + len(m.role)
}

// noMatches is shared by the many runs without a match.
var noMatches = new(runMatches)

// matchesOf reads a run, and returns its matches.
func (s *search) matchesOf(ctx context.Context, r *foundRun) (*runMatches, error) {
	// The cached matches lack their texts, so they cannot give snippets. Only a cached result without matches saves the read.
	if known := s.earlier[r.sid]; known != nil && len(known.messages) == 0 {
		return known, nil
	}
	found := noMatches
	err := s.read(ctx, r, func(read *state.RunRead) error {
		matches, err := s.match(ctx, read)
		found = cmp.Or(matches, found)
		return err
	})
	return found, err
}

func (s *search) match(ctx context.Context, read *state.RunRead) (*runMatches, error) {
	reading := projection.NewReading(uint64(read.Run.Ordinal) + 1) // the run's number in its thread, from 1
	if err := feed(ctx, read, 0, s.pace, reading.Apply); err != nil {
		return nil, err
	}
	var messages []messageMatch
	for m := range reading.Messages() {
		if match, ok := s.words.Find(m.Texts); ok {
			messages = append(messages, messageMatch{m.ID, m.Role, m.Offset, m.Source, m.Hash(), match})
		}
		if err := cmp.Or(ctx.Err(), s.pace.step(ctx)); err != nil {
			return nil, err
		}
	}
	if len(messages) == 0 && len(reading.Withdrawn()) == 0 {
		return noMatches, nil
	}
	return &runMatches{messages: messages, withdrawn: reading.Withdrawn()}, nil
}

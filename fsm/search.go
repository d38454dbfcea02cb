package fsm

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/words"
)

// Search returns one page of the messages that contain the words of q, in the runs that the caller may read. The newest
// run comes first. The page ends after Config.ScanTime, but never within a run because of the time. The answer depends
// only on runs that the caller may read. If q.Cursor does not come from a search, the error is [event.ErrBadCursor].
func (f *Finder) Search(ctx context.Context, q event.SearchQuery, may event.Readable) (event.SearchPage, error) {
	s := search{finder: f, query: q, may: &may, page: event.SearchPage{Hits: []event.Hit{}}, earlier: make(map[stored.StreamID]*runMatches)}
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
	deadline := time.Now().Add(f.scanTime)
	s.pace, err = f.pacer.begin(ctx)
	defer s.pace.end()
	s.words.Pause = func() bool { return s.pace.step(ctx) == nil }
	if err == nil {
		err = s.run(ctx, from, deadline)
	}
	return s.page, f.state.noteDamage(err)
}

// search is one request.
type search struct {
	finder  *Finder
	query   event.SearchQuery
	words   *words.Query
	may     *event.Readable
	pace    *pace
	earlier map[stored.StreamID]*runMatches // runs that were read to recognise repeated messages
	kept    int                             // the number of matches in earlier
	page    event.SearchPage
}

func (s *search) run(ctx context.Context, from *searchCursor, deadline time.Time) error {
	q, first := &s.query, true
	after, err := s.start(ctx, from)
	if err != nil {
		return err
	}
	for r, err := range readableRuns(ctx, s.finder.state, s.may, &q.RunFilter, after) {
		if err == nil {
			err = s.pace.step(ctx)
		}
		if err != nil || q.Since != nil && r.StartedAt < *q.Since { // log time never goes back
			return err
		}
		if q.Until != nil && r.StartedAt >= *q.Until {
			continue
		}
		at := cursorAt(r)
		if from != nil && from.run == at.run {
			at = *from
		}
		if len(s.page.Hits) == q.Limit || !first && time.Now().After(deadline) {
			s.page.Cursor = at.String()
			return nil
		}
		first = false
		if err := s.take(ctx, r, at); err != nil || s.page.Cursor != "" {
			return err
		}
	}
	return nil
}

// take adds the hits of a run to the page. It sets the cursor if some of them do not fit.
func (s *search) take(ctx context.Context, r listedRun, at searchCursor) error {
	found, err := s.matchesOf(ctx, r)
	switch {
	case err != nil:
		return err
	case found.archived:
		s.page.ArchivedRuns++
	case at.passed == 0:
		s.page.ScannedRuns++
	}
	if len(found.messages) <= at.passed {
		return nil
	}
	if s.query.Tool != "" {
		if tally, _, err := s.finder.tallyListed(ctx, r, s.pace); err != nil || tally == nil || !tally.Called(s.query.Tool) {
			return err
		}
	}
	rest := found.messages[at.passed:]
	repeated, err := s.repeated(ctx, r, rest)
	if err != nil {
		return err
	}
	for i, m := range rest {
		if repeated[i] {
			continue
		}
		if len(s.page.Hits) == s.query.Limit {
			at.passed += i
			s.page.Cursor = at.String()
			break
		}
		s.page.Hits = append(s.page.Hits, event.Hit{
			RunID: r.ID, ThreadID: r.Thread, MessageID: m.id, Role: m.role, Offset: m.offset, Snippet: m.match.Snippet(),
		})
	}
	return nil
}

// runMatches are the messages of a run that contain the words.
type runMatches struct {
	archived  bool // the run was not read
	messages  []messageMatch
	withdrawn projection.Withdrawn
}

type messageMatch struct {
	id, role string
	offset   event.Offset
	source   projection.Source
	text     uint64 // the hash of role and texts
	match    words.Match
}

// noMatches is shared by the many runs without a match.
var noMatches = new(runMatches)

// matchesOf reads a run.
func (s *search) matchesOf(ctx context.Context, r listedRun) (*runMatches, error) {
	if known := s.earlier[r.SID]; known != nil && len(known.messages) == 0 {
		return known, nil
	}
	read, err := r.open(s.finder.state)
	if err != nil || read == nil {
		return noMatches, err
	}
	defer read.release()
	if archived, err := onlyInArchive(read); archived || err != nil {
		return &runMatches{archived: true}, err
	}
	reading := projection.NewReading(uint64(r.Ordinal) + 1)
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

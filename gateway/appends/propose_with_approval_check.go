package appends

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog"
)

// A stream of appends is one long request, in which each line is an append. Most lines are proposed to Raft in groups. But a line
// that resumes an interrupt, or that has a snapshot of messages, can first need a review. The review compares it with its thread,
// so that an approval applies only to the tool call that the person has seen (see package review). This file proposes such lines
// one by one, and keeps the order within a thread.

// propose carries out the lines of a group, and responds to them. Lines that need a review come last, because the review
// must see the lines before them. They are proposed in the background, by one goroutine for each thread.
func (s *stream) propose(g *group) {
	if !slices.ContainsFunc(g.lines, needsReview) {
		s.proposeTogether(g.lines)
		return
	}
	first, delayed := splitAtReviews(g.lines)
	s.proposeTogether(first)
	for _, lines := range delayed {
		s.sending.Go(func() { s.proposeInOrder(lines) })
	}
}

func needsReview(l *line) bool { return l.needsReview }

// splitAtReviews delays each line that needs a review. It also delays the later lines of its run, and the later runs that name
// its thread. So the turns of a thread keep their order.
func splitAtReviews(lines []*line) (first []*line, delayed map[event.ThreadID][]*line) {
	delayed = map[event.ThreadID][]*line{}
	threads := map[event.RunID]event.ThreadID{} // of the runs with delayed lines
	for _, l := range lines {
		// A line names its thread only if it begins with RUN_STARTED. So use the thread of an earlier delayed line of its run, or
		// else the one that it names, or else the id of the run.
		thread := cmp.Or(threads[l.Run], l.Events[0].Header.ThreadID, event.ThreadID(l.Run))
		if !l.needsReview && delayed[thread] == nil {
			first = append(first, l)
			continue
		}
		threads[l.Run] = thread
		delayed[thread] = append(delayed[thread], l)
	}
	return first, delayed
}

// proposeInOrder proposes each line that needs a review as a single append, and the lines between them together.
func (s *stream) proposeInOrder(lines []*line) {
	for {
		at := slices.IndexFunc(lines, needsReview)
		if at < 0 {
			s.proposeTogether(lines)
			return
		}
		s.proposeTogether(lines[:at])
		// This Proposer does the review. The outer Log would check access again, which the line has passed already.
		result, err := s.api.Log.Proposer.Propose(s.ctx, &lines[at].Append)
		s.respond(lines, []raftlog.AppendResult{{At: at, Result: result, Err: err}})
		lines = lines[at+1:]
	}
}

// proposeTogether proposes lines that need no review. It returns when all have their responses.
func (s *stream) proposeTogether(lines []*line) {
	if len(lines) == 0 {
		return
	}
	appends := make([]*command.Append, len(lines))
	for i, l := range lines {
		appends[i] = &l.Append
	}
	s.api.Appender.AppendAll(s.ctx, appends, func(results []raftlog.AppendResult) { s.respond(lines, results) })
}

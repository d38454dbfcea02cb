package failover

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/peer"
)

const (
	// campaignAfter is for how many periods a candidate waits for the leadership transfer. The leader may be unable to ask.
	campaignAfter = 14
	// requestTimeout limits a request to the other voters.
	requestTimeout = time.Second
)

// Succession replaces a leader that still sends heartbeats, but from which a majority of the voters is cut off. Raft sees no
// fault then. A follower is cut off in two cases. It cannot call the leader, for example because of a firewall. Or it is starved:
// it gets no entries, for example because a wrong MTU lets only small packets pass.
//
// [Contact] calls the leader at a fixed interval, the "period". Each node runs these steps once in each period:
//
//  1. A follower that is cut off asks the other voters. If a majority is cut off, it becomes a candidate (not yet in Raft's sense).
//  2. The leader asks the voters, and transfers its leadership to a candidate.
//  3. If the leader has not done that after campaignAfter periods, the best candidate starts an election.
type Succession struct {
	Contact *Contact
	// Requests is the RPC client for the other nodes. Their method Reach must return the result of their [Succession.Reach].
	Requests *peer.Client
	// HandOver gives this node's leadership to one of the voters.
	HandOver func(context.Context, []raft.Server) error
	// Campaign makes Raft stand for election. nil: it cannot.
	Campaign func()
	// Starved reports whether this node gets neither entries nor a snapshot. nil: it cannot know.
	Starved func() bool
	Logger  *slog.Logger

	mu       sync.Mutex
	replaces Leader  // the leader that this node, as a candidate, wants to replace. Zero: none
	starved  silence // for how many periods a leader has had entries that do not arrive here
}

// Reach is what a node reports about its contact with a leader.
type Reach struct {
	// CutOff says that the node follows the leader, and cannot reach it or does not get its log.
	CutOff bool
	// Candidate says that the node also reaches enough voters that are cut off to be elected by them.
	Candidate bool
	// LastIndex is the end of the node's log.
	LastIndex uint64
}

// Reach returns this node's contact with a leader. Other nodes request it.
func (s *Succession) Reach(leader Leader) Reach {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Both cases count periods: those without a response from the leader, and those without entries.
	periods := s.Contact.silenceOf(leader).periods
	if s.starved.leader == leader {
		periods = max(periods, s.starved.periods)
	}
	cutOff := follows(s.Contact.Raft, leader) && periods >= cutOffAfter
	return Reach{CutOff: cutOff, Candidate: cutOff && s.replaces == leader, LastIndex: s.Contact.Raft.LastIndex()}
}

// recordStarvation counts the periods in which this node gets no entries, although its leader waits for a commit.
func (s *Succession) recordStarvation(ctx context.Context, leader Leader, addr raft.ServerAddress) {
	starved := s.Starved != nil && follows(s.Contact.Raft, leader) && s.Starved() && s.stuck(ctx, addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !starved || s.starved.leader != leader {
		// The count begins again.
		s.starved = silence{leader: leader}
	}
	if starved {
		s.starved.periods++
	}
}

// stuck reports whether the leader has entries that are not committed. A leader that exports a snapshot is not stuck, because it
// is normal that the receiver gets no entries meanwhile. A leader that does not respond counts as stuck.
func (s *Succession) stuck(ctx context.Context, leader raft.ServerAddress) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var status struct {
		Commit, LastIndex uint64
		Exporting         bool
	}
	// gob matches fields by name, so the two structs stand for raftlog.Empty and raftlog.Status.
	err := s.Requests.Ask(ctx, leader, "Status", &struct{ Unused bool }{}, &status)
	return err != nil || status.Commit < status.LastIndex && !status.Exporting
}

// Run does the leader's or the follower's part once in each period, until ctx ends.
func (s *Succession) Run(ctx context.Context) {
	waited := 0 // periods as a candidate
	for sleep.For(ctx, s.Contact.Period) == nil {
		leader, addr := leaderOf(s.Contact.Raft)
		s.recordStarvation(ctx, leader, addr)
		if leader.ID == s.Contact.Self {
			s.transferToCandidate(ctx, leader)
		}
		candidate, first := s.checkCandidacy(ctx, leader)
		waited++
		if !candidate {
			waited = 0
		}
		// The leader has not handed over in time. Only the first candidate stands, and only if it is still cut off.
		if waited >= campaignAfter && first && s.Campaign != nil && s.Reach(leader).CutOff {
			s.Logger.Warn("a majority is cut off from the leader: standing for election", "leader", string(leader.ID), "term", leader.Term)
			waited = 0
			s.Campaign()
		}
	}
}

// transferToCandidate gives this node's leadership to a candidate, if there is one. Unlike an election, this makes no
// outcome of a write unknown, and the candidate cannot lose because its log is short.
func (s *Succession) transferToCandidate(ctx context.Context, self Leader) {
	voters := votersOf(s.Contact.Raft)
	var candidates []raft.Server
	for i, r := range s.ask(ctx, voters, self) {
		if r.Candidate {
			candidates = append(candidates, voters[i])
		}
	}
	if len(candidates) == 0 {
		return
	}
	s.Logger.Warn("a majority is cut off from this leader: transferring leadership. Check firewalls, the MTU and this node's advertised address")
	if err := s.HandOver(ctx, candidates); err != nil {
		s.Logger.Warn("cannot transfer leadership", "error", err)
	}
}

// checkCandidacy finds out whether this node is a candidate, and whether it is the first: the one with the longest log, and of
// those the one with the lowest id. The others would not elect a shorter log. It stores the candidacy in s.replaces, so that
// [Succession.Reach] reports it.
func (s *Succession) checkCandidacy(ctx context.Context, leader Leader) (candidate, first bool) {
	self, voters := s.Contact.Self, votersOf(s.Contact.Raft)
	if local := s.Reach(leader); local.CutOff && slices.ContainsFunc(voters, func(v raft.Server) bool { return v.ID == self }) {
		cutOff := 1 // this node
		first = true
		for i, r := range s.ask(ctx, voters, leader) {
			if r.CutOff {
				cutOff++
			}
			before := r.LastIndex > local.LastIndex || r.LastIndex == local.LastIndex && voters[i].ID < self
			first = first && !(r.Candidate && before)
		}
		candidate = cutOff > len(voters)/2
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replaces = Leader{}
	if candidate {
		s.replaces = leader
	}
	return candidate, first
}

func (s *Succession) ask(ctx context.Context, voters []raft.Server, leader Leader) []Reach {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return askVoters[Reach](ctx, s.Requests, "Reach", s.Contact.Self, voters, leader)
}

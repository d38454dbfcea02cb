package raftlog

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/datadir"
)

// autopilotEvery is how often a leader checks the membership.
const autopilotEvery = 500 * time.Millisecond

// autopilot manages the membership on the leader, as Consul's autopilot does. In each round, it polls all members, and then:
//
//   - raises the level, the version of the rules that the cluster uses, when all members support a newer one;
//   - corrects the log's clock if the members' clocks disagree with it;
//   - updates the roster, the state's list of the members with their data directories and HTTP addresses;
//   - gives a vote to a member that should have one and has caught up.
//
// On every node, also on a follower, it keeps a copy of the member list on disk ([memberListFile]).
type autopilot struct {
	closeSignals
	members *membership
	raft    *raft.Raft
	state   interface {
		Roster() *command.Roster
	}
	leadership   *leadership
	statusPoller *statusPoller
	clockSync    *clockSync
	propose      func(context.Context, command.Command) (command.Result, error)
	level        event.Level   // the newest one that this node supports
	leaderWait   time.Duration // how long a round can take
	memberList   *memberListFile
	logger       *slog.Logger
}

// run reconciles the membership while this node is the leader, until ctx ends. On every node, it updates the list of the
// members on disk.
func (a *autopilot) run(ctx context.Context) {
	tick := time.NewTicker(autopilotEvery)
	defer tick.Stop()
	caughtUp := map[string]int{}
	for {
		changed := a.leadership.changed.C()
		a.memberList.update()
		// leaderTerm is nil while this node is not the leader.
		if a.leadership.leaderTerm.Load() == nil {
			clear(caughtUp)
		} else if err := a.reconcile(ctx, caughtUp); err != nil {
			a.logger.Debug("tending the membership", "error", err)
		}
		select {
		case <-tick.C:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// reconcile makes one round. caughtUp counts, by member id, the rounds in a row in which a member without a vote had caught up.
func (a *autopilot) reconcile(ctx context.Context, caughtUp map[string]int) error {
	ctx, cancel := context.WithTimeout(ctx, a.leaderWait)
	defer cancel()
	unlock, err := a.members.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	// If this node is the only member and has a new address, that address goes into Raft's configuration.
	if err := a.members.storeOwnAddress(ctx); err != nil {
		return err
	}
	conf, index, err := a.members.currentConfiguration()
	if err != nil {
		return err
	}
	replies := a.statusPoller.ask(ctx, conf.Servers)
	if err := a.raiseLevel(ctx, replies); err != nil {
		return err
	}
	if err := a.correctClock(ctx, replies); err != nil {
		return err
	}
	for i, s := range conf.Servers {
		if err := a.updateRoster(ctx, s, replies[i].status); err != nil {
			return err
		}
	}
	// Remove the nodes from the roster that Raft's configuration no longer has.
	for _, record := range a.state.Roster().Members {
		if _, member := serverOf(conf, record.ID); !member {
			if _, err := a.propose(ctx, command.DropMember{ID: record.ID}); err != nil {
				return err
			}
		}
	}
	return a.promote(ctx, conf, index, replies, caughtUp)
}

// raiseLevel raises the level to the highest one that all members support, unless one of them has Config.HoldLevel.
func (a *autopilot) raiseLevel(ctx context.Context, replies []memberReply) error {
	level := a.level
	for _, r := range replies {
		if r.status == nil || r.status.HoldsLevel {
			// A member that does not respond may have an older version.
			return nil
		}
		level = min(level, r.status.Level)
	}
	if level <= a.state.Roster().Level {
		return nil
	}
	// a.propose would reject this command, because it needs the very level that it sets. So it goes directly to Raft.
	a.logger.Info("all members support a newer level", "level", level)
	return a.applyNow(ctx, command.RaiseLevel{Level: level})
}

// correctClock adjusts the log's clock if the members' clocks disagree with it, for example because they were changed during
// this term.
func (a *autopilot) correctClock(ctx context.Context, replies []memberReply) error {
	lt := a.leadership.leaderTerm.Load()
	if lt == nil {
		return errNotLeader
	}
	c, needed := a.clockSync.correction(lt.now(), replies)
	if !needed {
		return nil
	}
	_, err := a.propose(ctx, c)
	return err
}

// updateRoster updates a member's entry in the roster with what the member says about itself.
func (a *autopilot) updateRoster(ctx context.Context, s raft.Server, status *Status) error {
	if status == nil {
		return nil
	}
	record, known := a.state.Roster().Member(string(s.ID))
	if !known {
		record = command.ClusterMember{ID: string(s.ID), DirID: status.DirID, Voter: s.Suffrage == raft.Voter}
	}
	if status.HTTP != "" {
		record.HTTP = status.HTTP
	}
	if record.DirID != status.DirID {
		// Another data directory responds with this member's id. It must not replace the recorded one.
		return nil
	}
	return a.members.storeMember(ctx, record)
}

// promote gives a vote to one member that should have one, if it had caught up in this round and in the last one. index is
// the log index of conf: Raft rejects the change if there is a newer configuration by then.
func (a *autopilot) promote(ctx context.Context, conf raft.Configuration, index uint64, replies []memberReply, caughtUp map[string]int) error {
	commit := a.raft.CommitIndex()
	for i, s := range conf.Servers {
		record, _ := a.state.Roster().Member(string(s.ID))
		status := replies[i].status
		// Skip a member that votes already, should not vote (record.Voter is the wish), does not respond, or is too far behind.
		if s.Suffrage == raft.Voter || !record.Voter || status == nil || status.Applied+promoteLag < commit {
			delete(caughtUp, string(s.ID))
			continue
		}
		caughtUp[string(s.ID)]++
		if caughtUp[string(s.ID)] < 2 {
			continue
		}
		a.logger.Info("member has caught up and gets its vote", "member", string(s.ID))
		return a.await(ctx, a.raft.AddVoter(s.ID, s.Address, index, 0))
	}
	return nil
}

// promoteLag is how many entries a member can be behind when it gets its vote.
const promoteLag = 100

// applyNow proposes a command as its own entry, without the queue.
func (a *autopilot) applyNow(ctx context.Context, c command.Command) error {
	lt := a.leadership.leaderTerm.Load()
	if lt == nil {
		return errNotLeader
	}
	entry := command.AppendEntry(nil, command.Entry{Time: lt.now(), Commands: []command.Command{c}})
	return a.leadership.commit(ctx, entry)
}

// memberListFile keeps the list of the members on disk up to date. Every node has one. A node whose log is damaged finds the
// others with it.
type memberListFile struct {
	dir          string // the node's data directory
	raft         *raft.Raft
	peerIdentity *peerIdentity
	logger       *slog.Logger

	last string // the last list that was written
}

// update writes the list if the members have changed.
func (p *memberListFile) update() {
	conf, err := configuration(p.raft)
	current := datadir.Cluster{ClusterID: p.peerIdentity.clusterID()}
	if err != nil || current.ClusterID == "" || len(conf.Servers) == 0 {
		return
	}
	for _, s := range conf.Servers {
		current.Members = append(current.Members, datadir.Member{ID: string(s.ID), Raft: string(s.Address)})
	}
	b, err := json.Marshal(current)
	if err == nil && string(b) == p.last {
		return
	}
	if err == nil {
		err = current.Write(p.dir)
	}
	if err != nil {
		p.logger.Warn("cannot store the list of members", "error", err)
	}
	p.last = string(b)
}

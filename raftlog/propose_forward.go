package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/peer"
)

// A follower forwards its groups of commands to the leader. This file has both ends of that call, and the encoding of the
// outcomes.

// ForwardArgs contains a group of commands for the leader, encoded by command.Encode.
type ForwardArgs struct{ Commands [][]byte }

// ForwardReply contains an outcome for each command: one of the codes below and, for outcomeDone, the result as
// command.AppendResult encodes it. If there are no outcomes, the node is not the leader.
type ForwardReply struct{ Answers [][]byte }

// The outcome codes of a forwarded command. Nodes of different versions exchange them, so they must stay stable. The reason follows
// outcomeUnknown.
const (
	outcomeDone        byte = 0
	outcomeNotAppended byte = 1
	outcomeUnknown     byte = 2
	outcomeOverloaded  byte = 3
	outcomeUpgrading   byte = 4
	outcomeNoSpace     byte = 5
)

// forward sends a group to the leader, and gives each command its outcome.
func (c *committer) forward(g *group) {
	leader, ok := c.leadership.remoteLeader()
	if !ok {
		g.fail(errNotAppended)
		return
	}
	g.outcomes = make([]outcome, len(g.commands))
	defer close(g.done)
	// Only some of the group's commands are forwarded. positions[k] is the index of commands[k] in the group.
	commands, positions := g.commandsToForward(c.level())
	if len(commands) == 0 {
		return
	}
	c.metrics.forwarded.Add(float64(len(commands)))
	var reply ForwardReply
	if err := c.callLeader(leader, "Forward", &ForwardArgs{commands}, &reply); err != nil {
		for _, i := range positions {
			g.outcomes[i].err = forwardError(err)
		}
		return
	}
	for k, i := range positions {
		if k < len(reply.Answers) {
			g.outcomes[i] = decodeOutcome(reply.Answers[k])
		} else {
			// The other node is not the leader, and has sent no outcomes.
			g.outcomes[i].err = errNotAppended
		}
	}
}

// commandsToForward returns the commands that were proposed on this node, and their positions. The other commands are not
// forwarded, and get their outcome here:
//
//   - a command from another node, which retries it itself, and one that its caller has taken back, which is nil;
//   - a command above the cluster's level, the version of the rules that all members support. An older leader would accept a
//     kind that it does not know, and every node of that version would stop at the entry.
func (g *group) commandsToForward(level event.Level) (commands [][]byte, positions []int) {
	for i, c := range g.commands {
		switch {
		case g.fromPeer[i] || c == nil:
			g.outcomes[i].err = errNotAppended
		case exceeds(c, level):
			g.outcomes[i].err = ErrUpgrading
		default:
			commands, positions = append(commands, c), append(positions, i)
		}
	}
	return commands, positions
}

// forwardError turns the error of a call into an outcome: certainly not appended, or unknown.
func forwardError(err error) error {
	var serverErr rpc.ServerError
	// A ServerError is the leader's own response, and the leader sends one only if it has queued nothing.
	if errors.Is(err, peer.ErrNotSent) || errors.As(err, &serverErr) {
		return fmt.Errorf("%w: %w", errNotAppended, err)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}

// callLeader calls the leader. It stops waiting after leaderWait (Config.HoldFor), or an election timeout after another node
// became the leader. Then the connection is closed, and the caller must not read reply, because it may still change.
func (c *committer) callLeader(leader raft.ServerAddress, method string, args, reply any) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.leaderWait)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- c.proposals.Call(ctx, leader, method, args, reply) }()
	err := c.awaitCall(leader, result)
	if err == nil {
		return nil
	}
	if errors.Is(err, errAbandoned) || errors.Is(err, context.DeadlineExceeded) {
		c.proposals.Drop(leader)
	}
	return err
}

var errAbandoned = errors.New("no response, and another node is the leader now")

// awaitCall waits for the result of a call to the leader. It gives up an election timeout after another node became the leader,
// or when this node closes and stops waiting for open work (c.abort).
func (c *committer) awaitCall(leader raft.ServerAddress, result chan error) error {
	var grace <-chan time.Time
	for {
		changed := c.leadership.changed.C()
		// Another node has become the leader. The old one may still respond, so it gets a grace period.
		if now, _ := c.raft.LeaderWithID(); now != leader && now != "" && grace == nil {
			grace = time.After(c.electionTimeout)
		}
		select {
		case err := <-result:
			return err
		case <-changed:
		case <-grace:
			return errAbandoned
		case <-c.abort:
			return errAbandoned
		}
	}
}

// accept commits the commands of another node on this node, the leader, and returns their outcomes. If this node no longer
// leads, the commands do not wait here for the next leader: the node that has sent them retries them.
func (c *committer) accept(commands [][]byte) ([][]byte, error) {
	bytes := 0
	for _, encoded := range commands {
		bytes += command.Size(encoded)
	}
	outcomes := make([][]byte, len(commands))
	if err := c.admission.enter(len(commands), bytes); err != nil {
		// The node is overloaded. A rejected append still shows that its host is alive, so its lease is renewed.
		c.lessor.renewRejected(commands...)
		for i := range outcomes {
			outcomes[i] = encodeOutcome(outcome{err: err})
		}
		return outcomes, nil
	}
	defer c.admission.leave(len(commands), bytes)
	// true says that the commands come from another node, so this node never forwards them.
	queued, err := c.queue.add(make([]queuedCommand, 0, len(commands)), true, commands...)
	if err != nil {
		return outcomes, err
	}
	for i, qc := range queued {
		select {
		case <-qc.group.done:
			outcomes[i] = encodeOutcome(qc.outcome())
		case <-c.abort:
			outcomes[i] = encodeOutcome(outcome{err: ErrOutcomeUnknown})
		}
	}
	return outcomes, nil
}

func decodeOutcome(b []byte) outcome {
	if len(b) == 0 {
		return outcome{err: fmt.Errorf("%w: empty response", ErrOutcomeUnknown)}
	}
	switch b[0] {
	case outcomeDone:
		r, err := command.DecodeResult(b[1:])
		if err != nil {
			return outcome{err: fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)}
		}
		return outcome{result: r}
	case outcomeNotAppended:
		return outcome{err: errNotAppended}
	case outcomeOverloaded:
		return outcome{err: ErrOverloaded}
	case outcomeUpgrading:
		return outcome{err: ErrUpgrading}
	case outcomeNoSpace:
		return outcome{err: ErrNoSpace}
	}
	return outcome{err: fmt.Errorf("%w: the leader says: %s", ErrOutcomeUnknown, b[1:])}
}

func encodeOutcome(o outcome) []byte {
	switch {
	case o.err == nil:
		return command.AppendResult([]byte{outcomeDone}, o.result)
	case errors.Is(o.err, ErrOutcomeUnknown):
		return append([]byte{outcomeUnknown}, o.err.Error()...)
	case errors.Is(o.err, ErrOverloaded):
		return []byte{outcomeOverloaded}
	case errors.Is(o.err, ErrUpgrading):
		return []byte{outcomeUpgrading}
	case errors.Is(o.err, ErrNoSpace):
		return []byte{outcomeNoSpace}
	}
	return []byte{outcomeNotAppended}
}

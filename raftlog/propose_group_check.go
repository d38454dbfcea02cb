package raftlog

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Just before the leader writes a group of commands, it removes those that must not go into the log now. The others are written.

// removeInadmissible sets such commands to nil. It returns how many commands are left, and the error of each removed one by its
// position.
func (c *committer) removeInadmissible(g *group) (count int, rejected map[int]error) {
	level := c.level()
	noSpace, splitBrainErr := c.noSpace.Load(), c.splitBrain.err()
	for i, encoded := range g.commands {
		var err error
		switch {
		case encoded == nil: // its caller has withdrawn it
			continue
		case splitBrainErr != nil: // this node is a cluster of its own, but a node of its bootstrap list belongs to another one
			err = splitBrainErr
		case exceeds(encoded, level):
			err = ErrUpgrading
		case noSpace && command.Grows(encoded):
			c.lessor.renewRejected(encoded) // the host of a rejected append is alive, so it keeps its lease
			err = ErrNoSpace
		default:
			count++
			continue
		}
		if rejected == nil {
			rejected = make(map[int]error)
		}
		rejected[i], g.commands[i] = err, nil
	}
	return count, rejected
}

// level returns the level that all members support, as far as this node knows.
func (c *committer) level() event.Level { return max(c.state.Roster().Level, event.LevelFloor) }

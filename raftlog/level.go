package raftlog

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The level is the version of the rules that all members support. This file has the levels with which a node can work.
//
// The lowest one is the floor, [event.LevelFloor]. A node rejects peers that do not support it. So each leader can raise older
// data to the floor with its first entry, also while some members are down. Requests wait for that entry, and no code above
// Apply has to know a lower level.

// checkStoredLevel returns an error if a node with this configuration must not open its state.
func checkStoredLevel(cfg *Config) error {
	switch stored := cfg.State.Roster().Level; {
	case stored > cfg.Level:
		return fmt.Errorf("the cluster has reached level %d and this build knows levels up to %d: run a newer build", stored, cfg.Level)
	// The operator wants to be able to go back, and the first leader would end that.
	case stored < event.LevelFloor && cfg.HoldLevel && cfg.State.ClusterID() != "":
		return fmt.Errorf("--hold-level cannot hold level %d, because this build needs level %d: write a backup with the earlier version, "+
			"and start all nodes without --hold-level. You cannot go back afterwards", stored, event.LevelFloor)
	}
	return nil
}

// checkPeerLevel returns an error if a node's version is too old for this build, or for the level that the cluster has reached.
// Such a node must not get a snapshot either, because it could misread it.
func checkPeerLevel(remote *Greeting, reached event.Level) error {
	switch {
	case remote.Level == 0: // it is runlog doctor, and no node
	case remote.Level < event.LevelFloor:
		return fmt.Errorf("node %s supports level %d, but newer nodes need level %d: stop all nodes, upgrade them, and start them again",
			remote.NodeID, remote.Level, event.LevelFloor)
	case remote.Level < reached:
		return fmt.Errorf("node %s supports level %d, but the cluster has reached level %d: upgrade the node first", remote.NodeID, remote.Level, reached)
	}
	return nil
}

// AwaitFloor waits until this node's state has [event.LevelFloor]. A new node lacks it until it has heard of a leader, and so does
// a node with older data. The errors are those of [Node.ReadIndex], and [ErrUpgrading] if a leader of the last release holds a
// lower level.
func (n *Node) AwaitFloor(ctx context.Context) error {
	if n.state.Roster().Level >= event.LevelFloor {
		return nil
	}
	if err := n.ReadIndex(ctx); err != nil {
		return err
	}
	if n.state.Roster().Level < event.LevelFloor {
		return ErrUpgrading
	}
	return nil
}

// levelCheck fails while [Node.AwaitFloor] would wait.
func levelCheck(level event.Level) Check {
	switch {
	case level >= event.LevelFloor:
		return Check{"level", true, fmt.Sprint("level ", level)}
	case level == 0:
		return Check{"level", false, "this node has no data of a cluster yet"}
	}
	return Check{"level", false, fmt.Sprintf("the data has level %d, and this build needs level %d: upgrade all nodes, and run them without --hold-level",
		level, event.LevelFloor)}
}

// exceeds reports whether a command needs a higher level than the one that all members support. A node of an older version
// would stop at its entry.
func exceeds(encoded []byte, level event.Level) bool { return command.LevelOf(encoded) > level }

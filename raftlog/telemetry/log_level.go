package telemetry

import (
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// lowerLevels lists messages of hashicorp/raft with the level ERROR that come with every restart of a node and every
// election. At ERROR, there should only be messages that an operator must act on.
var lowerLevels = map[string]hclog.Level{
	// Another node cannot be reached, is slow, or is being stopped.
	"failed to appendEntries to":                hclog.Warn,
	"failed to heartbeat to":                    hclog.Warn,
	"failed to pipeline appendEntries":          hclog.Warn,
	"failed to start pipeline replication to":   hclog.Warn,
	"failed to send snapshot to":                hclog.Warn,
	"failed to make requestVote RPC":            hclog.Warn,
	"failed to decode incoming command":         hclog.Debug, // the other node closed the connection
	"failed to flush response":                  hclog.Debug,
	"peer has newer term, stopping replication": hclog.Info, // there is another leader
}

// harmlessCauses lists messages with the level ERROR that are normal if they have this cause.
var harmlessCauses = map[string]error{
	"failed to get log":                raft.ErrLogNotFound,                     // the entry was compacted, and the other node gets a snapshot
	"failed to pipeline appendEntries": raft.ErrPipelineReplicationNotSupported, // the follower catches up with single messages
	"failed to take snapshot":          raft.ErrNothingNewToSnapshot,            // the node has started, and has not applied an entry yet
}

// adjustLevel returns the right level for a message.
func adjustLevel(l hclog.Level, msg string, args []any) hclog.Level {
	if l != hclog.Error {
		return l
	}
	if cause := harmlessCauses[msg]; cause != nil {
		for _, a := range args {
			if err, ok := a.(error); ok && errors.Is(err, cause) {
				return hclog.Info
			}
		}
	}
	if m, ok := lowerLevels[msg]; ok {
		return m
	}
	return l
}

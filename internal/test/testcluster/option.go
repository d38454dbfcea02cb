package testcluster

import (
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server"
)

// Config has the settings and the hooks with which a node opens.
type Config struct {
	server.Config
	server.Hooks
}

// An Option changes the configuration of node i, each time before the node opens. A nil Option changes nothing.
type Option func(i int, cfg *Config)

// Log returns an option that changes the configuration of each node's replicated log.
func Log(adjust func(*raftlog.Config)) Option {
	return func(_ int, cfg *Config) { cfg.AdjustLog = both(cfg.AdjustLog, adjust) }
}

// API returns an option that changes the configuration of each node's HTTP API.
func API(adjust func(*gateway.Config)) Option {
	return func(_ int, cfg *Config) { cfg.AdjustAPI = both(cfg.AdjustAPI, adjust) }
}

// ShortLog is an option with which a node that was away needs a snapshot.
var ShortLog = Log(func(cfg *raftlog.Config) { cfg.SnapshotBytes, cfg.TrailingBytes = 20<<10, 1 })

// both returns a function that calls two functions. Each of them can be nil.
func both[C any](first, second func(*C)) func(*C) {
	return func(cfg *C) {
		if first != nil {
			first(cfg)
		}
		if second != nil {
			second(cfg)
		}
	}
}

package server

import (
	"errors"
	"log/slog"
	"math"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/diskspace"
)

// runner opens, repairs and suspends a [Node]. It has the state that lasts while the node is closed and opened again.
type runner struct {
	cfg   *Config
	hooks Hooks

	throttled *slog.Logger     // cfg.Logger with a limit for repeated lines. It is for the parts that add the node's id themselves
	log       *slog.Logger     // throttled with the node's id
	access    *access.Checker  // nil: everybody may do everything
	disk      *diskspace.Watch // nil: there is always enough space
}

// newRunner checks the configuration and sets the defaults.
func newRunner(cfg Config, hooks Hooks) (*runner, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if hooks.Skips && len(cfg.Bootstrap) != 1 {
		return nil, errors.New("server: Skips needs a cluster of one node")
	}
	cfg.setDefaults()
	hooks.setDefaults(cfg.stateDir())
	r := &runner{cfg: &cfg, hooks: hooks, throttled: slog.New(newThrottledLog(cfg.Logger.Handler()))}
	r.log = r.throttled.With("node", cfg.ID)
	if s := cfg.Security; s.Folder != nil {
		r.access = access.New(access.Config{Roots: s.Folder, NodeOf: s.nodeOf, Transition: s.Transition, NeedsTLS: !s.PlainHTTP, Logger: r.log})
	}
	return r, nil
}

// spareDisk returns how many bytes new files may have.
func (r *runner) spareDisk() uint64 {
	if r.disk == nil {
		return math.MaxUint64
	}
	return r.disk.Read().Spare()
}

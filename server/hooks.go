package server

import (
	"context"
	"net"
	"time"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
)

// Hooks lets the command runlog and the tests take part in a node's work. A program that embeds a node needs none of
// them. All fields are optional.
type Hooks struct {
	// VerifyState checks the state in [Config.Dir] during a repair, and returns its last index. Some damage ends the process
	// that reads it, so the command does this in a child process. The default does it in this process.
	VerifyState func(context.Context) (index uint64, err error)
	// DroppedLogLines returns how many lines [Config.Logger] has dropped, for the metrics.
	DroppedLogLines func() uint64
	// Advise gets the error of a failed attempt to join a cluster. It returns advice for the operator, or "".
	Advise func(error) string
	// OnAbandon is called after a serious error, before the node closes its connections. The process should then end
	// soon, because the node's files stay open, and Run can hang if the disk hangs.
	OnAbandon func()

	// WallClock and Network have the meanings and defaults of [raftlog.Config].
	WallClock func() time.Time
	Network   raftlog.Network
	// Listener replaces the TCP listener on [Config.HTTPAddr].
	Listener net.Listener
	// Skips gives a single node the routes with which tests move its time; see package gateway/skip.
	Skips bool

	// AdjustState, AdjustLog and AdjustAPI change the configuration of a part before it opens.
	AdjustState func(*fsm.Config)
	AdjustLog   func(*raftlog.Config)
	AdjustAPI   func(*gateway.Config)
}

// setDefaults fills in the hooks that the node always calls.
func (h *Hooks) setDefaults(stateDir string) {
	if h.VerifyState == nil {
		h.VerifyState = func(ctx context.Context) (uint64, error) {
			state, err := stored.VerifyState(ctx, stateDir)
			return state.Index, err
		}
	}
	if h.WallClock == nil {
		h.WallClock = time.Now
	}
	if h.Advise == nil {
		h.Advise = func(error) string { return "" }
	}
}

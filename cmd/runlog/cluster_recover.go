package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/offline"
	"github.com/runlog/runlog/raftlog/repair"
)

// clusterRecoverCmd makes a new cluster from one stopped node, when the quorum is lost for good.
type clusterRecoverCmd struct {
	ID   string `help:"The node's id." type:"word" required:"" placeholder:"n1"`
	Data string `help:"Directory of the stopped node's data." required:"" placeholder:"DIR"`
	Raft string `help:"The node's address for other nodes, the same as its serve --raft." type:"word" default:"127.0.0.1:5437" placeholder:"HOST:PORT"`
	Yes  bool   `help:"Confirm that the other nodes are lost and will never be started again." required:""`

	WithoutLog bool `help:"Delete the node's damaged log, and continue with its state. Writes that were only in the log are lost, so copy the directory first."`
}

// Run checks the node's state, changes its log, and prints the next steps.
func (c *clusterRecoverCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if err := address.Check(c.Raft); err != nil {
		return cli.UsageError("--raft " + err.Error())
	}
	lock, err := dirlock.TakeStopped(c.Data)
	if err != nil {
		return err
	}
	defer lock.Release()
	state, err := stored.VerifyState(ctx, filepath.Join(c.Data, "state"))
	if err != nil {
		return err
	}
	id := datadir.NewID()
	last, summary, err := c.recoverLog(id, state)
	// Record in the data directory from which cluster and from which entry the new cluster comes.
	if err == nil {
		err = datadir.Origin{ClusterID: id, From: state.ClusterID, Index: last, Recovered: true}.Write(c.Data)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "node %s is a cluster of its own: %s, was %s. %s\n", cli.OneLine(c.ID), id, cli.OneLine(state.ClusterID), summary)
	fmt.Fprintln(t.Out, "Start it as before, then start new nodes on empty directories with --join.")
	return nil
}

// recoverLog changes the node's log, so that the node is the only member of a new cluster. It returns the last entry of the old
// cluster that stays, and a sentence about it for the operator.
func (c *clusterRecoverCmd) recoverLog(clusterID string, state stored.Report) (last uint64, summary string, err error) {
	if c.WithoutLog {
		err = offline.RecoverWithoutLog(c.Data, c.ID, c.Raft, clusterID, state.Index, state.Term)
		return state.Index, fmt.Sprintf("Its state up to entry %d is kept. Any later entries are lost.", state.Index), err
	}
	// With a damaged log, the recovered node could not start.
	if _, err := offline.Verify(c.Data, &state.Index); errors.Is(err, damage.ErrLog) {
		return 0, "", fmt.Errorf("%w. %s", err, withoutLogAdvice)
	}
	last, err = offline.Recover(c.Data, c.ID, c.Raft, clusterID)
	return last, fmt.Sprintf("Its log of %d entries is kept (%d of them are in its state).", last, state.Index), err
}

// withoutLogAdvice is for a node whose log nobody can replace.
const withoutLogAdvice = "If no other node has the data, copy the data directory as a backup. " +
	"Then \"runlog cluster recover --without-log\" continues with the node's state. It loses the writes that were only in the log"

// recoveryAdvice says how a recovery can help a node that has stopped with err. It returns "" if none can.
func recoveryAdvice(dir string, err error) string {
	// A node that finds damage leaves a note in its directory, which names the damaged part: the log or the state.
	switch note, _ := damage.Noted(dir); { // a note that cannot be read gives no advice
	// The node has lost its Raft term and vote.
	case errors.Is(err, damage.ErrVote):
		return "If this is the only node, copy the data directory as a backup, and run \"runlog cluster recover\""
	// The log is damaged, and there is no other node from which a repair could fetch the data.
	case errors.Is(err, repair.ErrNoPeers) && note != nil && note.Part == damage.Log:
		return withoutLogAdvice
	}
	return ""
}

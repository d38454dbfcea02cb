package replica

import (
	"context"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
)

// Proposer is the part of a replicated log that accepts commands.
type Proposer interface {
	Propose(ctx context.Context, cmd event.Command) (event.Result, error)
}

// Log sends the commands of requests to the replicated log.
type Log struct {
	Proposer
	// State learns of each write, so that its reads wait for it. It can be nil.
	State *State
}

// Propose implements [Proposer]. It checks whether the caller may send this command, adapts the command to the oldest
// member of the cluster, and adds the request's condition, such as If-Match. Afterwards it records the write, so that
// reads through this node see it.
func (l Log) Propose(ctx context.Context, cmd event.Command) (event.Result, error) {
	cmd, err := access.Of(ctx).Command(ctx, cmd)
	if err != nil {
		return event.Result{}, err
	}
	if l.State != nil {
		cmd = l.State.forMembers(cmd)
	}
	sent := request.WithCondition(ctx, cmd)
	// Older members do not know conditions. forLevel then checks the condition on this node, and returns the plain command.
	if c, ok := sent.(*event.Conditional); ok && l.State != nil {
		if sent, err = l.forLevel(ctx, c); err != nil {
			return event.Result{}, err
		}
	}
	res, err := l.Proposer.Propose(ctx, sent)
	if err == nil && l.State != nil {
		l.State.Wrote(cmd, res.Index)
	}
	return res, err
}

// forMembers returns a command in a form that all members of the cluster know. A host that acquires a run says with
// KnowsRetries that it can continue the retry of a failed run. Older members do not know this flag, so it is cleared
// while there are any. Such a cluster has no retries anyway.
func (s *State) forMembers(cmd event.Command) event.Command {
	switch c := cmd.(type) {
	case event.AcquireLease:
		c.KnowsRetries = c.KnowsRetries && s.Runs.Roster().Level >= event.LevelRetries
		return c
	case event.CreateRun:
		c.KnowsRetries = c.KnowsRetries && s.Runs.Roster().Level >= event.LevelRetries
		return c
	}
	return cmd
}

// Wrote records a command that was applied at index. Later reads through this node wait for it.
func (s *State) Wrote(cmd event.Command, index uint64) { s.writes.record(cmd, index) }

// Submit proposes a command. It returns a refusal as an error, together with the result.
func (l Log) Submit(ctx context.Context, cmd event.Command) (event.Result, error) {
	res, err := l.Propose(ctx, cmd)
	if err == nil && res.Refusal != nil {
		err = res.Refusal
	}
	return res, err
}

// Write is like Submit, for an HTTP request. It also adds the consistency token to the response, with which the client can read
// this write on any node.
func (l Log) Write(c *gin.Context, cmd event.Command) (event.Result, error) {
	res, err := l.Propose(c.Request.Context(), cmd)
	if err != nil {
		return res, err
	}
	SetToken(c, res.Index)
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

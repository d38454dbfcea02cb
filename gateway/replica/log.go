package replica

import (
	"context"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
)

// Proposer is the part of a replicated log that accepts commands.
type Proposer interface {
	Propose(ctx context.Context, cmd command.Command) (command.Result, error)
}

// Log sends the commands of requests to the replicated log.
type Log struct {
	Proposer
	// State learns of each write, so that its reads wait for it. It can be nil.
	State *State
}

// Propose implements [Proposer]. It checks whether the caller may send this command, and adds the request's condition, such as
// If-Match. Afterwards it records the write, so that reads through this node see it.
func (l Log) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	cmd, err := access.Of(ctx).Command(ctx, cmd)
	if err != nil {
		return command.Result{}, err
	}
	res, err := l.Proposer.Propose(ctx, request.WithCondition(ctx, cmd))
	if err == nil && l.State != nil {
		l.State.Wrote(cmd, res.Index)
	}
	return res, err
}

// Wrote records a command that was applied at index. Later reads through this node wait for it.
func (s *State) Wrote(cmd command.Command, index uint64) { s.writes.record(cmd, index) }

// Submit proposes a command. It returns a refusal as an error, together with the result.
func (l Log) Submit(ctx context.Context, cmd command.Command) (command.Result, error) {
	res, err := l.Propose(ctx, cmd)
	if err == nil && res.Refusal != nil {
		err = res.Refusal
	}
	return res, err
}

// Write is like Submit, for an HTTP request. It also adds the consistency token to the response, with which the client can read
// this write on any node.
func (l Log) Write(c *gin.Context, cmd command.Command) (command.Result, error) {
	res, err := l.Propose(c.Request.Context(), cmd)
	if err != nil {
		return res, err
	}
	SetToken(c, res.Index)
	l.State.NameLeader(c)
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

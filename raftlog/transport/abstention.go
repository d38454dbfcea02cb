package transport

import (
	"github.com/hashicorp/raft"
)

// Abstaining is a transport with which a node gives no vote and gets none, as long as Abstains returns true.
type Abstaining struct {
	Full
	// Abstains can change its result while a request opens its connection.
	Abstains func() bool
}

// RequestPreVote implements raft.WithPreVote.
func (a Abstaining) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return a.ask(func() error { return a.Full.RequestPreVote(id, target, args, resp) }, &resp.Granted)
}

// RequestVote implements raft.Transport.
func (a Abstaining) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return a.ask(func() error { return a.Full.RequestVote(id, target, args, resp) }, &resp.Granted)
}

// ask sends a request for a vote, unless the node abstains. A request that is not sent counts as rejected.
func (a Abstaining) ask(send func() error, granted *bool) error {
	if a.Abstains() {
		return nil
	}
	err := send()
	*granted = *granted && !a.Abstains()
	return err
}

// Intercept is an [Interceptor] that rejects another node's request for a vote while this node abstains.
func (a Abstaining) Intercept(rpc raft.RPC) bool {
	var rejection any
	switch c := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		rejection = &raft.RequestPreVoteResponse{ProtocolVersion: c.ProtocolVersion}
	case *raft.RequestVoteRequest:
		rejection = &raft.RequestVoteResponse{ProtocolVersion: c.ProtocolVersion}
	}
	if rejection == nil || !a.Abstains() {
		return false
	}
	rpc.Respond(rejection, nil)
	return true
}

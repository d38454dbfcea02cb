package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// transport is Raft's transport with messages of a limited size ([limitSize]), and with pipelines that end when they are
// stuck.
//
// A pipeline can get stuck, because Raft stops reading its responses at the first one that is negative or has a newer term, but
// may still send. The unread responses fill the pipeline, and a later send would wait for ever. The follower would get
// heartbeats but no entries, and the node could not shut down (hashicorp/raft#612).
type transport struct{ *raft.NetworkTransport }

// pipelineStall is how long a message can wait for earlier ones. A follower with a slower disk gets single messages,
// which cost one round trip each.
const pipelineStall = 2 * time.Second

// AppendEntries implements raft.Transport.
func (t transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, target, limitSize(args), resp)
}

// AppendEntriesPipeline implements raft.Transport.
func (t transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return &pipeline{AppendPipeline: p}, nil
}

// repeatEvery is how often a message is sent that says nothing new. Without it, a follower that restarts in an idle
// cluster would not learn which entries are committed: heartbeats do not say it, and the leader notices the broken
// connection only when it sends.
const repeatEvery = 100 * time.Millisecond

// pipeline is Raft's stream of AppendEntries messages to one follower, which does not wait for each response. This wrapper drops
// messages that say nothing new. It ends the stream if a send is stuck, or if the follower lags. Raft then sends single messages.
//
// It is used by one goroutine at a time, except for Close.
type pipeline struct {
	raft.AppendPipeline
	last   raft.AppendEntriesRequest // what the follower knows after the last message, without entries
	sentAt time.Time
}

// repeats reports whether a message says the same as the last one. An idle leader makes one every
// Config.CommitTimeout.
func (p *pipeline) repeats(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.Term == p.last.Term && args.PrevLogEntry == p.last.PrevLogEntry &&
		args.LeaderCommitIndex == p.last.LeaderCommitIndex
}

// A follower lags if more than maxUnsent committed entries remain after a message. It also lags if any remain, and the
// message before was at least idleAfter ago: messages are then too rare to deliver the rest soon.
const (
	maxUnsent = 256
	idleAfter = 50 * time.Millisecond
)

// lags reports whether the pipeline should end, because it would be slow. Raft sends one message into a pipeline for each
// new entry, or when its timer ends. Without a pipeline, it sends until the follower has caught up.
func (p *pipeline) lags(args *raft.AppendEntriesRequest, now time.Time) bool {
	last := lastIndex(args)
	return len(args.Entries) > 0 && args.LeaderCommitIndex > last &&
		(args.LeaderCommitIndex-last > maxUnsent || !p.sentAt.IsZero() && now.Sub(p.sentAt) >= idleAfter)
}

// AppendEntries implements raft.AppendPipeline. It returns a nil future for a message that it does not send. Raft does
// not use the future.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	now := time.Now()
	if p.repeats(args) && now.Sub(p.sentAt) < repeatEvery {
		return nil, nil
	}
	sent := limitSize(args) // this also shortens args, so that Raft sends the omitted entries later
	if p.lags(args, now) {
		// Any error makes Raft leave the pipeline. This one is logged as harmless.
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p.last = raft.AppendEntriesRequest{Term: args.Term, PrevLogEntry: lastIndex(args), LeaderCommitIndex: args.LeaderCommitIndex}
	p.sentAt = now
	stuck := time.AfterFunc(pipelineStall, func() { _ = p.Close() }) // this wakes the waiting send
	defer stuck.Stop()
	return p.AppendPipeline.AppendEntries(sent, resp)
}

package raftlog

import (
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/event/command"
)

// This file has the queue in which proposals wait for the next group commit, and the admission that limits them. The
// [committer] takes one group after the other, and appends it to the log or forwards it to the leader.

// outcome is the result of one command of a group. If err is nil, result is what the state machine has returned.
// Otherwise err is errNotAppended, ErrOverloaded, ErrNoSpace, ErrUpgrading, a RivalError or ErrOutcomeUnknown, possibly wrapped.
type outcome struct {
	result command.Result
	err    error
}

// group contains commands that are sent together, to the log or to the leader.
type group struct {
	commands [][]byte // encoded by command.Encode; nil: taken back by its caller (see withdraw), or rejected
	// fromPeer[i] says that commands[i] must not be forwarded. Usually another node has sent it, because it thinks that this node
	// is the leader, and two nodes could otherwise send it back and forth. The leader also sets it for its own decisions, such as
	// the expiry of a lease, which a new leader makes for itself.
	fromPeer []bool
	bytes    int  // sum of command.Size: the size of the commands, with their events decompressed
	cost     int  // sum of command.Cost: the most bytes that applying the commands can write to the state
	taken    bool // no longer in the queue
	// done is closed when outcomes has one outcome for each command. outcomes must not be read before.
	done     chan struct{}
	outcomes []outcome
}

// fail gives the same outcome to all commands of the group.
func (g *group) fail(err error) {
	g.outcomes = make([]outcome, len(g.commands))
	for i := range g.outcomes {
		g.outcomes[i].err = err
	}
	close(g.done)
}

// queuedCommand is the position of one command in a group.
type queuedCommand struct {
	group *group
	at    int
}

func (qc queuedCommand) outcome() outcome { return qc.group.outcomes[qc.at] }

// queue collects commands into groups. It has no limit of its own, because every command in it has a waiting caller,
// and the node limits these ([admission]).
type queue struct {
	mu     sync.Mutex
	groups []*group // the last one is open, the others are full
	closed bool
	// ready has a token while there may be groups.
	ready chan struct{}

	// With these, the committer delays a group until a number of commands has arrived; see reaches.
	added   uint64        // how many commands were ever added
	awaited uint64        // the value of added that the committer waits for
	reached chan struct{} // closed at that value. nil: nobody waits
}

func newQueue() *queue { return &queue{ready: make(chan struct{}, 1)} }

// add queues commands in order, and appends their positions to queued. They are in the same group, unless they are too large
// for one. So either all of them are written, or none. It fails after close.
func (q *queue) add(queued []queuedCommand, fromPeer bool, commands ...[]byte) ([]queuedCommand, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil, ErrClosed
	}
	if len(commands) > 1 {
		q.makeRoom(commands)
	}
	for _, c := range commands {
		queued = append(queued, q.addOne(c, fromPeer))
	}
	q.added += uint64(len(commands))
	if q.reached != nil && q.enough() {
		close(q.reached)
		q.reached = nil
	}
	select {
	case q.ready <- struct{}{}:
	default:
	}
	return queued, nil
}

// waiting reports whether there is a group.
func (q *queue) waiting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.groups) > 0
}

// count returns how many commands were ever added.
func (q *queue) count() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.added
}

// reaches returns a channel that is closed when the count is n, or when a group is full. It returns nil if this is
// so already. The channel of an earlier call is never closed.
func (q *queue) reaches(n uint64) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.awaited, q.reached = n, nil
	if !q.enough() {
		q.reached = make(chan struct{})
	}
	return q.reached
}

// enough reports whether the wait of reaches is over. A second group exists only if the first one is full.
func (q *queue) enough() bool { return q.added >= q.awaited || len(q.groups) > 1 }

// makeRoom begins a new group if the last one has no room for all the commands.
func (q *queue) makeRoom(commands [][]byte) {
	bytes, cost := 0, 0
	for _, c := range commands {
		bytes += command.Size(c)
		cost += command.Cost(c)
	}
	if n := len(q.groups); n > 0 && !q.groups[n-1].fits(len(commands), bytes, cost) {
		q.begin()
	}
}

// fits reports whether a group has room for more commands. An empty group has room for any single command.
func (g *group) fits(commands, bytes, cost int) bool {
	return len(g.commands) == 0 || len(g.commands)+commands <= command.MaxEntryCommands &&
		g.bytes+bytes <= command.MaxEntryBytes && g.cost+cost <= command.MaxEntryCost
}

// begin adds a new group, which is then the open one.
func (q *queue) begin() *group {
	g := &group{done: make(chan struct{})}
	q.groups = append(q.groups, g)
	return g
}

func (q *queue) addOne(c []byte, fromPeer bool) queuedCommand {
	var g *group
	if n := len(q.groups); n > 0 {
		g = q.groups[n-1]
	}
	size, cost := command.Size(c), command.Cost(c)
	if g == nil || !g.fits(1, size, cost) {
		g = q.begin()
	}
	g.commands = append(g.commands, c)
	g.fromPeer = append(g.fromPeer, fromPeer)
	g.bytes += size
	g.cost += cost
	return queuedCommand{g, len(g.commands) - 1}
}

// take removes the oldest group. It returns nil if there is none.
func (q *queue) take() *group {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.groups) == 0 {
		return nil
	}
	g := q.groups[0]
	g.taken = true
	q.groups[0] = nil
	q.groups = q.groups[1:]
	if len(q.groups) > 0 {
		select {
		case q.ready <- struct{}{}:
		default:
		}
	}
	return g
}

// withdraw takes a command back if its group is still in the queue. Otherwise the outcome is unknown until the group
// is done.
func (q *queue) withdraw(qc queuedCommand) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if qc.group.taken {
		return false
	}
	qc.group.commands[qc.at] = nil
	return true
}

// close fails the queued commands and rejects new ones.
func (q *queue) close() {
	q.mu.Lock()
	groups := q.groups
	q.groups, q.closed = nil, true
	for _, g := range groups {
		g.taken = true
	}
	q.mu.Unlock()
	for _, g := range groups {
		g.fail(errNotAppended)
	}
}

// admission limits the proposals on this node that have no result yet.
type admission struct {
	maxCommands, maxBytes int64
	commands, bytes       atomic.Int64
	large                 atomic.Int64 // bytes of proposals that are large
}

// largeBytes is the size from which a proposal is large: it contains an attachment. A node copies each large proposal several
// times, and others must still be able to write. So all large proposals together get only five eighths of maxBytes. With the
// defaults, that is room for two of the largest events at a time.
const largeBytes = 2 * command.MaxEntryBytes

// enter admits a number of commands with that many bytes, or returns ErrOverloaded at once. It does not wait, because
// then an unlimited number of callers could wait here.
func (a *admission) enter(commands, bytes int) error {
	c := a.commands.Add(int64(commands))
	b := a.bytes.Add(int64(bytes))
	large := int64(0)
	if bytes >= largeBytes {
		large = a.large.Add(int64(bytes))
	}
	if c > a.maxCommands || b > a.maxBytes || large > a.maxBytes/8*5 {
		a.leave(commands, bytes)
		return ErrOverloaded
	}
	return nil
}

func (a *admission) leave(commands, bytes int) {
	a.commands.Add(-int64(commands))
	a.bytes.Add(-int64(bytes))
	if bytes >= largeBytes {
		a.large.Add(-int64(bytes))
	}
}

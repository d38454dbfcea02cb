package openfiles

import (
	"math"
	"syscall"
)

// Share divides the file descriptors of a process among their uses. Invariant: Readers < Clients < Limit.
type Share struct {
	Limit   int // of the process
	Clients int // connections of clients
	Readers int // of those, connections on which a reader waits for events
	Greeted int // connections whose TLS handshake has not ended. They are not part of Clients
}

// forNode is how many descriptors a node has for itself, at least: for its databases, the log and the other members.
const forNode = 64

// maxHandshakes is enough for any number of clients: a handshake takes some milliseconds.
const maxHandshakes = 1000

// Own is this process's share.
func Own() Share {
	var limit syscall.Rlimit
	// It fails for unknown resources only.
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	return shareOf(uint64(limit.Cur))
}

// shareOf leaves a quarter to the node, an eighth of the rest to handshakes, and a quarter of what remains to clients that do not
// wait for events. Where a quarter is less than a node needs, the node gets up to a half. For example, a limit of 1024 gives 256 to
// the node, 96 to handshakes and 672 to clients, of which 504 can be readers.
func shareOf(limit uint64) Share {
	all := int(min(limit, math.MaxInt32)) // "unlimited" is a very large number
	clients := all - max(all/4, min(forNode, all/2))
	handshakes := min(maxHandshakes, (clients+7)/8)
	clients -= handshakes
	return Share{Limit: all, Clients: clients, Readers: clients - (clients+3)/4, Greeted: handshakes}
}

package fabric

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/pipes"
	"github.com/runlog/runlog/raftlog/transport"
)

// Fabric is a set of nodes and the links between them. The zero value is not usable; see [New].
type Fabric struct {
	mu    sync.Mutex
	nodes map[raft.ServerAddress]*pipes.Listener
	names map[raft.ServerAddress]raft.ServerAddress // see Point
	cut   map[link]bool
	conns map[link][]*lossyConn // one end of each connection since the link was last cut
	loses atomic.Value          // see Lose
}

// link is a pair of nodes, in the order of their addresses.
type link [2]raft.ServerAddress

func between(a, b raft.ServerAddress) link { return link{min(a, b), max(a, b)} }

// New returns a fabric without nodes. All links work.
func New() *Fabric {
	return &Fabric{
		nodes: map[raft.ServerAddress]*pipes.Listener{}, names: map[raft.ServerAddress]raft.ServerAddress{},
		cut: map[link]bool{}, conns: map[link][]*lossyConn{},
	}
}

// Join adds a node, and returns its network. It replaces an earlier node with the same address.
func (f *Fabric) Join(addr raft.ServerAddress) *transport.TCP {
	l := pipes.Listen(string(addr))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[addr] = l
	connect := func(ctx context.Context, to string) (net.Conn, error) {
		return f.connect(ctx, addr, raft.ServerAddress(to))
	}
	return transport.Over(l, connect, byAddress{}, slog.New(slog.DiscardHandler))
}

// byAddress stands for the handshake of Raft's connections. It checks only that the called node responds.
type byAddress struct{}

func (byAddress) Open(c net.Conn) error {
	if c.RemoteAddr().String() != string(transport.AddressOf(c)) {
		c.Close()
		return errors.New("another node answers")
	}
	return nil
}

func (byAddress) Accept(net.Conn) error { return nil }

// Point lets new connections to an address reach another node, as a stale name does. Open connections stay.
func (f *Fabric) Point(addr, node raft.ServerAddress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.names[addr] = node
}

var errNoRoute = errors.New("no route")

// connect opens a connection between two nodes.
func (f *Fabric) connect(ctx context.Context, from, to raft.ServerAddress) (net.Conn, error) {
	f.mu.Lock()
	to = cmp.Or(f.names[to], to)
	l, over := f.nodes[to], between(from, to)
	cut := f.cut[over]
	f.mu.Unlock()
	if l == nil || cut {
		return nil, errNoRoute
	}
	if f.lost(Packet{From: from, To: to, Dialer: from}) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	pipe, err := l.Dial(ctx)
	if err != nil {
		return nil, err
	}
	conn := &lossyConn{Conn: pipe, fabric: f, dialer: from, other: to}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cut[over] { // it was cut meanwhile
		conn.Close()
		return nil, errNoRoute
	}
	f.conns[over] = append(f.conns[over], conn)
	return conn, nil
}

// Cut cuts the link between two nodes, and closes its connections. [Fabric.Heal] of one of them restores it.
func (f *Fabric) Cut(a, b raft.ServerAddress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sever(between(a, b))
}

// sever cuts a link. The caller holds f.mu.
func (f *Fabric) sever(l link) {
	f.cut[l] = true
	for _, c := range f.conns[l] {
		c.Close()
	}
	delete(f.conns, l)
}

// Isolate cuts all links of a node. [Fabric.Heal] restores them.
func (f *Fabric) Isolate(addr raft.ServerAddress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other := range f.nodes {
		f.sever(between(addr, other))
	}
}

// Heal restores all links of a node.
func (f *Fabric) Heal(addr raft.ServerAddress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other := range f.nodes {
		delete(f.cut, between(addr, other))
	}
}

// Isolated reports whether every link of a node is cut.
func (f *Fabric) Isolated(addr raft.ServerAddress) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other := range f.nodes {
		if other != addr && !f.cut[between(addr, other)] {
			return false
		}
	}
	return true
}

// Drain waits for the goroutines that Raft leaves when the nodes have closed. They end with the timeouts of their messages,
// and a testing/synctest bubble must not end before them. In real time, Drain returns at once.
func (f *Fabric) Drain() {
	if time.Now().Year() == 2000 { // the clock of a bubble begins in this year
		time.Sleep(time.Minute)
	}
}

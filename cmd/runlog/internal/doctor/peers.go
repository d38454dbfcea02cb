package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
)

// This file checks the connections between nodes. It does the handshake with which a node identifies itself to its peers, and
// explains each way in which that can fail.

// peerTimeout limits how long a node may take to respond.
const peerTimeout = 4 * time.Second

// Handshake does a handshake with the node at addr, as raftlog.Meet does. It returns the identity of that node.
type Handshake func(ctx context.Context, addr string, self raftlog.Greeting) (raftlog.Greeting, error)

// Peers does a handshake with each other member at its Raft address. self is the identity of this node. silence is the level of
// the finding for a member that does not respond. Before the first start of a cluster, this is normal.
func Peers(ctx context.Context, r *Report, self raftlog.Greeting, members []datadir.Member, silence Level, handshake Handshake) {
	members = slices.DeleteFunc(slices.Clone(members), func(m datadir.Member) bool { return m.ID == self.NodeID })
	identities, errs := make([]raftlog.Greeting, len(members)), make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, peerTimeout)
			defer cancel()
			identities[i], errs[i] = handshake(ctx, m.Raft, self)
		})
	}
	calls.Wait()
	for i, m := range members {
		reportPeer(r, m, identities[i], errs[i], self, silence)
	}
}

// Self checks the address at which the other nodes know this one. running says that a process uses this node's data
// directory, and configured is the address that the configuration gives the node. If a node responds at the known address
// although nothing uses the directory, that node uses another copy of it.
func Self(ctx context.Context, r *Report, self raftlog.Greeting, members []datadir.Member, configured string, running bool, handshake Handshake) {
	i := slices.IndexFunc(members, func(m datadir.Member) bool { return m.ID == self.NodeID })
	if i < 0 {
		return
	}
	known, subject := members[i].Raft, "node "+self.NodeID
	if !running {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		if identity, err := handshake(ctx, known, self); err == nil && identity.NodeID == self.NodeID {
			r.add(Problem, subject, "do not start this copy, because it lacks the newer writes. To move the node, stop it first, and copy its directory again",
				"%s is running already at %s, with another copy of this data directory", self.NodeID, known)
			return
		}
	}
	// The configuration can give the node another address than the one that is stored for it.
	if known != configured && len(members) == 1 {
		r.ok(subject, "its address changes from %s to %s. The only member stores that when it starts", known, configured)
	} else if known != configured {
		level := Problem
		_, knownPort, _ := net.SplitHostPort(known)
		if _, configuredPort, _ := net.SplitHostPort(configured); configuredPort == knownPort {
			level = Warning // the port is the same, and the two hosts can be two names of this machine
		}
		otherAddress(r, level, self.NodeID, known, configured)
	}
}

// reportPeer reports the result of the handshake with one member. theirs is that member's response, and self is what this node
// has sent.
func reportPeer(r *Report, m datadir.Member, theirs raftlog.Greeting, err error, self raftlog.Greeting, silence Level) {
	if err != nil {
		reportFailedHandshake(r, m, err, silence)
	} else {
		reportHandshake(r, m, theirs, self)
	}
}

// reportFailedHandshake explains why a member has not responded. silence is the level for a member that cannot be reached.
func reportFailedHandshake(r *Report, m datadir.Member, err error, silence Level) {
	subject := "node " + m.ID
	host, port, _ := net.SplitHostPort(m.Raft)
	var dnsErr *net.DNSError
	switch {
	case errors.As(err, &dnsErr):
		r.add(silence, subject, "getent hosts "+host, "the name %s has no address: %v", host, dnsErr)
	case errors.Is(err, syscall.ECONNREFUSED):
		r.add(silence, subject, "on "+m.ID+": sudo systemctl start runlog", "nothing listens on %s", m.Raft)
	// The connection ends in the handshake, as it does if only one side uses TLS.
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.As(err, new(tls.RecordHeaderError)):
		r.add(silence, subject, "start both nodes with --secure, or both without it",
			"%s closes connections of this node. Has only one of them --secure? %v", m.Raft, err)
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.CertificateInvalidError)), errors.As(err, new(x509.HostnameError)):
		r.add(Problem, subject, "runlog secure pki, then copy the folder of each node to it again", "this node does not trust the one at %s: %v", m.Raft, err)
	// The network works, but the bytes are no handshake. It may be an HTTP port.
	case !errors.As(err, new(net.Error)):
		r.add(Problem, subject, "correct the address of "+m.ID+": in --bootstrap, its Raft address comes before its HTTP address",
			"the program at %s does not respond like a node: %v", m.Raft, err)
	// Any other error of the network, such as a timeout.
	default:
		r.add(silence, subject, "nc -vz "+host+" "+port, "no node responds at %s. Is a firewall between the machines? %v", m.Raft, err)
	}
}

// reportHandshake compares the response of a member with what this node has sent.
func reportHandshake(r *Report, m datadir.Member, theirs, self raftlog.Greeting) {
	subject := "node " + m.ID
	switch {
	case theirs.NodeID != m.ID:
		r.add(Problem, subject, "correct the address in --bootstrap, or run: runlog cluster add "+m.ID, "the node at %s is %s, not %s", m.Raft, theirs.NodeID, m.ID)
	// Stranger: the peer knows this node's id with another data directory, as after the loss of a disk.
	case theirs.Stranger:
		r.add(Problem, subject, "check --data. If the right directory is lost: runlog cluster remove "+self.NodeID+", then start with --join",
			"%s rejects this node, because the cluster knows %s with another data directory", m.ID, self.NodeID)
	case theirs.ClusterID != "" && self.ClusterID != "" && theirs.ClusterID != self.ClusterID:
		r.add(Problem, subject, census.SplitAdvice, "%s and %s belong to different clusters: %s", m.ID, self.NodeID, theirs.Refused)
	// This node has no data yet. The peer has a cluster and has read its members (Opened), and this node is not one of them (Known).
	case theirs.ClusterID != "" && self.ClusterID == "" && theirs.Opened && !theirs.Known:
		r.add(Problem, subject, "start this node with --join URL instead of --bootstrap", "%s has cluster %s already, and %s is not in it", m.ID, theirs.ClusterID, self.NodeID)
	// Refused has any other reason for which the peer rejects this node.
	case theirs.Refused != "":
		r.add(Problem, subject, "runlog cluster status", "%s rejects this node: %s", m.ID, theirs.Refused)
	case theirs.Level != 0 && theirs.Level < event.LevelFloor:
		r.add(Problem, subject, "stop all nodes, upgrade them, and start them again", "%s supports level %d, and this version needs level %d", m.ID, theirs.Level, event.LevelFloor)
	case theirs.Version != "" && theirs.Version != self.Version:
		r.add(Warning, subject, "finish the upgrade: install the same version on all nodes", "responds at %s. Its version is %s, and this program's is %s", m.Raft, theirs.Version, self.Version)
	default:
		r.ok(subject, "%s", strings.TrimSpace("responds at "+m.Raft+". "+theirs.Version))
	}
}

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
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
)

// peerPatience limits how long a node may take to answer.
const peerPatience = 4 * time.Second

// Meet greets the node at addr, as raftlog.Meet does.
type Meet func(ctx context.Context, addr string, mine raftlog.Greeting) (raftlog.Greeting, error)

// Peers greets the other members at their addresses for nodes. mine describes this node. silence is the level of a member
// that does not answer: before the first start of a cluster this is normal.
func Peers(ctx context.Context, r *Report, mine raftlog.Greeting, members []datadir.Member, silence Level, meet Meet) {
	members = slices.DeleteFunc(slices.Clone(members), func(m datadir.Member) bool { return m.ID == mine.NodeID })
	answers, errs := make([]raftlog.Greeting, len(members)), make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, peerPatience)
			defer cancel()
			answers[i], errs[i] = meet(ctx, m.Raft, mine)
		})
	}
	calls.Wait()
	for i, m := range members {
		peer(r, m, answers[i], errs[i], mine, silence)
	}
}

// Self checks the address at which the other nodes know this one. running says that a process uses this node's data
// directory, and at is the address that the configuration gives the node. If a node answers at the known address although
// nothing uses the directory, that node uses another copy of it.
func Self(ctx context.Context, r *Report, mine raftlog.Greeting, members []datadir.Member, at string, running bool, meet Meet) {
	i := slices.IndexFunc(members, func(m datadir.Member) bool { return m.ID == mine.NodeID })
	if i < 0 {
		return
	}
	known, subject := members[i].Raft, "node "+mine.NodeID
	if !running {
		ctx, cancel := context.WithTimeout(ctx, peerPatience)
		defer cancel()
		if answer, err := meet(ctx, known, mine); err == nil && answer.NodeID == mine.NodeID {
			r.add(Problem, subject, "do not start this copy, because it lacks the newer writes. To move the node, stop it first, and copy its directory again",
				"%s is running already at %s, with another copy of this data directory", mine.NodeID, known)
			return
		}
	}
	if known != at && len(members) == 1 {
		r.ok(subject, "its address changes from %s to %s. The only member stores that when it starts", known, at)
	} else if known != at {
		level := Problem
		_, was, _ := net.SplitHostPort(known)
		if _, now, _ := net.SplitHostPort(at); now == was {
			level = Warning // both hosts can lead to this machine
		}
		otherAddress(r, level, mine.NodeID, known, at)
	}
}

// peer reports the answer of one member.
func peer(r *Report, m datadir.Member, theirs raftlog.Greeting, err error, mine raftlog.Greeting, silence Level) {
	subject := "node " + m.ID
	host, port, _ := net.SplitHostPort(m.Raft)
	var unknown *net.DNSError
	switch {
	case errors.As(err, &unknown):
		r.add(silence, subject, "getent hosts "+host, "the name %s has no address: %v", host, unknown)
	case errors.Is(err, syscall.ECONNREFUSED):
		r.add(silence, subject, "on "+m.ID+": sudo systemctl start runlog", "nothing listens on %s", m.Raft)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.As(err, new(tls.RecordHeaderError)):
		r.add(silence, subject, "start both nodes with --secure, or both without it",
			"%s closes connections of this node. Has only one of them --secure? %v", m.Raft, err)
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(x509.CertificateInvalidError)), errors.As(err, new(x509.HostnameError)):
		r.add(Problem, subject, "runlog secure pki, then copy the folder of each node to it again", "this node does not trust the one at %s: %v", m.Raft, err)
	case err != nil && !errors.As(err, new(net.Error)):
		r.add(Problem, subject, "correct the address of "+m.ID+": in --bootstrap, its Raft address comes before its HTTP address",
			"the program at %s does not respond like a node: %v", m.Raft, err)
	case err != nil:
		r.add(silence, subject, "nc -vz "+host+" "+port, "no node responds at %s. Is a firewall between the machines? %v", m.Raft, err)
	case theirs.NodeID != m.ID:
		r.add(Problem, subject, "correct the address in --bootstrap, or run: runlog cluster add "+m.ID, "the node at %s is %s, not %s", m.Raft, theirs.NodeID, m.ID)
	case theirs.Stranger:
		r.add(Problem, subject, "check --data. If the right directory is lost: runlog cluster remove "+mine.NodeID+", then start with --join",
			"%s rejects this node, because the cluster knows %s with another data directory", m.ID, mine.NodeID)
	case theirs.ClusterID != "" && mine.ClusterID != "" && theirs.ClusterID != mine.ClusterID:
		r.add(Problem, subject, census.SplitAdvice, "%s and %s belong to different clusters: %s", m.ID, mine.NodeID, theirs.Refused)
	case theirs.ClusterID != "" && mine.ClusterID == "" && theirs.Opened && !theirs.Known:
		r.add(Problem, subject, "start this node with --join URL instead of --bootstrap", "%s has cluster %s already, and %s is not in it", m.ID, theirs.ClusterID, mine.NodeID)
	case theirs.Refused != "":
		r.add(Problem, subject, "runlog cluster status", "%s rejects this node: %s", m.ID, theirs.Refused)
	case theirs.Version != "" && theirs.Version != mine.Version:
		r.add(Warning, subject, "finish the upgrade: install the same version on all nodes", "responds at %s. Its version is %s, and this program's is %s", m.Raft, theirs.Version, mine.Version)
	default:
		r.ok(subject, "%s", strings.TrimSpace("responds at "+m.Raft+". "+theirs.Version))
	}
}

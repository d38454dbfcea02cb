package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
)

// checkAddresses rejects addresses that other machines can reach, unless the node is secure or --insecure is set.
func (c *serveCmd) checkAddresses() error {
	for _, a := range [][2]string{{"--http", c.HTTP}, {"--raft", c.Raft}} {
		flag, addr := a[0], a[1]
		if err := address.Check(addr); err != nil {
			return usageError(flag + " " + err.Error())
		}
		if !address.Loopback(addr) && c.Secure == nil && !c.Insecure {
			return usageError(fmt.Sprintf("%s %s can be reached from other machines: set --secure, so that they need a credential; --insecure allows it without one", flag, addr))
		}
	}
	if c.DebugAddr != "" && !address.Loopback(c.DebugAddr) {
		return usageError("--debug-addr must be a loopback address")
	}
	for _, a := range [][2]string{{"--advertise-http", c.AdvertiseHTTP}, {"--advertise-raft", c.AdvertiseRaft}} {
		flag, addr := a[0], a[1]
		if addr == "" {
			continue
		}
		if err := address.Check(addr); err != nil {
			return usageError(flag + " " + err.Error())
		}
		if address.Any(addr) {
			return usageError(fmt.Sprintf("%s %s is no address to connect to: use a name or an address of this machine", flag, addr))
		}
	}
	return nil
}

// advertise sets the addresses that the other nodes get for this one, unless flags have set them. They are the
// addresses on which it listens. If it listens on all addresses of its machine, it needs another one: that of its
// entry in --bootstrap, or the one that the cluster already knows.
func (c *serveCmd) advertise(ctx context.Context, members []raftlog.Member) error {
	var own raftlog.Member
	var raft, others []string
	for _, m := range members {
		raft = append(raft, m.Raft)
		if m.ID == c.ID {
			own = m
		} else {
			others = append(others, m.Raft)
		}
	}
	for _, u := range c.Join {
		if to, err := url.Parse(u); err == nil && to.Host != "" {
			others = append(others, to.Host)
		}
	}
	if c.AdvertiseHTTP == "" {
		c.AdvertiseHTTP = c.HTTP
		if address.Any(c.HTTP) && own.HTTP != "" && !address.Loopback(own.HTTP) {
			c.AdvertiseHTTP = own.HTTP
		}
	}
	if c.AdvertiseRaft == "" {
		c.AdvertiseRaft = c.Raft
		for _, known := range append([]datadir.Member{{ID: c.ID, Raft: own.Raft}}, datadir.ReadCluster(c.Data).Members...) {
			if address.Any(c.AdvertiseRaft) && known.ID == c.ID && known.Raft != "" {
				c.AdvertiseRaft = known.Raft
			}
		}
	}
	return checkReach(ctx, c.AdvertiseRaft, raft, others)
}

// checkReach returns an error if the nodes cannot reach each other. An address like 127.0.0.1 or 0.0.0.0 leads each
// machine to itself. It works only if all nodes are on one machine. own is this node's address for the others, raft
// has the addresses of --bootstrap, and others has an address of each other node that is known.
func checkReach(ctx context.Context, own string, raft, others []string) error {
	leadsHome := func(addr string) bool { return address.Any(addr) || address.Loopback(addr) }
	home := slices.IndexFunc(raft, leadsHome)
	if !leadsHome(own) && home < 0 {
		return nil
	}
	for _, other := range others {
		if onThisMachine(ctx, other) {
			continue
		}
		if leadsHome(own) {
			return usageError(fmt.Sprintf("%s leads every machine to itself, so the node at %s cannot reach this one: set --advertise-raft to a name or an address that the other machines can reach", own, other))
		}
		return usageError(fmt.Sprintf("--bootstrap: %s leads every machine to itself, and %s is another machine: use a name or an address that all machines can reach", raft[home], other))
	}
	return nil
}

// reachable returns an address at which this machine reaches a listener on addr.
func reachable(addr string) string {
	if _, port, err := net.SplitHostPort(addr); err == nil && address.Any(addr) {
		return net.JoinHostPort("localhost", port)
	}
	return addr
}

// lookUpFor limits the time to look up the name of another node.
const lookUpFor = 2 * time.Second

// onThisMachine reports whether addr, host:port or a host, is an address of this machine. A name without an address
// counts as another machine, because that one may not be running yet.
func onThisMachine(ctx context.Context, addr string) bool {
	if address.Loopback(addr) || address.Any(addr) {
		return true
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpFor)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return false
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return true // unknown: the node may work
	}
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr().Unmap() == ip.Unmap()
		})
	})
}

package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Node is a node with the hosts at which clients and other nodes reach it.
type Node struct {
	ID    string `json:"id"`
	Hosts []Host `json:"hosts"` // never empty. Clients use the first one
}

// defaultPort is the port of `serve --http`.
const defaultPort = "4437"

// Host is a name or an IP address with the port for HTTP.
type Host struct{ name, port string }

// String returns host:port.
func (h Host) String() string { return net.JoinHostPort(h.name, h.port) }

// MarshalText implements encoding.TextMarshaler.
func (h Host) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// A name as in DNS, or as in /etc/hosts. Certificates cannot have other characters.
var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$`)

// UnmarshalText reads HOST or HOST:PORT.
func (h *Host) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	name, port := strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"), defaultPort
	// A bare IPv6 address has colons too. So look for a port only if the whole text is no IP address.
	if _, err := netip.ParseAddr(name); err != nil {
		if n, p, err := net.SplitHostPort(s); err == nil {
			name, port = n, p
		}
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("%q has no valid port", s)
	}
	if ip, err := netip.ParseAddr(name); err == nil {
		if ip = ip.Unmap(); ip.IsUnspecified() || ip.Zone() != "" {
			return fmt.Errorf("%q is not an address at which other machines can reach the node", s)
		}
		*h = Host{ip.String(), port}
		return nil
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	if len(name) > 253 || !hostName.MatchString(name) {
		return fmt.Errorf("%q is not HOST or HOST:PORT, with a host name in ASCII or an IP address", s)
	}
	*h = Host{name, port}
	return nil
}

// addTo adds the host to a certificate.
func (h Host) addTo(c *x509.Certificate) {
	if ip := net.ParseIP(h.name); ip != nil {
		if !slices.ContainsFunc(c.IPAddresses, ip.Equal) {
			c.IPAddresses = append(c.IPAddresses, ip)
		}
	} else if !slices.Contains(c.DNSNames, h.name) {
		c.DNSNames = append(c.DNSNames, h.name)
	}
}

// ParseNodes parses the elements of a list ID=HOST[:PORT],…,ID=HOST[:PORT],…. An element without an id is another host of the
// node before it.
func ParseNodes(list []string) ([]Node, error) {
	var nodes []Node
	for _, s := range list {
		host := s
		if id, first, named := strings.Cut(s, "="); named {
			id, host = strings.TrimSpace(id), first
			if err := checkID(id); err != nil {
				return nil, err
			}
			if slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == id }) {
				return nil, fmt.Errorf("node %s is given twice", id)
			}
			nodes = append(nodes, Node{ID: id})
		} else if len(nodes) == 0 {
			return nil, fmt.Errorf("%q is not ID=HOST or ID=HOST:PORT", s)
		}
		n := &nodes[len(nodes)-1]
		var h Host
		if err := h.UnmarshalText([]byte(host)); err != nil {
			return nil, fmt.Errorf("node %s: %w", n.ID, err)
		}
		n.Hosts = append(n.Hosts, h)
	}
	return nodes, nil
}

// checkID returns an error if a node with this id cannot have a folder.
func checkID(id string) error {
	if id == "" || !filepath.IsLocal(id) || strings.ContainsAny(id, `/\`) || id == "." || id == FileAuthority || id == FileOperator {
		return fmt.Errorf("node id %q cannot be the name of a folder", id)
	}
	return nil
}

// checkAddresses returns an error if two nodes have the same first host. Only one process can listen there.
func checkAddresses(nodes []Node) error {
	taken := map[Host]string{}
	for _, n := range nodes {
		if len(n.Hosts) == 0 {
			return errors.New("node " + n.ID + " has no host")
		}
		if other, twice := taken[n.Hosts[0]]; twice {
			return fmt.Errorf("nodes %s and %s have the same address %s", other, n.ID, n.Hosts[0])
		}
		taken[n.Hosts[0]] = n.ID
	}
	return nil
}

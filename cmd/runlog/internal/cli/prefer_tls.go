package cli

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
)

// handshakeTimeout limits how long [PreferTLS] waits for silent nodes.
const handshakeTimeout = 2 * time.Second

// PreferTLS changes a server's address from http:// to https:// if the access file, which has the user's credential and the
// cluster's addresses, lists it with https://. The plain address is usually left in RUNLOG_SERVER from the time before the
// cluster was secure. But it is right for nodes with --plain-http. So the addresses change only if one of these nodes responds
// with TLS. access can be nil.
func PreferTLS(servers []string, access *client.Access) []string {
	if access == nil {
		return servers
	}
	secured := slices.Clone(servers)
	var hosts []string
	for i, server := range servers {
		host, plain := strings.CutPrefix(strings.TrimSuffix(server, "/"), "http://")
		if plain && slices.Contains(access.Servers, "https://"+host) {
			secured[i], hosts = "https://"+host, append(hosts, host)
		}
	}
	if len(hosts) > 0 && anyHasTLS(hosts) {
		return secured
	}
	return servers
}

// anyHasTLS reports whether a handshake succeeds at one of these addresses. It sends nothing else, and leaves the check of
// the certificate to the client: a wrong certificate must not cause a request without TLS.
func anyHasTLS(hosts []string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	var found atomic.Bool
	var dials sync.WaitGroup
	for _, host := range hosts {
		dials.Go(func() {
			if conn, err := dialer.DialContext(ctx, "tcp", host); err == nil {
				conn.Close()
				found.Store(true)
				cancel()
			}
		})
	}
	dials.Wait()
	return found.Load()
}

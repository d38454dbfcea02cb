package streams

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"
	"time"
)

// WebhookTargets defines the addresses to which webhooks can be sent. The zero value allows only public
// addresses over https. Otherwise anybody who can subscribe could reach the cluster's internal network
// (server-side request forgery).
type WebhookTargets struct {
	// Allow lists private or loopback networks that are allowed too, also over http.
	Allow []netip.Prefix
}

var errPrivateTarget = errors.New("webhook.url leads to an address that webhooks may not go to")

// allowed reports whether an address is allowed, and whether it is allowed without TLS.
func (t WebhookTargets) allowed(a netip.Addr) (ok, plain bool) {
	a = a.Unmap()
	for _, p := range t.Allow {
		if p.Contains(a) {
			return true, true
		}
	}
	public := a.IsGlobalUnicast() && !a.IsPrivate() && !sharedSpace.Contains(a) && !thisNetwork.Contains(a) && !nat64.Contains(a)
	return public, false
}

// Address ranges that are not private but also not public: RFC 6598, RFC 791, and RFC 6052, which can contain
// any IPv4 address.
var (
	sharedSpace = netip.MustParsePrefix("100.64.0.0/10")
	thisNetwork = netip.MustParsePrefix("0.0.0.0/8")
	nat64       = netip.MustParsePrefix("64:ff9b::/96")
)

// checkURL rejects a URL that is certainly not allowed. The addresses of a host name are checked when the
// connection is made.
func (t WebhookTargets) checkURL(raw string) error {
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" || u.User != nil || u.Fragment != "" {
		return errors.New("webhook.url is not a URL to post to")
	}
	host := u.Hostname()
	if host == "localhost" {
		host = "127.0.0.1"
	}
	ok, plain := true, false
	if a, err := netip.ParseAddr(host); err == nil {
		ok, plain = t.allowed(a)
	}
	switch {
	case !ok:
		return errPrivateTarget
	case u.Scheme == "https", u.Scheme == "http" && plain:
		return nil
	}
	return errors.New("webhook.url must use https")
}

// connectTimeout is the time limit for a connection to a receiver, and for its handshake.
const connectTimeout = 10 * time.Second

// client returns an HTTP client that connects only to allowed addresses, also after name resolution. It
// follows no redirects. Each request needs a time limit of its own.
func (t WebhookTargets) client() *http.Client {
	dialer := &net.Dialer{Timeout: connectTimeout, ControlContext: func(_ context.Context, _, address string, _ syscall.RawConn) error {
		a, err := netip.ParseAddrPort(address)
		if err != nil {
			return fmt.Errorf("webhook: %w", err)
		}
		if ok, _ := t.allowed(a.Addr()); !ok {
			return errPrivateTarget
		}
		return nil
	}}
	return &http.Client{
		Transport: &http.Transport{
			DialContext: dialer.DialContext, TLSHandshakeTimeout: connectTimeout, MaxIdleConns: 100, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

package streams

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"syscall"
	"time"
)

// WebhookTargets defines the addresses to which webhooks can be sent. Without such a limit, anybody who can subscribe could
// reach the cluster's internal network (server-side request forgery). The zero value allows only public addresses over https.
type WebhookTargets struct {
	// Allow lists private or loopback networks that are allowed too, also over http.
	Allow []netip.Prefix
}

var (
	errPrivateTarget = errors.New("webhook.url leads to an address that is not public, and not in a network of --webhook-allow")
	errPlainTarget   = errors.New("webhook.url must use https, unless its address is in a network of --webhook-allow")
)

// checkAddress rejects an address to which no webhook may go with this scheme.
func (t WebhookTargets) checkAddress(scheme string, a netip.Addr) error {
	a = a.Unmap()
	switch {
	case slices.ContainsFunc(t.Allow, func(p netip.Prefix) bool { return p.Contains(a) }):
		return nil
	case !a.IsGlobalUnicast(), a.IsPrivate(), sharedSpace.Contains(a), thisNetwork.Contains(a), nat64.Contains(a):
		return errPrivateTarget
	case scheme != "https":
		return errPlainTarget
	}
	return nil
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
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil || u.Fragment != "" {
		return errors.New("webhook.url is not a URL to post to")
	}
	host := u.Hostname()
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return t.checkAddress(u.Scheme, a)
	}
	if u.Scheme == "http" && len(t.Allow) == 0 {
		return errPlainTarget
	}
	return nil
}

// connectTimeout is the time limit for a connection to a receiver, and for its handshake.
const connectTimeout = 10 * time.Second

// client returns an HTTP client that connects only to allowed addresses, also after name resolution. It
// follows no redirects. Each request needs a time limit of its own.
func (t WebhookTargets) client() *http.Client {
	transports := make(byScheme)
	for _, scheme := range []string{"http", "https"} {
		transports[scheme] = &http.Transport{
			DialContext: t.dialer(scheme).DialContext, TLSHandshakeTimeout: connectTimeout, MaxIdleConns: 100, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true,
		}
	}
	return &http.Client{Transport: transports, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// dialer checks each address just before it connects. So a name cannot get another address after the check.
func (t WebhookTargets) dialer(scheme string) *net.Dialer {
	return &net.Dialer{Timeout: connectTimeout, Control: func(_, address string, _ syscall.RawConn) error {
		a, err := netip.ParseAddrPort(address)
		if err != nil {
			return fmt.Errorf("webhook: %w", err)
		}
		return t.checkAddress(scheme, a.Addr())
	}}
}

// byScheme has a transport for each scheme that checkURL accepts, because a dialer does not see the request.
type byScheme map[string]*http.Transport

func (all byScheme) RoundTrip(r *http.Request) (*http.Response, error) {
	return all[r.URL.Scheme].RoundTrip(r)
}

func (all byScheme) CloseIdleConnections() {
	for _, transport := range all {
		transport.CloseIdleConnections()
	}
}

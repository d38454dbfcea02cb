package gateway

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Origin is the origin of a web page, as browsers send it: https://app.example.com or http://10.0.0.7:8080.
type Origin struct {
	text string // scheme, host and port in lower case
	host string
}

var errOrigin = errors.New("is not the origin of a web page, such as https://app.example.com")

// UnmarshalText reads an origin. A path after it is an error, except for a single slash.
func (o *Origin) UnmarshalText(text []byte) error {
	s := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(string(text)), "/"))
	u, err := url.Parse(s)
	if err != nil || u.Scheme == "" || u.Hostname() == "" || u.Scheme+"://"+u.Host != s {
		return errOrigin
	}
	if u.Scheme == "https" && u.Port() == "443" || u.Scheme == "http" && u.Port() == "80" {
		s = s[:strings.LastIndexByte(s, ':')] // browsers omit the default port
	}
	*o = Origin{s, u.Hostname()}
	return nil
}

// String returns the origin as browsers send it.
func (o Origin) String() string { return o.text }

// isOneOf reports whether the value of an Origin header is one of the known origins. Scheme and host ignore case.
func isOneOf(origin string, known []Origin) bool {
	return slices.ContainsFunc(known, func(o Origin) bool { return strings.EqualFold(o.text, origin) })
}

// isLoopbackOrigin reports whether only this machine can serve pages of an origin. Browsers send "null" for
// pages without an origin; the result is then false.
func isLoopbackOrigin(origin string) bool {
	_, host, ok := strings.Cut(origin, "://")
	return ok && isLoopbackHost(hostname(host))
}

// isLoopbackHost reports whether a name or an address always means the local machine.
func isLoopbackHost(host string) bool {
	if a, err := netip.ParseAddr(host); err == nil {
		a = a.Unmap()
		return a.IsLoopback() || a.IsUnspecified() // some development servers call themselves 0.0.0.0
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return host == "localhost" || strings.HasSuffix(host, ".localhost") // RFC 6761, 6.3
}

// hostname returns host:port without the port, and an IPv6 address without brackets.
func hostname(hostport string) string {
	if host, _, err := net.SplitHostPort(hostport); err == nil {
		return host
	}
	return strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
}

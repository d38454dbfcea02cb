package client

import (
	"crypto/tls"
	"errors"
	"net"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/webproxy"
)

// A call makes several attempts, but returns only one error. This file chooses it.

// mostInformative returns the error that a call reports after one more attempt has failed. An error response says more
// than a node that is down, or than a last attempt that had too little time.
func mostInformative(earlier, last error) error {
	switch {
	case isProblem(last):
		// The newest error response wins.
		return last
	case explainsSilence(earlier), errors.Is(earlier, ErrUpgradePending): // a node that is down can be why the level stays
		return earlier
	case isProblem(earlier), errors.As(earlier, new(*tls.CertificateVerificationError)), errors.Is(earlier, errSilent):
		// The earlier server was at least reached. That says more than a last attempt that got no connection, or timed out
		// (errSilent).
		if isUnconnected(last) || errors.Is(last, errSilent) {
			return earlier
		}
	}
	return last
}

// explainsSilence reports whether an error also tells why later attempts get no response: the archive or a proxy is at fault.
func explainsSilence(err error) bool {
	return errors.Is(err, event.ErrArchiveUnavailable) || asProxyResponse(err) != nil
}

// isProblem reports whether an attempt has got an error response.
func isProblem(err error) bool { return errors.As(err, new(*Problem)) }

// isUnconnected reports whether an attempt has got no connection.
func isUnconnected(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// withProxy adds to the error of an attempt which HTTP proxy the environment has chosen for server at, because that proxy
// may be the cause. It adds nothing if the error is the response of a node, or if the program has passed an HTTP client.
func (s *servers) withProxy(at uint32, err error) error {
	if !s.hasDefaultTransport || isProblem(err) && asProxyResponse(err) == nil || errors.As(err, new(event.Refusal)) || errors.Is(err, ErrUpgradePending) {
		return err
	}
	return webproxy.Explain(err, s.all[at])
}

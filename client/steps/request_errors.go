package steps

import (
	"errors"
	"net/http"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file classifies the errors of a host's requests, so that it knows whether to retry, to fail one step, or to give the run up.

// isTransient reports whether the same call can succeed later.
func isTransient(err error) bool {
	// ErrCallInDoubt means that a proxy rejects the creation of a child run for good, although an earlier attempt may have got
	// through. It comes with ErrOutcomeUnknown, which would be retried below.
	if isRefusal(err) || errors.Is(err, client.ErrCallInDoubt) {
		return false
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code != "" { // without a code, it is a proxy response
		return p.Status >= http.StatusInternalServerError || p.Status == http.StatusTooManyRequests || p.Status == http.StatusRequestTimeout
	}
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

// isRefusal reports whether the cluster's rules have decided that nothing is written, for whatever reason.
func isRefusal(err error) bool {
	_, ok := errors.AsType[event.Refusal](err)
	return ok
}

// isRejected reports whether the events of an append are at fault, and not the host or the cluster.
func isRejected(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok { // status 413 can also come from a reverse proxy with a lower limit
		return p.Status == http.StatusRequestEntityTooLarge && !errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrUnavailable)
	}
	return errors.Is(err, event.ErrInvalidEvent) || errors.Is(err, event.ErrTooLarge)
}

// isLost reports whether the host can never write to the run again.
func isLost(err error) bool {
	return errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded) || errors.Is(err, event.ErrRunDeleted)
}

package streams

import (
	"errors"
	"net/http"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/response"
)

// controlError is an error of the control routes below /v1/stream/__ds/, which manage subscriptions. They use the form and the
// codes of the Durable Streams protocol. Package response has the table of all other errors.
type controlError struct {
	code    string // one of controlStatuses
	message string
	claimed *event.WakeClaimed // a field of ALREADY_CLAIMED
}

// Error returns the message. It is suitable for clients.
func (e *controlError) Error() string { return e.message }

func badControl(message string) error {
	return &controlError{code: "INVALID_REQUEST", message: message}
}

// controlStatuses is the only table from the protocol's codes to statuses.
var controlStatuses = map[string]int{
	unauthenticated:               http.StatusUnauthorized,
	forbidden:                     http.StatusForbidden,
	"INVALID_REQUEST":             http.StatusBadRequest,
	"WEBHOOK_URL_REJECTED":        http.StatusBadRequest,
	"TOKEN_INVALID":               http.StatusUnauthorized,
	"TOKEN_EXPIRED":               http.StatusUnauthorized,
	"SUBSCRIPTION_NOT_FOUND":      http.StatusNotFound,
	"SUBSCRIPTION_ALREADY_EXISTS": http.StatusConflict,
	"FENCED":                      http.StatusConflict,
	"ALREADY_CLAIMED":             http.StatusConflict,
	"NO_PENDING_WORK":             http.StatusConflict,
	"INVALID_OFFSET":              http.StatusConflict,
}

// The codes for callers without the right credential.
const (
	unauthenticated = "UNAUTHENTICATED"
	forbidden       = "FORBIDDEN"
)

// controlErrorOf returns err in the protocol's form, or nil if the protocol has no form for it.
func controlErrorOf(err error) *controlError {
	var known *controlError
	if errors.As(err, &known) || err == nil {
		return known
	}
	switch {
	case errors.As(err, new(*access.Unauthenticated)):
		return &controlError{code: unauthenticated, message: err.Error()}
	case errors.As(err, new(*access.Forbidden)):
		return &controlError{code: forbidden, message: err.Error()}
	}
	for _, c := range []struct {
		err  error
		code string
	}{
		{response.ErrNoRoute, "SUBSCRIPTION_NOT_FOUND"},
		{event.ErrSubscriptionNotFound, "SUBSCRIPTION_NOT_FOUND"},
		{event.ErrSubscriptionExists, "SUBSCRIPTION_ALREADY_EXISTS"},
		{event.ErrWakeFenced, "FENCED"},
		{event.ErrWakeClaimed, "ALREADY_CLAIMED"},
		{event.ErrNothingPending, "NO_PENDING_WORK"},
		{event.ErrBadAck, "INVALID_OFFSET"},
	} {
		if errors.Is(err, c.err) {
			e := &controlError{code: c.code, message: err.Error()}
			errors.As(err, &e.claimed)
			return e
		}
	}
	return nil
}

// controlProblem is the JSON of a control error.
type controlProblem struct {
	Error struct {
		Code       string `json:"code"`
		Message    string `json:"message"`
		Holder     string `json:"current_holder,omitempty"`
		Generation uint64 `json:"generation,omitempty"`
	} `json:"error"`
}

func (e *controlError) problem() (p controlProblem) {
	p.Error.Code, p.Error.Message = e.code, e.message
	if e.claimed != nil {
		p.Error.Holder, p.Error.Generation = e.claimed.Holder, e.claimed.Generation
	}
	return p
}

package access

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
)

// This file has the errors of access control: [Unauthenticated] (401) and [Forbidden] (403).

// Unauthenticated is the error of a request without a valid credential.
type Unauthenticated struct {
	Reason string `json:"reason"` // missing, invalid or expired
	detail string // what exactly is wrong, or ""
}

var (
	errMissing = &Unauthenticated{Reason: "missing"}
	errInvalid = &Unauthenticated{Reason: "invalid"}
	errExpired = &Unauthenticated{Reason: "expired"}

	errKeyInURL = invalid("a key is not accepted in a URL, because URLs are logged: send it in Authorization: Bearer, or use a ticket")
	errForm     = invalid("the credential has a wrong form: send Authorization: Bearer with a key or a ticket")
	errTooEarly = invalid("the ticket is not valid yet: compare the clock of the program that signed it with the clock of this node")
)

// invalid returns an error that says what is wrong with a credential. The text must not help to guess one: it is about the
// form, or about a ticket with a correct signature.
func invalid(detail string) *Unauthenticated { return &Unauthenticated{"invalid", detail} }

// Error returns the reason.
func (e *Unauthenticated) Error() string {
	switch {
	case e.detail != "":
		return e.detail
	case e.Reason == "missing":
		return "send a key or a ticket in Authorization: Bearer"
	case e.Reason == "expired":
		return "the credential has expired"
	}
	return "the credential is not valid"
}

// Problem returns the problem's code and fields.
func (e *Unauthenticated) Problem() (code string, fields any) { return response.CodeUnauthenticated, e }

// Forbidden is the error of a request that the caller's credential does not allow. It depends only on the request and
// the credential.
type Forbidden struct {
	Needs any `json:"needs"` // what is missing: an event.Grant, or "key" if a ticket cannot do this at all
	// A grant can prescribe the values of some fields of a request. If the request has another value, Member names that field.
	Member string `json:"member,omitempty"`
	reason string // replaces the usual text
}

// WithRemedy adds to a [*Forbidden] what the caller can do instead. It returns other errors as they are.
func WithRemedy(err error, remedy string) error {
	e, ok := errors.AsType[*Forbidden](err)
	if !ok {
		return err
	}
	return &Forbidden{Needs: e.Needs, Member: e.Member, reason: e.Error() + "; " + remedy}
}

// Error returns what is missing.
func (e *Forbidden) Error() string {
	if e.reason != "" {
		return e.reason
	}
	g, ok := e.Needs.(event.Grant)
	if !ok {
		return "this needs a key; a ticket is not enough"
	}
	return "the credential, or the key that created it, does not allow: " + g.String()
}

// Problem returns the problem's code and fields.
func (e *Forbidden) Problem() (code string, fields any) { return response.CodeForbidden, e }

// Hidden reports whether an error says that the caller may not see an object, or that there is none.
func Hidden(err error) bool {
	return errors.As(err, new(*Forbidden)) || errors.Is(err, event.ErrRunNotFound)
}

const needsKey = "key"

var errNeedsKey = &Forbidden{Needs: needsKey}

// lacks returns the error for a caller that lacks a permission (verb), such as read, on the run, thread, stream or prefix in g.
func lacks(g event.Grant, verb event.Verb) error {
	g.May = []event.Verb{verb}
	return &Forbidden{Needs: g}
}

// lacksWhole is for a permission on the whole cluster. The next three are for a permission on one object.
func lacksWhole(verb event.Verb) error               { return lacks(event.Grant{}, verb) }
func lacksRun(verb event.Verb, id event.RunID) error { return lacks(event.Grant{Run: id}, verb) }
func lacksThread(verb event.Verb, id event.ThreadID) error {
	return lacks(event.Grant{Thread: id}, verb)
}
func lacksStream(verb event.Verb, name event.StreamName) error {
	return lacks(event.Grant{Stream: name}, verb)
}

// lacksPrefix returns the error for a missing prefix grant. It suggests the id's tenant as the prefix, or the empty prefix if
// the id has no tenant.
func lacksPrefix[T ~string](verb event.Verb, id T) error {
	tenant := event.Tenant(id)
	return lacks(event.Grant{Prefix: &tenant}, verb)
}

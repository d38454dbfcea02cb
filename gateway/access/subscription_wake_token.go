package access

import (
	"context"
	"errors"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
)

// A subscription of the Durable Streams protocol notifies its consumer of new messages. Such a notification, a "wake", has a
// token, with which the consumer acknowledges it. This file ties that token to a credential, so that revoking the credential also
// ends the token.
//
// A credential is an access key, or a short-lived ticket that was made with one. The cluster stores a key's public "half", and a
// rotation gives the key a new one.

// Sponsor names the credential for which the token of a wake was made. The token contains it, and is valid only as long as
// this credential. The zero value names none.
type Sponsor struct {
	Key event.KeyID `json:"key,omitempty"`
	// Half is the public half of the key, so that the token ends when a rotation ends this half. If it is empty, the token
	// survives rotations, as the key's subscriptions do.
	Half []byte `json:"half,omitempty"`
	// Until is the end of a ticket, in seconds since 1970. It is 0 for a key.
	Until int64 `json:"until,omitempty"`
}

// SponsorOf returns the credential of the request with this context.
func SponsorOf(ctx context.Context) Sponsor {
	s, _ := ctx.Value(sessionKey{}).(*session)
	if s == nil || s.credential == nil {
		return Sponsor{}
	}
	public := s.credential.public
	sponsor := Sponsor{Key: s.credential.key, Half: public[:]}
	if s.credential.ticket != nil {
		sponsor.Until = s.credential.until.Unix()
	}
	return sponsor
}

// WokenFor says that the request has the token of a subscription's wake, which was checked. The token allows only to
// acknowledge this wake. If its sponsor has expired or was revoked, the error is an [*Unauthenticated]. If that happens
// later, the request ends like any other of the sponsor. The node's keys must be current.
func WokenFor(c *gin.Context, sponsor Sponsor) error {
	s, _ := c.Request.Context().Value(sessionKey{}).(*session)
	if s == nil {
		return nil
	}
	who := &Caller{Key: sponsor.Key, hasWakeToken: true, checker: s.checker}
	// The token names no key, for example because a root key has created the subscription. No credential can end it.
	if sponsor.Key == "" {
		s.caller, s.identified = who, true
		return nil
	}
	cred, err := s.checker.credentialOf(sponsor)
	if err != nil {
		return err
	}
	s.caller, s.identified = who, true
	s.watch(cred) // the request ends when the credential does
	return nil
}

// credentialOf returns a credential that ends together with a sponsor, or an error if the sponsor has ended.
func (k *Checker) credentialOf(sponsor Sponsor) (*credential, error) {
	halves := k.publicKeys(sponsor.Key)
	if len(halves) == 0 {
		return nil, errInvalid
	}
	cred := &credential{key: sponsor.Key, public: halves[0]} // the key's current public half
	copy(cred.public[:], sponsor.Half)                       // if the sponsor names a half, that one counts instead
	if sponsor.Until != 0 {
		cred.until = time.Unix(sponsor.Until, 0)
	}
	_, err := k.allowed(cred, k.now())
	if errors.Is(err, errUnknownKey) {
		err = errInvalid
	}
	return cred, err
}

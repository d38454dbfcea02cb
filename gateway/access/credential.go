package access

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/golang-jwt/jwt/v5"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
)

// This file verifies credentials, computes what they allow, and signs tickets. An access key is an Ed25519 private key,
// of which the cluster stores only the public half. A ticket is a JWT that an access key has signed.
//
// A rotation gives a key a new Ed25519 key pair under the same id. The old public half stays valid for a grace period, so a key
// can have several. A root key is in the files of each node instead of the replicated state, and may do everything.

// Limits of tickets.
const (
	// MaxTicketLife is the longest time between a ticket's iat and its exp.
	MaxTicketLife = 24 * time.Hour
	// clockSkew is how far a ticket's iat can be ahead of this node's clock.
	clockSkew = 30 * time.Second
	// maxCredentialBytes limits the text of a credential.
	maxCredentialBytes = 16 << 10
	// MaxSubjectBytes limits a ticket's sub.
	MaxSubjectBytes = 256
)

// credential is a key or a ticket whose text was verified. Whether it is still valid is decided for each request: see
// [Checker.allowed].
type credential struct {
	id     [sha256.Size]byte // of the text
	key    event.KeyID
	public command.PublicKey // the public half of the key, or of the key that signed the ticket

	ticket        permission // nil: the credential is the key itself
	subject       string
	begins, until time.Time // of a ticket

	last atomic.Pointer[allowance] // the cached result of Checker.allowed
}

// claims are the content of a ticket.
type claims struct {
	Grants json.RawMessage `json:"grants"`
	jwt.RegisteredClaims
}

// tickets reads the form and the signature of tickets. The times are checked for each request.
var tickets = jwt.NewParser(jwt.WithValidMethods([]string{jwt.SigningMethodEdDSA.Alg()}), jwt.WithStrictDecoding(), jwt.WithoutClaimsValidation())

// errUnknownKey says that no key on this node fits the credential. Another node may know one.
var errUnknownKey = errors.New("no key fits the credential")

// read verifies the text of a credential with the keys that this node knows.
func (k *Checker) read(text string) (*credential, error) {
	switch {
	case len(text) > maxCredentialBytes:
		return nil, errInvalid
	// extractCredential uses this placeholder for a malformed credential, such as one with another scheme than Bearer.
	case text == wrongForm:
		return nil, errForm
	case accesskey.HasPrefix(text):
		return k.readKey(text)
	}
	return k.readTicket(text)
}

func (k *Checker) readKey(text string) (*credential, error) {
	key, err := accesskey.Parse(text)
	if err != nil {
		return nil, errInvalid
	}
	cred := &credential{id: hashOf(text), key: key.ID, public: key.Public()}
	if slices.Contains(k.publicKeys(key.ID), cred.public) {
		return cred, nil
	}
	return nil, errUnknownKey
}

// readTicket verifies the signature of a ticket, and reads its claims. The header field kid names the signing key.
func (k *Checker) readTicket(text string) (*credential, error) {
	cred := &credential{id: hashOf(text)}
	var content claims
	unknown := false
	find := func(t *jwt.Token) (any, error) {
		id, _ := t.Header["kid"].(string)
		// The header crit lists extensions of JWT that a reader must understand. runlog knows none.
		if _, critical := t.Header["crit"]; critical || !accesskey.CheckID(id) {
			return nil, errInvalid
		}
		cred.key = event.KeyID(id)
		set := jwt.VerificationKeySet{}
		for _, half := range k.publicKeys(cred.key) {
			set.Keys = append(set.Keys, ed25519.PublicKey(half[:]))
		}
		unknown = len(set.Keys) == 0
		return set, nil
	}
	token, err := tickets.ParseWithClaims(text, &content, find)
	switch {
	// This node lacks the key, or none of its halves fits the signature. The key can have been created or rotated a moment
	// ago, so the caller may try again after the node has caught up.
	case unknown, errors.Is(err, jwt.ErrTokenSignatureInvalid) && cred.key != "":
		return nil, errUnknownKey
	case err != nil:
		return nil, errInvalid
	}
	if err := cred.fill(&content); err != nil {
		return nil, err
	}
	// The JWT library does not say which half has matched. It is needed, because the ticket ends together with that half.
	signed, _, _ := cutLast(text, '.')
	for _, half := range k.publicKeys(cred.key) {
		if token.Method.Verify(signed, token.Signature, ed25519.PublicKey(half[:])) == nil {
			cred.public = half
			return cred, nil
		}
	}
	return nil, errUnknownKey // the key has changed since the signature was verified above
}

// fill checks the claims of a ticket with a valid signature, and copies them into c.
func (c *credential) fill(content *claims) error {
	switch {
	case content.ExpiresAt == nil || content.IssuedAt == nil:
		return invalid("the ticket needs the claims iat and exp, in seconds")
	case len(content.Subject) > MaxSubjectBytes:
		return invalid(fmt.Sprintf("the ticket's sub is longer than %d bytes", MaxSubjectBytes))
	}
	grants, err := event.ParseGrants(content.Grants)
	if err != nil {
		return invalid("the ticket's grants " + err.Error())
	}
	c.ticket, c.subject = grants, content.Subject
	c.begins, c.until = content.IssuedAt.Time, content.ExpiresAt.Time
	if content.NotBefore != nil && content.NotBefore.After(c.begins) {
		c.begins = content.NotBefore.Time
	}
	if c.until.Sub(content.IssuedAt.Time) > MaxTicketLife {
		return invalid("the ticket's exp is more than 24 h after its iat")
	}
	return nil
}

// publicKeys returns the public halves of a key. It includes those that a rotation has replaced, so that an expired
// credential can be told from a wrong one.
func (k *Checker) publicKeys(id event.KeyID) []command.PublicKey {
	if root, ok := k.root(id); ok {
		return []command.PublicKey{root}
	}
	key := k.key(id)
	if key == nil {
		return nil
	}
	publicKeys := make([]command.PublicKey, len(key.Halves))
	for i, h := range key.Halves {
		publicKeys[i] = h.Public
	}
	return publicKeys
}

func (k *Checker) root(id event.KeyID) (command.PublicKey, bool) {
	public, ok := k.cfg.Roots.RootKey(string(id))
	if !ok || len(public) != ed25519.PublicKeySize {
		return command.PublicKey{}, false
	}
	return command.PublicKey(public), true
}

// key returns a key in this node's state, or nil.
func (k *Checker) key(id event.KeyID) *command.Key {
	if node := k.node.Load(); node != nil {
		return node.Keys.AccessKey(id)
	}
	return nil
}

// allowance is what a credential allows as long as its keys do not change.
type allowance struct {
	key, creator *command.Key // in the node's state. nil: a root key has no creator and is not in the state
	all          []permission // of the ticket, of its key, and of the key's creator: each must allow a request
	expires      time.Time    // the earliest expiry of the three, or zero
}

// allowed returns what a credential allows now. It computes this only if a key has changed since the last call.
func (k *Checker) allowed(c *credential, now time.Time) (*allowance, error) {
	if c.ticket != nil && now.Add(clockSkew).Before(c.begins) {
		return nil, errTooEarly
	}
	// Find the key and its creator. For a root key, both stay nil. A key is not valid any more if its creator was revoked.
	var key, creator *command.Key
	if root, ok := k.root(c.key); ok {
		if root != c.public {
			return nil, errUnknownKey
		}
	} else if key = k.key(c.key); key == nil {
		return nil, errUnknownKey
	} else if key.Creator != "" {
		if creator = k.key(key.Creator); creator == nil {
			return nil, errUnknownKey
		}
	}
	// A key in the state is never changed, but replaced. So equal pointers mean that the cached allowance is still right.
	a := c.last.Load()
	if a == nil || a.key != key || a.creator != creator {
		if a = c.allowance(key, creator); a == nil {
			return nil, errUnknownKey
		}
		c.last.Store(a)
	}
	if !a.expires.IsZero() && !now.Before(a.expires) {
		return nil, errExpired
	}
	return a, nil
}

// allowance combines the grants and the expiry times of the ticket, its key and the key's creator. key is nil for a root
// key. The result is nil if the key no longer has the public half with which the credential was verified.
func (c *credential) allowance(key, creator *command.Key) *allowance {
	a := &allowance{key: key, creator: creator, expires: c.until}
	if c.ticket != nil {
		a.all = append(a.all, c.ticket)
	}
	if key == nil {
		a.all = append(a.all, everything)
		return a
	}
	// ends moves the expiry to an earlier time, and never to a later one.
	ends := func(at event.Time) {
		if t := time.UnixMilli(int64(at)); a.expires.IsZero() || t.Before(a.expires) {
			a.expires = t
		}
	}
	half := slices.IndexFunc(key.Halves, func(h command.KeyHalf) bool { return h.Public == c.public })
	if half < 0 {
		return nil
	}
	// A half that a rotation has replaced is valid only until the end of its grace period.
	if until := key.Halves[half].Until; until != 0 {
		ends(until)
	}
	for _, k := range []*command.Key{key, creator} {
		if k == nil {
			continue
		}
		if k.ExpiresAt != nil {
			ends(*k.ExpiresAt)
		}
		a.all = append(a.all, permission(k.Grants))
	}
	return a
}

// verify returns the credential with this text and what it allows. If this node knows no key that fits, it first waits
// until its state includes everything committed: a key works on every node as soon as it exists.
func (k *Checker) verify(ctx context.Context, text string) (*credential, *allowance, error) {
	// Verifying a signature is expensive, so try two caches first: that of the connection, and that of the node.
	ofConnection, _ := ctx.Value(connectionKey{}).(*connectionCache)
	c := ofConnection.find(text)
	if c == nil {
		if c, _ = k.verified.Get(hashOf(text)); c != nil {
			ofConnection.store(text, c)
		}
	}
	if c != nil {
		if a, err := k.allowed(c, k.now()); !errors.Is(err, errUnknownKey) {
			return c, a, err
		}
	}
	// Verify the text at most twice. The second attempt comes after the node has caught up with the leader.
	for fresh := false; ; fresh = true {
		c, err := k.read(text)
		var a *allowance
		if err == nil {
			a, err = k.allowed(c, k.now())
		}
		switch {
		case err == nil:
			k.verified.Add(c.id, c)
			return c, a, nil
		case !errors.Is(err, errUnknownKey):
			return nil, nil, err
		case fresh:
			return nil, nil, errInvalid
		}
		if err := k.catchUp(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// hashOf returns the SHA-256 of a text. It does not allocate for a text as short as a key.
func hashOf(text string) [sha256.Size]byte {
	var short [64]byte
	return sha256.Sum256(append(short[:0], text...))
}

func cutLast(s string, sep byte) (before, after string, found bool) {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] == sep {
			return s[:i], s[i+1:], true
		}
	}
	return s, "", false
}

// Sign signs a ticket with the key that the request was sent with.
func Sign(c *gin.Context, grants []event.Grant, subject string, life time.Duration) (ticket string, expires time.Time, err error) {
	who := Of(c.Request.Context())
	now := time.Now()
	// The node has no access control, so there is no key. The caller gets an unsigned placeholder.
	if who == nil {
		ticket, err = openTicket(grants)
		return ticket, now.Add(life), err
	}
	if who.Ticket || who.Key == "" {
		return "", expires, errNeedsKey
	}
	text, err := extractCredential(c.Request)
	if err != nil {
		return "", expires, err
	}
	key, err := accesskey.Parse(text)
	if err != nil {
		return "", expires, errInvalid
	}
	if ticket, expires, err = NewTicket(key, grants, subject, now, life); len(ticket) > maxCredentialBytes {
		return "", expires, &event.TooLarge{What: "bytes of a ticket", Limit: maxCredentialBytes}
	}
	return ticket, expires, err
}

// NewTicket signs a ticket. Its times are in whole seconds, so it can be valid for up to a second more than life.
func NewTicket(key accesskey.Key, grants []event.Grant, subject string, now time.Time, life time.Duration) (ticket string, expires time.Time, err error) {
	raw, err := json.Marshal(grants)
	if err != nil {
		return "", expires, err
	}
	issued := now.Truncate(time.Second)
	expires = now.Add(life + time.Second - 1).Truncate(time.Second)
	if latest := issued.Add(MaxTicketLife); expires.After(latest) {
		expires = latest
	}
	t := jwt.NewWithClaims(jwt.SigningMethodEdDSA, &claims{raw, jwt.RegisteredClaims{
		Subject: subject, IssuedAt: jwt.NewNumericDate(issued), ExpiresAt: jwt.NewNumericDate(expires),
	}})
	t.Header["kid"] = string(key.ID)
	ticket, err = t.SignedString(key.Private)
	return ticket, expires, err
}

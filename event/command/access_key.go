package command

import (
	"crypto/ed25519"

	"github.com/runlog/runlog/event"
)

// PublicKey is the public half of an access key.
type PublicKey [ed25519.PublicKeySize]byte

// Key is an access key as the cluster stores it. A value is never changed, so it can be kept and read anywhere.
type Key struct {
	ID     event.KeyID
	Name   string
	Grants []event.Grant
	// Creator is the key that created this one. It is empty if a root key did.
	Creator   event.KeyID
	CreatedAt event.Time
	ExpiresAt *event.Time // by the clock of the node that gets a request; nil: never
	// Halves are the public halves, the current one first. A rotation gives the key a new secret, and so a new public half. The
	// halves that it has replaced stay valid for a while.
	//
	// Invariant: there is at least one.
	Halves []KeyHalf
}

// KeyHalf is one public half of a [Key].
type KeyHalf struct {
	Public PublicKey
	Until  event.Time // when a replaced half becomes invalid; 0: it is the current one
}

// Limits of keys. MaxKeys counts the keys of one creator.
const (
	MaxKeys      = 10_000
	MaxKeyHalves = 8
	MaxKeyName   = 256
)

package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the commands that create, rotate and revoke access keys, with their encoding. A key is an Ed25519 key pair,
// and its "public half" is the public key.

// CreateKey adds a key. The command has only its public half.
type CreateKey struct {
	ID      event.KeyID
	Name    string
	Grants  []event.Grant
	Creator event.KeyID // empty: a root key; if another creator was revoked meanwhile, the command is refused (KeyNotFound)
	Public  PublicKey
	// ExpiresAt is nil if the key does not expire.
	ExpiresAt *event.Time
}

// RotateKey replaces the public half of a key.
type RotateKey struct {
	ID     event.KeyID
	Public PublicKey
	// OldUntil is when the replaced half becomes invalid. 0 means at once, and then all earlier halves do, too.
	OldUntil event.Time
}

// RevokeKey removes a key, the keys that it created, and the subscriptions that any of them created. It is no error if
// the key does not exist.
type RevokeKey struct{ ID event.KeyID }

// ForgetKeys removes all keys and what they created. It is used when a cluster starts with the state of another one.
type ForgetKeys struct{}

// OwnedSubscribe is Subscribe for a caller with a key. The subscription ends when this key is revoked.
type OwnedSubscribe struct {
	Subscribe
	Owner event.KeyID
}

// Kind returns the command's number. A grant can fix values of the runs that its key creates, such as their agent. Such a key
// is stored with a kind of its own, and one that fixes the priority with another.
func (c *CreateKey) Kind() Kind {
	switch LevelOfGrants(c.Grants) {
	case LevelJobs:
		return KindCreateJobKey
	case LevelEndings:
		return KindCreateFixingKey
	}
	return KindCreateKey
}

// Kind returns the command's number.
func (RotateKey) Kind() Kind { return KindRotateKey }

// Kind returns the command's number.
func (RevokeKey) Kind() Kind { return KindRevokeKey }

// Kind returns the command's number.
func (ForgetKeys) Kind() Kind { return KindForgetKeys }

// Kind returns the command's number.
func (c *OwnedSubscribe) Kind() Kind {
	if c.Config.Ready != nil {
		return KindOwnedSubscribeReady
	}
	return KindOwnedSubscribe
}

// encode writes one of these kinds:
//
//   - CreateKey: id; name; grants; creator; public half, 32 bytes; expires at flag [varint]
//   - CreateFixingKey, CreateJobKey: as CreateKey. The first is for a grant that fixes values of runs, the second if these
//     include the priority
func (c *CreateKey) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = encoding.AppendBytes(dst, c.Name)
	dst = AppendGrants(dst, c.Grants)
	dst = encoding.AppendBytes(dst, c.Creator)
	dst = append(dst, c.Public[:]...)
	return appendOptionalMs(dst, (*int64)(c.ExpiresAt))
}

func decodeCreateKey(w *wireDecoder) Command {
	c := &CreateKey{ID: event.KeyID(w.Text()), Name: w.Text(), Grants: w.grants(), Creator: event.KeyID(w.Text())}
	copy(c.Public[:], w.Take(32))
	c.ExpiresAt = (*event.Time)(w.optionalMs())
	return c
}

// encode writes: id; new public half, 32 bytes; old half valid until varint, 0: invalid at once.
func (c RotateKey) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = append(dst, c.Public[:]...)
	return binary.AppendVarint(dst, int64(c.OldUntil))
}

func decodeRotateKey(w *wireDecoder) Command {
	c := RotateKey{ID: event.KeyID(w.Text())}
	copy(c.Public[:], w.Take(32))
	c.OldUntil = event.Time(w.Varint())
	return c
}

func (c RevokeKey) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.ID) }
func decodeRevokeKey(w *wireDecoder) Command { return RevokeKey{event.KeyID(w.Text())} }

func (ForgetKeys) encode(dst []byte) []byte { return dst }
func decodeForgetKeys(*wireDecoder) Command { return ForgetKeys{} }

// encode writes one of these kinds:
//
//   - OwnedSubscribe: key, then as Subscribe
//   - OwnedSubscribeReady: as OwnedSubscribe, with a configuration that watches ready runs
func (c *OwnedSubscribe) encode(dst []byte) []byte {
	return c.Subscribe.encode(encoding.AppendBytes(dst, c.Owner))
}

func decodeOwnedSubscribe(w *wireDecoder) Command {
	owner := event.KeyID(w.Text())
	return &OwnedSubscribe{*decodeSubscribe(w).(*Subscribe), owner}
}

// Package accesskey creates, writes and parses access keys as their owners have them. The cluster stores a [command.Key].
//
// [New] reads a random source, so Apply must not use this package.
package accesskey

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// idBytes is the length of an [event.KeyID].
const idBytes = 16

// CheckID reports whether s has the form of an [event.KeyID].
func CheckID(s string) bool {
	return len(s) == idBytes && strings.Trim(s, "0123456789abcdefghijklmnopqrstuvwxyz") == ""
}

// Key is a key as its owner has it: a program's credential. The cluster stores only the public half.
type Key struct {
	ID      event.KeyID
	Private ed25519.PrivateKey
}

// New returns a random key.
func New() Key {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic(err) // crypto/rand never fails
	}
	return Key{event.KeyID(strings.ToLower(rand.Text()[:idBytes])), private}
}

// prefix begins the text of every key, so that scanners for leaked secrets can find it.
const prefix = "rlk_"

// errNotKey is the error of [Parse]. It never contains the text.
var errNotKey = errors.New("is not a key; a key has the form rlk_<id>_<secret>")

// secretEncoding has one text for each secret.
var secretEncoding = base64.RawURLEncoding.Strict()

// HasPrefix reports whether a credential claims to be a key.
func HasPrefix(text string) bool { return strings.HasPrefix(text, prefix) }

// Parse reads the text of a key.
func Parse(text string) (Key, error) {
	rest, ok := strings.CutPrefix(text, prefix)
	id, secret, hasSecret := strings.Cut(rest, "_")
	if !ok || !hasSecret || !CheckID(id) {
		return Key{}, errNotKey
	}
	seed, err := secretEncoding.DecodeString(secret)
	// The base64 decoder skips line breaks, even if it is strict. They are rejected here, so that a key has only one text.
	if err != nil || len(seed) != ed25519.SeedSize || strings.ContainsAny(secret, "\r\n") {
		return Key{}, errNotKey
	}
	return Key{event.KeyID(id), ed25519.NewKeyFromSeed(seed)}, nil
}

// Text returns the whole key, with its secret.
func (k Key) Text() string {
	return prefix + string(k.ID) + "_" + secretEncoding.EncodeToString(k.Private.Seed())
}

// Public returns the half that the cluster stores.
func (k Key) Public() command.PublicKey {
	return command.PublicKey(k.Private.Public().(ed25519.PublicKey))
}

// String returns the id only, so that a log never contains the secret.
func (k Key) String() string { return "key " + string(k.ID) }

// GoString is like String.
func (k Key) GoString() string { return k.String() }

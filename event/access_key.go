package event

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
)

// KeyID is the id of an access key: 16 characters of 0-9 and a-z. It is not secret.
type KeyID string

// keyIDBytes is the length of a [KeyID].
const keyIDBytes = 16

// CheckKeyID reports whether s has the form of a [KeyID].
func CheckKeyID(s string) bool {
	return len(s) == keyIDBytes && strings.Trim(s, "0123456789abcdefghijklmnopqrstuvwxyz") == ""
}

// AccessKey is a key as its owner has it: a program's credential. The cluster stores only the public half.
type AccessKey struct {
	ID      KeyID
	Private ed25519.PrivateKey
}

// NewAccessKey returns a random key.
func NewAccessKey() AccessKey {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		panic(err) // crypto/rand never fails
	}
	return AccessKey{KeyID(strings.ToLower(rand.Text()[:keyIDBytes])), private}
}

// accessKeyPrefix begins the text of every key, so that scanners for leaked secrets can find it.
const accessKeyPrefix = "rlk_"

// ErrAccessKey is the error of [ParseAccessKey]. It never contains the text.
var ErrAccessKey = errors.New("is not a key; a key has the form rlk_<id>_<secret>")

// secretEncoding has one text for each secret.
var secretEncoding = base64.RawURLEncoding.Strict()

// IsAccessKey reports whether a credential claims to be a key.
func IsAccessKey(text string) bool { return strings.HasPrefix(text, accessKeyPrefix) }

// ParseAccessKey reads the text of a key.
func ParseAccessKey(text string) (AccessKey, error) {
	rest, ok := strings.CutPrefix(text, accessKeyPrefix)
	id, secret, hasSecret := strings.Cut(rest, "_")
	if !ok || !hasSecret || !CheckKeyID(id) {
		return AccessKey{}, ErrAccessKey
	}
	seed, err := secretEncoding.DecodeString(secret)
	// The base64 decoder skips line breaks, even if it is strict. They are rejected here, so that a key has only one text.
	if err != nil || len(seed) != ed25519.SeedSize || strings.ContainsAny(secret, "\r\n") {
		return AccessKey{}, ErrAccessKey
	}
	return AccessKey{KeyID(id), ed25519.NewKeyFromSeed(seed)}, nil
}

// Text returns the whole key, with its secret.
func (k AccessKey) Text() string {
	return accessKeyPrefix + string(k.ID) + "_" + secretEncoding.EncodeToString(k.Private.Seed())
}

// Public returns the half that the cluster stores.
func (k AccessKey) Public() PublicKey { return PublicKey(k.Private.Public().(ed25519.PublicKey)) }

// String returns the id only, so that a log never contains the secret.
func (k AccessKey) String() string { return "key " + string(k.ID) }

// GoString is like String.
func (k AccessKey) GoString() string { return k.String() }

// PublicKey is the public half of an access key.
type PublicKey [ed25519.PublicKeySize]byte

// Key is an access key as the cluster stores it. A value is never changed, so it can be kept and read anywhere.
type Key struct {
	ID     KeyID
	Name   string
	Grants []Grant
	// Creator is the key that created this one. It is empty if a root key did.
	Creator   KeyID
	CreatedAt Time
	ExpiresAt *Time // by the clock of the node that gets a request; nil: never
	// Halves are the public halves, the current one first. A rotation gives the key a new secret, and so a new public half. The
	// halves that it has replaced stay valid for a while.
	//
	// Invariant: there is at least one.
	Halves []KeyHalf
}

// KeyHalf is one public half of a [Key].
type KeyHalf struct {
	Public PublicKey
	Until  Time // when a replaced half becomes invalid; 0: it is the current one
}

// Limits of keys. MaxKeys counts the keys of one creator.
const (
	MaxKeys      = 10_000
	MaxKeyHalves = 8
	MaxKeyName   = 256
	MaxGrants    = 16
)

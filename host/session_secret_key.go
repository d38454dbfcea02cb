package host

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

// Each session has a secret key. Hosts use it to encrypt the session's record, and to sign the runs that they create.

const keyBytes = 32

// sessionKey is the secret of a session that its hosts share.
type sessionKey []byte

// derive returns a key for one purpose.
func (k sessionKey) derive(purpose string) []byte {
	key, err := hkdf.Expand(sha256.New, k, purpose, keyBytes)
	if err != nil {
		panic(err) // the length is valid
	}
	return key
}

func (k sessionKey) aead() cipher.AEAD {
	block, err := aes.NewCipher(k.derive("record"))
	if err != nil {
		panic(err) // the length is valid
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // the block is from AES
	}
	return gcm
}

func (k sessionKey) seal(r record) []byte { return k.aead().Seal(nil, nil, encode(r), nil) }

// open fails if sealed is not from seal with this key.
func (k sessionKey) open(sealed []byte, r *record) error {
	raw, err := k.aead().Open(nil, nil, sealed, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, r)
}

// sign returns the signature of a run. It signs only the id, because the input that carries the signature never
// changes. After the cluster has forgotten the id, the signature also fits a new run with that id. This is harmless:
// [runWatcher.accept] skips a run without a lease, and a client that can get a lease can read the key, too.
func (k sessionKey) sign(run event.RunID) string {
	mac := hmac.New(sha256.New, k.derive("run"))
	mac.Write([]byte(run))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16])
}

// origin returns the session's origin, which has its key. It is nil for an older session that has no key yet. The record must have
// been read before.
func (s *session) origin() *origin {
	s.stored.mu.Lock()
	defer s.stored.mu.Unlock()
	return s.stored.origin
}

// sign returns the signature for a run that this host creates. It is empty if the session has no key yet.
func (s *session) sign(run event.RunID) string {
	if o := s.origin(); o != nil {
		return o.Key.sign(run)
	}
	return ""
}

// fromHost reports whether a host has created a run of the session. The holder does not show this, because any client
// can name one.
func (s *session) fromHost(run event.Run, in translation.Input) bool {
	o, r := s.origin(), in.ForwardedProps.ACP
	// An older session has no key, or got its key later, in another run than its first one. Runs from before the key cannot have a
	// signature. For them, the form of the id must do.
	if o == nil || o.run != recordRun(s.id) && run.StartedAt <= o.time {
		return hasOldForm(run, in)
	}
	return r != nil && hmac.Equal([]byte(r.Signature), []byte(o.Key.sign(run.RunID)))
}

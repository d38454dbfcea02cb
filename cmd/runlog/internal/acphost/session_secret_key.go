package acphost

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// A session is a conversation with the agent, and is stored as a thread. Its record has what a host needs to open the session
// again, which can include secrets.
//
// Each session has a secret key. Hosts use it to encrypt the record, and to sign the runs that they create. The signature
// tells these runs from those of other clients, which the agent executes only with --accept-runs.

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

// sign returns the signature of a run. It signs only the id, because the run's input, which carries the signature, never
// changes.
//
// After the cluster has forgotten the id, a client could copy the signature into a new run with that id. This is harmless.
// Without --accept-runs, [runWatcher.accept] skips a run that has no lease. And a client that can get a lease can read the
// key, too.
func (k sessionKey) sign(run event.RunID) string {
	mac := hmac.New(sha256.New, k.derive("run"))
	mac.Write([]byte(run))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16])
}

// origin returns the step record that stores the session's key, with the run and the time at which it was written. It is nil
// for an older session that has no key yet. The session's record must have been read before.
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

// fromHost reports whether a host, and not another client, has created this run of the session. The holder of its lease does
// not show this, because any client can name one.
func (s *session) fromHost(run event.Run, in translation.Input) bool {
	o, r := s.origin(), in.ForwardedProps.ACP
	// A new session gets its key in its first run, recordRun. A session of an older version has no key, or got it in a later run.
	// Runs that began before the key existed cannot have a signature. They count if their id has the form that hosts use.
	if o == nil || o.run != recordRun(s.id) && run.StartedAt <= o.time {
		return hasHostRunID(run, in)
	}
	return r != nil && hmac.Equal([]byte(r.Signature), []byte(o.Key.sign(run.RunID)))
}

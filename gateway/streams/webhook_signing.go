package streams

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file signs webhooks, and serves the public key with which receivers verify them. It also makes and checks the token
// of a wake. A wake tells a consumer that its streams have new messages, and the token lets the consumer acknowledge them.

// signer signs webhooks with the cluster's Ed25519 key (RFC 8032).
type signer struct {
	key   ed25519.PrivateKey
	x     string // the public key in the form of RFC 8037
	keyID string // "ds_" and the thumbprint of the key (RFC 7638)
}

func newSigner(keys command.SigningKeys) signer {
	s := signer{key: ed25519.NewKeyFromSeed(keys.Seed[:])}
	s.x = base64.RawURLEncoding.EncodeToString(s.key.Public().(ed25519.PublicKey))
	thumbprint := sha256.Sum256([]byte(`{"crv":"Ed25519","kty":"OKP","x":"` + s.x + `"}`))
	s.keyID = "ds_" + base64.RawURLEncoding.EncodeToString(thumbprint[:])
	return s
}

// sign returns the Webhook-Signature header of a body that is sent at the time now.
func (s signer) sign(body []byte, now time.Time) string {
	at := strconv.FormatInt(now.Unix(), 10)
	sum := ed25519.Sign(s.key, append([]byte(at+"."), body...))
	return fmt.Sprintf("t=%s,kid=%s,ed25519=%s", at, s.keyID, base64.RawURLEncoding.EncodeToString(sum))
}

// jwk is a public key of a JSON Web Key Set (RFC 7517).
type jwk struct {
	KeyType string `json:"kty"`
	Curve   string `json:"crv"`
	X       string `json:"x"`
	KeyID   string `json:"kid"`
	Use     string `json:"use"`
	Alg     string `json:"alg"`
}

// getSigningKeys serves the public keys with which receivers check the signatures of webhooks.
func (api *subscriptionAPI) getSigningKeys(c *gin.Context) error {
	if err := api.replica.Freshen(c.Request.Context()); err != nil {
		return err
	}
	set := struct {
		Keys []jwk `json:"keys"`
	}{[]jwk{}}
	if keys, ok := api.subscriptions.SigningKeys(); ok {
		s := newSigner(keys)
		set.Keys = append(set.Keys, jwk{"OKP", "Ed25519", s.x, s.keyID, "sig", "EdDSA"})
	}
	b, err := rawjson.Marshal(set)
	if err != nil {
		return err
	}
	h := c.Writer.Header()
	h.Set("Cache-Control", "public, max-age=300")
	h.Set("Content-Type", "application/jwk-set+json") // RFC 7517, 8.5.2
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(b) // the client may be gone
	return nil
}

// wakeTokenLife is how long the token of a wake is valid at most. It also ends with its sponsor, which is the credential (an
// access key or a ticket) for which it was made.
const wakeTokenLife = time.Hour

// wakeClaims is the content of a wake's token. Generation is the number of the wake in its subscription. The state machine
// decides whether the wake is still the current one.
type wakeClaims struct {
	Subscription command.SubscriptionID `json:"sub"`
	Generation   uint64                 `json:"gen"`
	Expires      int64                  `json:"exp"` // seconds since 1970
	// Tokens of older versions lack the next fields. WakeID tells apart the wakes of a deleted subscription and of a new one
	// with the same id, because both count their generations from 1.
	WakeID string `json:"wake,omitempty"`
	access.Sponsor
}

// wakeToken returns the token for the consumer of a wake: the claims and their HMAC-SHA-256. All nodes have
// the cluster's key, so each node can check it.
func wakeToken(keys command.SigningKeys, s *command.Subscription, sponsor access.Sponsor, now time.Time) string {
	claims, err := json.Marshal(wakeClaims{s.ID, s.Generation, now.Add(wakeTokenLife).Unix(), s.WakeID, sponsor})
	if err != nil {
		panic(fmt.Sprintf("gateway: encode a token: %v", err))
	}
	payload := base64.RawURLEncoding.EncodeToString(claims)
	return payload + "." + base64.RawURLEncoding.EncodeToString(tokenSum(keys, payload))
}

func tokenSum(keys command.SigningKeys, payload string) []byte {
	m := hmac.New(sha256.New, keys.Token[:])
	m.Write([]byte(payload))
	return m.Sum(nil)
}

// checkWakeToken checks a token and returns its claims.
func checkWakeToken(keys command.SigningKeys, id command.SubscriptionID, token string, now time.Time) (*wakeClaims, error) {
	invalid := &controlError{code: "TOKEN_INVALID", message: "the token does not belong to this subscription"}
	payload, sum, ok := strings.Cut(token, ".")
	got, err := base64.RawURLEncoding.DecodeString(sum)
	if !ok || err != nil || !hmac.Equal(got, tokenSum(keys, payload)) {
		return nil, invalid
	}
	raw, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil {
		return nil, invalid
	}
	var claims wakeClaims
	if json.Unmarshal(raw, &claims) != nil || claims.Subscription != id {
		return nil, invalid
	}
	if now.Unix() > claims.Expires {
		return nil, &controlError{code: "TOKEN_EXPIRED", message: "the token has expired"}
	}
	return &claims, nil
}

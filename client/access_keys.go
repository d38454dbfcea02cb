package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/runlog/runlog/event"
)

// This file manages credentials. An access key is the long-lived credential of a program. A ticket is a short-lived one
// that is signed with a key. The "text" of a key is the secret string that a program sends with its requests.

// credentials has the calls about keys and tickets.
type credentials struct{ *servers }

// Caller is the identity and the permissions that the cluster sees for this client.
type Caller struct {
	Open      bool          `json:"open"` // the cluster has no access control
	Key       event.KeyID   `json:"key"`
	Name      string        `json:"name"`
	Subject   string        `json:"sub"`
	Grants    []event.Grant `json:"grants"`
	ExpiresAt *event.Time   `json:"expiresAt"` // nil: never
}

// Caller returns who is calling, and what the credential allows.
func (c *credentials) Caller(ctx context.Context) (Caller, error) {
	var who Caller
	if err := c.get(ctx, "/v1/access", nil, &who); err != nil {
		return who, fmt.Errorf("access: %w", err)
	}
	return who, nil
}

// Key is an access key without its secret.
type Key struct {
	ID        event.KeyID   `json:"id"`
	Name      string        `json:"name"`
	Grants    []event.Grant `json:"grants"`
	Creator   event.KeyID   `json:"creator"` // the key that has created it. Empty: a root key
	CreatedAt event.Time    `json:"createdAt"`
	ExpiresAt *event.Time   `json:"expiresAt"` // nil: it does not expire
}

// NewKey describes a key to create.
type NewKey struct {
	Name   string        // for people
	Grants []event.Grant // required
	// Life is how long the key is valid. 0 means until it is revoked.
	Life time.Duration
}

// CreateKey creates a key and returns its text, which nobody can read again. It is not retried when its outcome is
// unknown: then a key may exist whose text nobody has.
func (c *credentials) CreateKey(ctx context.Context, n NewKey) (id event.KeyID, key string, err error) {
	id, key, err = c.postForSecret(ctx, "/v1/keys", struct {
		Name        string        `json:"name,omitempty"`
		Grants      []event.Grant `json:"grants"`
		ExpiresInMs int64         `json:"expiresInMs,omitempty"`
	}{n.Name, n.Grants, n.Life.Milliseconds()})
	if err != nil {
		err = fmt.Errorf("create key: %w", err)
	}
	return id, key, err
}

// RotateKey replaces the secret of a key and returns its new text. The old one stays valid for grace. With 0, it and all
// its tickets become invalid at once.
func (c *credentials) RotateKey(ctx context.Context, id event.KeyID, grace time.Duration) (key string, err error) {
	_, key, err = c.postForSecret(ctx, "/v1/keys/"+url.PathEscape(string(id))+"/rotate", struct {
		GraceMs int64 `json:"graceMs"`
	}{grace.Milliseconds()})
	if err != nil {
		err = fmt.Errorf("rotate key %s: %w", id, err)
	}
	return key, err
}

// postForSecret sends a request whose response has the text of a key. It is never retried after an unknown outcome.
func (c *credentials) postForSecret(ctx context.Context, path string, body any) (id event.KeyID, key string, err error) {
	var got struct {
		ID  event.KeyID `json:"id"`
		Key string      `json:"key"`
	}
	err = c.post(ctx, path, body, false, &got)
	return got.ID, got.Key, err
}

// post sends body as JSON, and decodes the response into got. repeatable says that the request may be sent again after
// an attempt whose outcome is unknown.
func (c *credentials) post(ctx context.Context, path string, body any, repeatable bool, got any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return err
	}
	a, err := c.do(ctx, &call{method: http.MethodPost, path: path, body: b, repeatable: repeatable})
	if err != nil {
		return err
	}
	return decode(a, got)
}

// Keys lists the keys that the caller has created. If the caller has the permission "operate", it lists all keys.
func (c *credentials) Keys(ctx context.Context) ([]Key, error) {
	var got struct {
		Keys []Key `json:"keys"`
	}
	if err := c.get(ctx, "/v1/keys", nil, &got); err != nil {
		return nil, fmt.Errorf("keys: %w", err)
	}
	return got.Keys, nil
}

// RevokeKey revokes a key and everything that was created with it. If no key has this id, the error is
// [event.ErrKeyNotFound].
func (c *credentials) RevokeKey(ctx context.Context, id event.KeyID) error {
	_, err := c.do(ctx, &call{method: http.MethodDelete, path: "/v1/keys/" + url.PathEscape(string(id)), repeatable: true})
	if errors.Is(err, event.ErrKeyNotFound) && errors.Is(err, ErrOutcomeUnknown) {
		return nil // an earlier attempt revoked it
	}
	if err != nil {
		return fmt.Errorf("revoke key %s: %w", id, err)
	}
	return nil
}

// NewTicket describes a ticket.
type NewTicket struct {
	Grants  []event.Grant // required
	Life    time.Duration // at most 24 h; 0 means an hour
	Subject string        // for the audit log
}

// CreateTicket signs a ticket with the client's key. On a cluster without access control, the ticket has no effect.
func (c *credentials) CreateTicket(ctx context.Context, n NewTicket) (ticket string, expires time.Time, err error) {
	var got struct {
		Ticket    string     `json:"ticket"`
		ExpiresAt event.Time `json:"expiresAt"`
	}
	err = c.post(ctx, "/v1/tickets", struct {
		Grants      []event.Grant `json:"grants"`
		ExpiresInMs int64         `json:"expiresInMs,omitempty"`
		Subject     string        `json:"sub,omitempty"`
	}{n.Grants, n.Life.Milliseconds(), n.Subject}, true, &got)
	if err != nil {
		return "", expires, fmt.Errorf("create ticket: %w", err)
	}
	return got.Ticket, time.UnixMilli(int64(got.ExpiresAt)), nil
}

package admin

import (
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// This file has the routes for credentials: who is calling (/v1/access), tickets (/v1/tickets) and keys (/v1/keys). A key is a
// long-lived secret. A ticket is a short-lived JWT that a key has signed. Both have grants, which say what they allow. A root
// key is in the files of the nodes instead of the replicated state, and may do everything.

// secured returns a handler that exists only with access control. So nobody can create a key before the cluster is
// secure.
func (api *API) secured(h request.Handler) request.Handler {
	if api.Checker == nil {
		return func(*gin.Context) error { return response.ErrNoRoute }
	}
	return h
}

// getAccess is GET /v1/access. It tells who is calling. With consistency=linearizable, it also shows that the node is up to date.
func (api *API) getAccess(c *gin.Context) error {
	q := request.NewQuery(c.Request)
	isLinearizable := q.OneOf("consistency", "local", "local", "linearizable") == "linearizable"
	if q.Err != nil {
		return q.Err
	}
	if isLinearizable {
		if err := api.State.Freshen(c.Request.Context()); err != nil {
			return err
		}
	}
	body := struct {
		Open      bool          `json:"open"` // the node has no access control
		Key       event.KeyID   `json:"key,omitempty"`
		Node      string        `json:"node,omitempty"`
		Name      string        `json:"name,omitempty"`
		Subject   string        `json:"sub,omitempty"`
		Grants    []event.Grant `json:"grants,omitempty"`
		ExpiresAt *event.Time   `json:"expiresAt,omitempty"`
		Level     event.Level   `json:"level"`
	}{Level: api.State.Runs.Roster().Level}
	who := access.Of(c.Request.Context())
	if who == nil {
		body.Open = true
		return response.Value(c, http.StatusOK, body)
	}
	body.Key, body.Node, body.Subject, body.Grants = who.Key, who.Node, who.Subject, who.Grants()
	if !who.Expires.IsZero() {
		at := event.Time(who.Expires.UnixMilli())
		body.ExpiresAt = &at
	}
	if key := api.Checker.Key(who.Key); key != nil {
		body.Name = key.Name
	}
	return response.Value(c, http.StatusOK, body)
}

// defaultTicketMs is how long a ticket is valid if the request names no time.
const defaultTicketMs = int64(time.Hour / time.Millisecond)

// createTicket is POST /v1/tickets. The node signs the ticket with the caller's key and writes nothing.
func (api *API) createTicket(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	life := defaultTicketMs
	if ms := o.Number("expiresInMs", 1, access.MaxTicketLife.Milliseconds()); ms != nil {
		life = *ms
	}
	grants, subject := grantsOf(o), o.Text("sub", access.MaxSubjectBytes)
	if o.Err != nil {
		return o.Err
	}
	ticket, expires, err := access.Sign(c, grants, subject, time.Duration(life)*time.Millisecond)
	if err != nil {
		return err
	}
	c.Writer.Header()["Cache-Control"] = noStore
	return response.Value(c, http.StatusCreated, struct {
		Ticket    string     `json:"ticket"`
		ExpiresAt event.Time `json:"expiresAt"`
	}{ticket, event.Time(expires.UnixMilli())})
}

var noStore = []string{"no-store"}

// grantsOf reads the grants of a new key or ticket.
func grantsOf(o *request.Object) []event.Grant {
	// The field runs restricts a grant. If it were ignored at the top level, the credential would allow more than its creator means.
	if o.Sent("runs") {
		o.Fail("runs", "belongs into a grant")
	}
	raw := o.Raw("grants", gjson.Result.IsArray, "an array of grants")
	if raw == nil {
		o.Fail("grants", "is missing")
		return nil
	}
	grants, err := event.ParseGrants(raw)
	if err != nil {
		o.Fail("grants", err.Error())
	}
	return grants
}

// keyView is a key without its secret.
type keyView struct {
	ID        event.KeyID   `json:"id"`
	Name      string        `json:"name,omitempty"`
	Grants    []event.Grant `json:"grants"`
	Creator   event.KeyID   `json:"creator,omitempty"` // absent: a root key
	CreatedAt event.Time    `json:"createdAt"`
	ExpiresAt *event.Time   `json:"expiresAt,omitempty"`
}

// listKeys is GET /v1/keys. It shows the keys that the caller has created. An operator sees all.
func (api *API) listKeys(c *gin.Context) error {
	ctx := c.Request.Context()
	// Catch up with the leader, so that the list has the keys that were just created through another node.
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	who := access.Of(ctx)
	body := struct {
		Keys []keyView `json:"keys"`
	}{[]keyView{}}
	for _, k := range api.Keys.AccessKeys() {
		if k.Creator == who.Key || who.Whole(event.MayOperate) == nil {
			body.Keys = append(body.Keys, keyView{k.ID, k.Name, k.Grants, k.Creator, k.CreatedAt, k.ExpiresAt})
		}
	}
	return response.Value(c, http.StatusOK, body)
}

// newKey is the response with a key's secret. Nobody can see it again.
type newKey struct {
	ID        event.KeyID `json:"id"`
	Key       string      `json:"key"`
	ExpiresAt *event.Time `json:"expiresAt,omitempty"`
}

// createKey is POST /v1/keys.
func (api *API) createKey(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	secret, who := accesskey.New(), access.Of(c.Request.Context())
	cmd := &command.CreateKey{ID: secret.ID, Public: secret.Public(), Name: o.Text("name", command.MaxKeyName), Grants: grantsOf(o)}
	if ms := o.Number("expiresInMs", 1, event.MaxRetainMs); ms != nil {
		at := event.Time(time.Now().UnixMilli() + *ms)
		cmd.ExpiresAt = &at
	}
	if o.Err != nil {
		return o.Err
	}
	if !who.Root() {
		cmd.Creator = who.Key
	}
	access.Audited(c, string(secret.ID)) // the audit log records this request, also if it succeeds
	if err := api.write(c, cmd); err != nil {
		return err
	}
	c.Writer.Header()["Cache-Control"] = noStore
	return response.Value(c, http.StatusCreated, newKey{secret.ID, secret.Text(), cmd.ExpiresAt})
}

// write proposes a change to the keys, and waits until this node has it.
func (api *API) write(c *gin.Context, cmd command.Command) error {
	res, err := api.Log.Write(c, cmd)
	if err != nil {
		return err
	}
	return api.State.Reach(c.Request.Context(), res.Index)
}

// ownedKeyID returns the key in the path if the caller has created it. A root key owns all keys.
func (api *API) ownedKeyID(c *gin.Context) (event.KeyID, error) {
	id, ctx := event.KeyID(c.Param("id")), c.Request.Context()
	if err := api.State.Freshen(ctx); err != nil {
		return id, err
	}
	who := access.Of(ctx)
	if k := api.Keys.AccessKey(id); k == nil || !who.Root() && k.Creator != who.Key {
		return id, event.ErrKeyNotFound
	}
	access.Audited(c, string(id))
	return id, nil
}

// defaultGraceMs is how long a replaced key stays valid if the request names no time.
const defaultGraceMs = int64(24 * time.Hour / time.Millisecond)

// rotateKey is POST /v1/keys/{id}/rotate.
func (api *API) rotateKey(c *gin.Context) error {
	id, err := api.ownedKeyID(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	grace := defaultGraceMs
	if ms := o.Number("graceMs", 0, event.MaxRetainMs); ms != nil {
		grace = *ms
	}
	if o.Err != nil {
		return o.Err
	}
	secret := accesskey.New()
	secret.ID = id
	cmd := command.RotateKey{ID: id, Public: secret.Public()}
	if grace > 0 {
		cmd.OldUntil = event.Time(time.Now().UnixMilli() + grace)
	}
	if err := api.write(c, cmd); err != nil {
		return err
	}
	c.Writer.Header()["Cache-Control"] = noStore
	return response.Value(c, http.StatusOK, newKey{ID: id, Key: secret.Text()})
}

// revokeKey is DELETE /v1/keys/{id}.
func (api *API) revokeKey(c *gin.Context) error {
	id, err := api.ownedKeyID(c)
	if err != nil {
		return err
	}
	if err := api.write(c, command.RevokeKey{ID: id}); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

package streams

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// A subscription watches streams or ready runs. When there is new work, it "wakes" its consumer, for example with a
// webhook. The Durable Streams protocol reserves the control routes below /v1/stream/__ds/ for this. This file dispatches
// them, and creates, shows, changes and deletes subscriptions. subscription_claim_ack.go serves the consumers that were woken.

// Subscriptions is what the gateway needs to know about a node's subscriptions. The node's state can be behind the
// committed log.
type Subscriptions interface {
	// Subscription returns a subscription. If it does not exist, the error is event.ErrSubscriptionNotFound.
	Subscription(ctx context.Context, id command.SubscriptionID) (command.Subscription, error)
	// WokenWebhooks returns the webhook subscriptions with a wake that is not over.
	WokenWebhooks() []command.Subscription
	// ReadyWebhooks returns the subscriptions to ready runs.
	ReadyWebhooks() []command.Subscription
	// Unserved reports whether one of these runs is ready, and no host for it is alive. Only the leader knows this.
	Unserved(runs command.ReadyRuns) bool
	// Unclaimed reports whether one of these runs is ready, and no host has room for it. newestHost is a counter that grows
	// when a further host for that run gets its first run. Only the leader knows this.
	Unclaimed(runs command.ReadyRuns) (newestHost uint64, ok bool)
	WatchSubscriptions() flow.Watch
	// SigningKeys returns the cluster's keys. ok is false before the first subscription.
	SigningKeys() (keys command.SigningKeys, ok bool)
	// Leads reports whether this node is the leader, and has applied the entries before its term. Only the leader sends webhooks.
	Leads() bool
}

// controlPrefix is the first path segment of the control routes. No stream can have such a name.
const controlPrefix = "__ds"

// isControl reports whether a stream's name is a control route.
func isControl(name event.StreamName) bool {
	return name == controlPrefix || strings.HasPrefix(string(name), controlPrefix+"/")
}

// subscriptionAPI serves the protocol's control routes.
type subscriptionAPI struct {
	subscriptionState
	wakes   wakeAPI
	targets WebhookTargets
}

// subscriptionState reads and changes subscriptions for the handlers.
type subscriptionState struct {
	subscriptions Subscriptions // nil: this node has none
	replica       *replica.State
	log           replica.Log
}

// control serves the control routes: the public keys for webhooks, and subscriptions. Errors have the
// protocol's form {"error":{"code","message"}}, not the form of problems.
func (api *subscriptionAPI) control(c *gin.Context) error {
	err := api.dispatch(c)
	if e := controlErrorOf(err); e != nil {
		if e.code == unauthenticated {
			response.AskCredential(c.Writer.Header())
		}
		return response.Value(c, controlStatuses[e.code], e.problem())
	}
	return err
}

// dispatch finds the handler of a control route: jwks.json, or subscriptions/{id} with up to two further segments.
func (api *subscriptionAPI) dispatch(c *gin.Context) error {
	if api.subscriptions == nil {
		return response.ErrNoRoute
	}
	raw := strings.TrimPrefix(strings.TrimPrefix(c.Param("name"), "/"), controlPrefix+"/")
	switch parts := strings.SplitN(raw, "/", 4); {
	case raw == "jwks.json" && c.Request.Method == http.MethodGet:
		// The zero Route knows no parameters, so this reports each one that was sent.
		if err := new(names.Route).Check(c); err != nil {
			return badControl(err.Error())
		}
		return api.getSigningKeys(c)
	case len(parts) >= 2 && parts[0] == "subscriptions":
		id, err := url.PathUnescape(parts[1])
		if err != nil || event.CheckID("subscription", id) != nil {
			return badControl("the subscription's id cannot be used")
		}
		return api.subscription(c, command.SubscriptionID(id), parts[2:])
	}
	return response.ErrNoRoute
}

// subscription serves the routes of one subscription. path is the part after its id.
func (api *subscriptionAPI) subscription(c *gin.Context, id command.SubscriptionID, path []string) error {
	method, action := c.Request.Method, strings.Join(path, "/")
	// These three actions carry the token of a wake instead of a credential. Their handlers check it.
	if action != "ack" && action != "callback" && action != "release" {
		if err := allowControl(c, id, action); err != nil {
			return err
		}
	}
	names.OfSubscription(method, action).CheckFieldsLater(c)
	if len(path) == 2 && path[0] == "streams" && method == http.MethodDelete {
		return api.removeStream(c, id, path[1])
	}
	switch method + " /" + action {
	case "PUT /":
		return api.subscribe(c, id)
	case "GET /":
		return api.getSubscription(c, id)
	case "DELETE /":
		return api.writeNoContent(c, command.Unsubscribe{ID: id})
	case "POST /streams":
		return api.addStreams(c, id)
	case "POST /claim":
		return api.wakes.claim(c, id)
	case "POST /ack", "POST /callback":
		return api.wakes.ack(c, id, action)
	case "POST /release":
		return api.wakes.release(c, id)
	}
	switch action {
	case "", "streams", "claim", "ack", "callback", "release":
		return response.ErrNoMethod
	}
	return response.ErrNoRoute
}

func (api *subscriptionAPI) removeStream(c *gin.Context, id command.SubscriptionID, escapedName string) error {
	name, err := url.PathUnescape(escapedName)
	if err != nil {
		return badControl("the stream's name is not percent-encoded correctly")
	}
	return api.writeNoContent(c, &command.LinkStreams{ID: id, Remove: []event.StreamName{relative(name)}})
}

// writeNoContent proposes a command and responds without a body.
func (s *subscriptionState) writeNoContent(c *gin.Context, cmd command.Command) error {
	if _, err := s.log.Write(c, cmd); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

func (api *subscriptionAPI) subscribe(c *gin.Context, id command.SubscriptionID) error {
	cfg, err := api.readSubscription(c)
	if err != nil {
		return err
	}
	if watchesOnlyChanges(&cfg) {
		// The stream _runs is the change feed. It wakes nobody, so such a subscription is useless, and a new one is rejected.
		// But earlier versions have accepted it, and a program may repeat its request for one that exists.
		if _, err := api.readFresh(c, id); errors.Is(err, event.ErrSubscriptionNotFound) {
			return badControl("the stream _runs wakes no subscription; follow GET /v1/changes, or subscribe with ready")
		} else if err != nil {
			return err
		}
	}
	cmd := &command.Subscribe{ID: id, Config: cfg, Base: baseURL(c.Request)}
	// Apply must not use random numbers, so the command brings them: the cluster's keys for signing webhooks and tokens,
	// in case this is its first subscription, and the idempotency key of the command.
	for _, b := range [][]byte{cmd.Keys.Seed[:], cmd.Keys.Token[:], cmd.Key[:]} {
		_, _ = rand.Read(b) // never fails: crypto/rand
	}
	res, err := api.log.Write(c, cmd)
	if err != nil {
		return err
	}
	// Wait until this node has applied the command. showSubscription reads the signing keys, which it may have just set.
	if err := api.replica.Reach(c.Request.Context(), res.Index); err != nil {
		return err
	}
	status := http.StatusOK
	if res.Created {
		status = http.StatusCreated
	}
	return api.showSubscription(c, status, res.Subscription)
}

func (api *subscriptionAPI) getSubscription(c *gin.Context, id command.SubscriptionID) error {
	s, err := api.readFresh(c, id)
	if err != nil {
		return err
	}
	return api.showSubscription(c, http.StatusOK, &s)
}

// readFresh reads the newest state of a subscription.
func (s *subscriptionState) readFresh(c *gin.Context, id command.SubscriptionID) (command.Subscription, error) {
	if err := s.replica.Freshen(c.Request.Context()); err != nil {
		return command.Subscription{}, err
	}
	return s.subscriptions.Subscription(c.Request.Context(), id)
}

func (api *subscriptionAPI) addStreams(c *gin.Context, id command.SubscriptionID) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return badControl(err.Error())
	}
	added, err := nameList(o)
	if err != nil {
		return err
	}
	if len(added) == 0 {
		return badControl("streams must name at least one stream")
	}
	if s, err := api.readFresh(c, id); err == nil && s.Config.Ready != nil {
		return badControl("a subscription to ready runs cannot have streams")
	}
	return api.writeNoContent(c, &command.LinkStreams{ID: id, Add: added})
}

// showSubscription responds with a subscription. It lists only the streams that the caller may read.
func (api *subscriptionAPI) showSubscription(c *gin.Context, status int, s *command.Subscription) error {
	v := subscriptionView{
		ID: s.ID, SubscriptionID: s.ID, Type: s.Config.Type, Pattern: s.Config.Pattern, WakeStream: s.Config.WakeStream,
		LeaseMs: s.Config.LeaseMs, Description: s.Config.Description, CreatedAt: time.UnixMilli(int64(s.CreatedAt)).UTC().Format(time.RFC3339Nano), Status: "active",
		Streams: append([]subscribedView{}, readable(c, s.Streams)...), Ready: s.Config.Ready,
	}
	if s.Failing {
		v.Status = "failed"
	}
	if keys, ok := api.subscriptions.SigningKeys(); ok && s.Config.Type == command.SubscriptionWebhook {
		v.Webhook = &webhookView{URL: s.Config.URL, Signing: signingView{Alg: "ed25519", KeyID: newSigner(keys).keyID, JWKS: baseURL(c.Request) + "/v1/stream/" + controlPrefix + "/jwks.json"}}
	}
	return response.Value(c, status, v)
}

// subscriptionView is the JSON form of a subscription. The protocol defines the names.
type subscriptionView struct {
	ID             command.SubscriptionID   `json:"id"`
	SubscriptionID command.SubscriptionID   `json:"subscription_id"`
	Type           command.SubscriptionType `json:"type"`
	Pattern        string                   `json:"pattern,omitempty"`
	Streams        []subscribedView         `json:"streams"`
	Ready          *command.ReadyRuns       `json:"ready,omitempty"`
	Webhook        *webhookView             `json:"webhook,omitempty"`
	WakeStream     event.StreamName         `json:"wake_stream,omitempty"`
	LeaseMs        int64                    `json:"lease_ttl_ms"`
	CreatedAt      string                   `json:"created_at"` // RFC 3339
	Status         string                   `json:"status"`
	Description    string                   `json:"description,omitempty"`
}

type webhookView struct {
	URL     string      `json:"url"`
	Signing signingView `json:"signing"`
}

type signingView struct {
	Alg   string `json:"alg"`
	KeyID string `json:"kid"`
	JWKS  string `json:"jwks_url"`
}

type subscribedView struct {
	Path     event.StreamName `json:"path"`
	LinkType string           `json:"link_type"`
	Acked    string           `json:"acked_offset"`
	Tail     string           `json:"tail_offset"`
	Pending  bool             `json:"has_pending"`
}

func subscribedOf(s *command.SubscribedStream) subscribedView {
	v := subscribedView{Path: s.Name, LinkType: "glob", Acked: formatOffset(s.Acked), Tail: formatOffset(s.Tail), Pending: s.Pending()}
	if s.Explicit {
		v.LinkType = "explicit"
	}
	return v
}

// baseURL returns the scheme and host that the client uses: the request's URL as the client sees it, without the path.
func baseURL(r *http.Request) string {
	return strings.TrimSuffix(location(r), r.URL.EscapedPath())
}

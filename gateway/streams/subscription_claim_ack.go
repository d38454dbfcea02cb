package streams

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// maxWorkerBytes is the longest name of a worker.
const maxWorkerBytes = event.MaxIDBytes

// wakeAPI serves the consumers that a subscription has woken. A wake tells a consumer that its streams have new messages.
// The consumer claims the wake, acknowledges messages, and ends or releases it.
//
// A subscription of type webhook sends its wakes to a URL. With type pull-wake, workers fetch them, and one claims each.
type wakeAPI struct{ subscriptionState }

// claim makes a worker the holder of a wake. The subscription must be of type pull-wake.
func (api *wakeAPI) claim(c *gin.Context, id command.SubscriptionID) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return badControl(err.Error())
	}
	worker := o.Text("worker", maxWorkerBytes)
	if o.Err != nil || worker == "" {
		return badControl("worker must be a string that is not empty")
	}
	if err := api.requirePullWake(c, id); err != nil {
		return err
	}
	res, err := api.log.Write(c, command.ClaimWake{ID: id, Worker: worker})
	if err != nil {
		return err
	}
	if err := api.replica.Reach(c.Request.Context(), res.Index); err != nil {
		return err
	}
	keys, _ := api.subscriptions.SigningKeys()
	s := res.Subscription
	token := wakeToken(keys, s, access.SponsorOf(c.Request.Context()), time.Now())
	// readable leaves out the streams that the caller may not read.
	a := claimedView{WakeID: s.WakeID, Generation: s.Generation, Token: token, LeaseMs: s.Config.LeaseMs, Streams: readable(c, s.Streams)}
	return response.Value(c, http.StatusOK, a)
}

// claimedView is the response to a claim.
type claimedView struct {
	WakeID     string           `json:"wake_id"`
	Generation uint64           `json:"generation"`
	Token      string           `json:"token"`
	Streams    []subscribedView `json:"streams"`
	LeaseMs    int64            `json:"lease_ttl_ms"`
}

// requirePullWake returns an error unless the subscription is of type pull-wake.
func (api *wakeAPI) requirePullWake(c *gin.Context, id command.SubscriptionID) error {
	s, err := api.readFresh(c, id)
	if err == nil && s.Config.Type != command.SubscriptionPullWake {
		err = badControl("the subscription is not pull-wake")
	}
	return err
}

// ack acknowledges messages, and ends the wake if the consumer is done. action is the end of the path: "ack" for workers of a
// pull-wake subscription, and "callback" for consumers of webhooks.
func (api *wakeAPI) ack(c *gin.Context, id command.SubscriptionID, action string) error {
	cmd, o, err := api.wakeCommand(c, id, action == "ack")
	if err != nil {
		return err
	}
	cmd.Done = o.Flag("done", false)
	if cmd.Acks, err = readAcks(o); err != nil {
		return err
	}
	res, err := api.log.Write(c, cmd)
	if err != nil {
		return err
	}
	return response.Value(c, http.StatusOK, struct {
		OK       bool `json:"ok"`
		NextWake bool `json:"next_wake"`
	}{true, res.NextWake})
}

// release ends the wake and acknowledges nothing.
func (api *wakeAPI) release(c *gin.Context, id command.SubscriptionID) error {
	cmd, _, err := api.wakeCommand(c, id, true)
	if err != nil {
		return err
	}
	cmd.Done = true
	return api.writeNoContent(c, cmd)
}

// wakeCommand checks the token of a woken consumer and reads which wake the request is about. It also returns the request's
// body. If the parameter pull is true, the subscription must be of type pull-wake.
func (api *wakeAPI) wakeCommand(c *gin.Context, id command.SubscriptionID, pull bool) (*command.AckWake, *request.Object, error) {
	scheme, token, _ := strings.Cut(c.GetHeader("Authorization"), " ")
	if token = strings.TrimSpace(token); !strings.EqualFold(scheme, "Bearer") || token == "" {
		return nil, nil, &controlError{code: "TOKEN_INVALID", message: "Authorization must hold the wake's token"}
	}
	if access.Checks(c) { // with access control, nobody without the right token learns whether the subscription exists
		if err := api.admit(c, id, token); err != nil {
			return nil, nil, err
		}
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return nil, nil, badControl(err.Error())
	}
	s, err := api.readFresh(c, id)
	switch {
	case err != nil:
		return nil, nil, err
	case pull && s.Config.Type != command.SubscriptionPullWake:
		return nil, nil, badControl("the subscription is not pull-wake")
	}
	keys, _ := api.subscriptions.SigningKeys()
	granted, err := checkWakeToken(keys, id, token, time.Now())
	if err != nil {
		return nil, nil, err
	}
	cmd := &command.AckWake{ID: id, WakeID: o.Text("wake_id", event.MaxIDBytes)}
	if n := o.Natural("generation"); n != nil {
		cmd.Generation = *n
	}
	if o.Err != nil {
		return nil, nil, badControl(o.Err.Error())
	}
	// The body must name the wake for which the token was made. Generation is the number of that wake. Tokens of older
	// versions have no WakeID.
	if cmd.Generation != granted.Generation || granted.WakeID != "" && cmd.WakeID != granted.WakeID {
		return nil, nil, &event.WakeFenced{Generation: s.Generation}
	}
	return cmd, o, nil
}

// admit lets a request with a valid token act as the woken consumer, on a node with access control.
func (api *wakeAPI) admit(c *gin.Context, id command.SubscriptionID, token string) error {
	if err := api.replica.Freshen(c.Request.Context()); err != nil {
		return err
	}
	keys, _ := api.subscriptions.SigningKeys()
	claims, err := checkWakeToken(keys, id, token, time.Now())
	if err != nil {
		return err
	}
	// The sponsor is the key or ticket for which the token was made. The token ends with it.
	err = access.WokenFor(c, claims.Sponsor)
	switch ended, _ := errors.AsType[*access.Unauthenticated](err); {
	case ended == nil:
		return err
	case ended.Reason == "expired":
		return &controlError{code: "TOKEN_EXPIRED", message: "the key or ticket for which the token was made has expired"}
	}
	return &controlError{code: "TOKEN_INVALID", message: "the key for which the token was made was revoked or replaced"}
}

// readAcks reads the acknowledgements in a body.
func readAcks(o *request.Object) (acks []command.Ack, err error) {
	list, ok := o.Get("acks")
	if !ok {
		return nil, nil
	}
	if !list.IsArray() {
		return nil, badControl("acks must be an array")
	}
	list.ForEach(func(_, v gjson.Result) bool {
		name := v.Get("stream").Str
		if name == "" {
			name = v.Get("path").Str
		}
		offset, ok := parseOffset(v.Get("offset").Str)
		if !ok {
			err = &controlError{code: "INVALID_OFFSET", message: "an acknowledged offset is not a valid stream offset"}
			return false
		}
		acks = append(acks, command.Ack{Stream: relative(name), Offset: offset})
		return true
	})
	return acks, err
}

// relative returns a stream's name as subscriptions use it: without slashes at the start and end.
func relative(name string) event.StreamName { return event.StreamName(strings.Trim(name, "/")) }

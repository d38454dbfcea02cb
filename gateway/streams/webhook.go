package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
)

// Limits of webhook deliveries.
const (
	maxDeliveries  = 16 // of one tenant at the same time, so that its slow receivers delay no other tenant
	maxRetryDelay  = time.Minute
	maxHookAnswer  = 64 << 10
	webhookLookout = time.Second // how often the leader checks for wakes even without a signal
)

// Webhooks sends the wakes of webhook subscriptions while this node is the leader. A new leader sends
// unfinished wakes again. So a receiver gets each wake at least once, and recognises it by its generation.
// Followers keep the retry schedule of failing receivers, so that a new leader does not send to them more
// often.
type Webhooks struct {
	subscriptions Subscriptions
	log           replica.Log
	targets       WebhookTargets
	logger        *slog.Logger
	client        *http.Client

	mu      sync.Mutex
	tries   map[event.SubscriptionID]*delivery
	running map[string]int // deliveries by tenant
}

// delivery is the state of sending a subscription's current wake.
type delivery struct {
	wakeID  string
	posted  bool // it was delivered, and the consumer must answer
	busy    bool
	failed  int // failed attempts in a row
	earlier time.Time
}

// NewWebhooks returns the sender of a node's webhooks. Results of deliveries are written to log.
func NewWebhooks(subscriptions Subscriptions, log replica.Proposer, targets WebhookTargets, logger *slog.Logger) *Webhooks {
	return &Webhooks{
		subscriptions: subscriptions, log: replica.Log{Proposer: log}, targets: targets, logger: logger,
		client: targets.client(), tries: make(map[event.SubscriptionID]*delivery), running: make(map[string]int),
	}
}

// Deliver sends wakes until ctx is done, and then waits for the open deliveries. Call it only once.
func (w *Webhooks) Deliver(ctx context.Context) {
	watch := w.subscriptions.WatchSubscriptions()
	defer watch.Close()
	again := make(chan struct{}, 1)
	var posts sync.WaitGroup
	defer posts.Wait()
	tick := time.NewTimer(webhookLookout)
	defer tick.Stop()
	var ready readyWakes
	for {
		changed := watch.C()
		woken, pause := ready.look(w.subscriptions)
		tick.Reset(pause)
		for _, s := range w.due(woken...) {
			posts.Go(func() {
				w.post(ctx, s)
				select {
				case again <- struct{}{}:
				default:
				}
			})
		}
		select {
		case <-changed:
		case <-again:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// due returns the subscriptions whose wakes must be sent now, and forgets finished wakes. ready has the wakes for ready
// runs.
func (w *Webhooks) due(ready ...event.Subscription) (due []event.Subscription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	leads, now := w.subscriptions.Leads(), time.Now()
	known := make(map[event.SubscriptionID]*delivery)
	for _, s := range append(ready, w.subscriptions.WokenWebhooks()...) {
		d := w.tries[s.ID]
		switch {
		case d == nil:
			d = &delivery{wakeID: s.WakeID}
		case d.wakeID != s.WakeID && !d.busy: // the number of failures stays: it is the same receiver
			*d = delivery{wakeID: s.WakeID, failed: d.failed, earlier: d.earlier}
		}
		known[s.ID] = d
		if !leads {
			d.follow(s.Failing, now)
			continue
		}
		tenant := s.Config.Tenant(s.ID)
		if d.posted || d.busy || now.Before(d.earlier) || w.running[tenant] == maxDeliveries {
			continue
		}
		d.busy = true
		w.running[tenant]++
		due = append(due, s)
	}
	w.tries = known
	return due
}

// follow updates the retry schedule while another node is the leader. The log only shows whether the last
// attempt failed. So follow assumes that each due attempt was made.
func (d *delivery) follow(failing bool, now time.Time) {
	d.posted = false // a new leader sends again what the current one has sent
	switch {
	case !failing:
		d.failed, d.earlier = 0, time.Time{}
	case !now.Before(d.earlier):
		d.fail(now)
	}
}

// fail records a failed attempt.
func (d *delivery) fail(now time.Time) {
	d.failed++
	d.earlier = now.Add(retryDelay(d.failed))
}

// wakeNotice is the body of a webhook.
type wakeNotice struct {
	Subscription event.SubscriptionID `json:"subscription_id"`
	WakeID       string               `json:"wake_id"`
	Generation   uint64               `json:"generation"`
	Streams      []subscribedView     `json:"streams"`
	CallbackURL  string               `json:"callback_url,omitempty"`
	Token        string               `json:"callback_token,omitempty"`
	Ready        *event.ReadyRuns     `json:"ready,omitempty"`
}

// post sends one wake and records the result.
func (w *Webhooks) post(ctx context.Context, s event.Subscription) {
	done, err := w.send(ctx, s)
	if ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	tenant := s.Config.Tenant(s.ID)
	if w.running[tenant]--; w.running[tenant] == 0 {
		delete(w.running, tenant)
	}
	if d := w.tries[s.ID]; d != nil && d.wakeID == s.WakeID { // ignore the result if another wake began while this node was not the leader
		d.busy, d.posted = false, err == nil
		if err == nil {
			d.failed, d.earlier = 0, time.Time{}
		} else {
			d.fail(time.Now())
		}
	}
	w.mu.Unlock()
	if err != nil {
		w.logger.Warn("a webhook was not delivered", "subscription", s.ID, "generation", s.Generation, "error", err)
	}
	if s.Failing != (err != nil) {
		w.propose(ctx, event.NoteWebhook{ID: s.ID, Failing: err != nil})
	}
	if done && s.Config.Ready == nil {
		ack := &event.AckWake{ID: s.ID, Generation: s.Generation, WakeID: s.WakeID, Done: true}
		for _, l := range s.Streams {
			ack.Acks = append(ack.Acks, event.Ack{Stream: l.Name, Offset: max(l.Tail, l.Acked)})
		}
		w.propose(ctx, ack)
	}
}

// retryDelay grows with the number of failed attempts. It varies randomly by up to a fifth.
func retryDelay(failed int) time.Duration {
	d := min(time.Second<<min(failed-1, 10), maxRetryDelay)
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}

func (w *Webhooks) propose(ctx context.Context, cmd event.Command) {
	res, err := w.log.Propose(ctx, cmd)
	switch {
	case err != nil && ctx.Err() == nil:
		w.logger.Warn("a webhook's answer was not recorded", "error", err)
	case res.Refusal != nil:
		w.logger.Info("a webhook's answer came too late", "reason", res.Refusal)
	}
}

// send sends the webhook and reads the answer. {"done":true} means that the consumer has processed all
// messages.
func (w *Webhooks) send(ctx context.Context, s event.Subscription) (done bool, err error) {
	if err := w.targets.checkURL(s.Config.URL); err != nil {
		return false, err // it was allowed when the subscription was created, with other settings
	}
	keys, ok := w.subscriptions.SigningKeys()
	if !ok {
		return false, errors.New("the signing keys are missing")
	}
	notice := wakeNotice{Subscription: s.ID, WakeID: s.WakeID, Generation: s.Generation, Streams: []subscribedView{}, Ready: s.Config.Ready}
	if notice.Ready == nil { // a claim ends a wake for ready runs
		notice.CallbackURL = s.Base + "/v1/stream/" + controlPrefix + "/subscriptions/" + url.PathEscape(string(s.ID)) + "/callback"
		notice.Token = wakeToken(keys, &s, access.Sponsor{Key: s.Owner}, time.Now())
	}
	for i := range s.Streams {
		notice.Streams = append(notice.Streams, subscribedOf(&s.Streams[i]))
	}
	body, err := json.Marshal(notice)
	if err != nil {
		return false, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Config.URL, bytes.NewReader(body))
	if err != nil {
		return false, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Webhook-Signature", newSigner(keys).sign(body, time.Now()))
	res, err := w.client.Do(req)
	if err != nil {
		return false, withoutURL(err)
	}
	defer res.Body.Close()
	if res.StatusCode < 200 || res.StatusCode > 299 {
		return false, fmt.Errorf("the receiver answered %d", res.StatusCode)
	}
	answer, err := io.ReadAll(io.LimitReader(res.Body, maxHookAnswer))
	if err != nil {
		return false, nil // it was delivered; the consumer can still report the end with a callback
	}
	var said struct {
		Done bool `json:"done"`
	}
	return json.Unmarshal(answer, &said) == nil && said.Done, nil
}

// withoutURL returns the cause of a failed request without its URL. A webhook's URL can contain a secret and
// must not be logged.
func withoutURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
)

// Limits of webhook deliveries.
const (
	maxDeliveries        = 16               // for streams of one tenant at the same time, so that its slow receivers delay no other tenant
	webhookTimeout       = 10 * time.Second // of such a delivery
	maxRetryDelay        = time.Minute
	maxHookResponseBytes = 64 << 10
	webhookPollEvery     = time.Second // how often the leader checks for wakes even without a signal
)

// Webhooks sends the wakes of webhook subscriptions while this node is the leader. A wake is a POST to the subscription's
// receiver. There are two kinds:
//
//   - A wake for streams says that they have new messages. The receiver acknowledges them in its response, or with a callback.
//   - A wake for ready runs says that runs need a host (ready_run_wakes.go). Its subscription has Config.Ready. The receiver can
//     be that host, such as a serverless function. Its request, an "invocation", then stays open while the host works.
//
// A new leader sends unfinished wakes again. So a receiver gets each wake at least once, and recognises it by its generation.
// Followers keep the retry schedule of failing receivers, so that a new leader does not send to them more often.
type Webhooks struct {
	subscriptions Subscriptions
	log           replica.Log
	targets       WebhookTargets
	logger        *slog.Logger
	client        *http.Client

	mu         sync.Mutex
	deliveries map[command.SubscriptionID]*delivery // for each subscription that has a wake now
	running    map[string]int                       // how many requests for streams are open, by tenant
	invoked    invocations                          // the open requests for ready runs
}

// delivery is the state of sending a subscription's current wake.
type delivery struct {
	wakeID    string
	posted    bool      // the receiver has accepted the wake, so it is not sent again
	busy      bool      // a request is under way
	failed    int       // failed attempts in a row
	notBefore time.Time // the earliest time of the next attempt after a failure

	// These are for ready runs.
	graceEnd time.Time // until then, the wake is held back if the request of an earlier one is still open
	worked   bool      // the response has reported work on runs (wakeResponse.Runs), so the wake is over
}

// NewWebhooks returns the sender of a node's webhooks. Results of deliveries are written to log.
func NewWebhooks(subscriptions Subscriptions, log replica.Proposer, targets WebhookTargets, logger *slog.Logger) *Webhooks {
	return &Webhooks{
		subscriptions: subscriptions, log: replica.Log{Proposer: log}, targets: targets, logger: logger,
		client: targets.client(), deliveries: make(map[command.SubscriptionID]*delivery), running: make(map[string]int), invoked: make(invocations),
	}
}

// Deliver sends wakes until ctx is done, and then waits for the open deliveries. Call it only once.
func (w *Webhooks) Deliver(ctx context.Context) {
	watch := w.subscriptions.WatchSubscriptions()
	defer watch.Close()
	again := make(chan struct{}, 1)
	var posts sync.WaitGroup
	defer posts.Wait()
	tick := time.NewTimer(webhookPollEvery)
	defer tick.Stop()
	var readyRunWakes readyWakes
	for {
		changed := watch.C()
		// Forget the wakes whose hosts have done their work and left. If more runs are ready, the poll begins a new wake.
		maps.DeleteFunc(readyRunWakes, func(id command.SubscriptionID, _ readyWake) bool { return w.hasWorked(id) })
		// Wakes for ready runs are not in the log, so poll computes them. It also returns the pause until the next poll.
		wokenForRuns, pause := readyRunWakes.poll(w.subscriptions, w.openInvocations)
		tick.Reset(pause)
		for _, s := range w.due(wokenForRuns...) {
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

// hasWorked reports whether the receiver has responded to the present wake that its host has worked on runs and has left. A host
// can come and go between two polls, so the poll alone could miss it.
func (w *Webhooks) hasWorked(id command.SubscriptionID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.deliveries[id] != nil && w.deliveries[id].worked
}

// openInvocations returns how many wakes for ready runs have no response yet.
func (w *Webhooks) openInvocations(id command.SubscriptionID) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.invoked[id])
}

// due marks the wakes that must be sent now as busy, and returns their subscriptions. The caller must call post for each of them.
// due also forgets finished wakes. ready has the wakes for ready runs, and due itself reads those for streams from the state.
func (w *Webhooks) due(ready ...command.Subscription) (due []command.Subscription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	leads, now := w.subscriptions.Leads(), time.Now()
	known := make(map[command.SubscriptionID]*delivery)
	for _, s := range append(ready, w.subscriptions.WokenWebhooks()...) {
		d, forRuns := w.deliveries[s.ID], s.Config.Ready != nil
		switch {
		// The subscription had no wake in the last call.
		case d == nil:
			d = &delivery{wakeID: s.WakeID, graceEnd: now.Add(responseGrace)}
		// A new wake has replaced the old one. For streams, it waits until the old request has ended. For ready runs it does
		// not, because that request stays open while the host works. graceEnd becomes zero, so it does not hold the new wake back.
		case d.wakeID != s.WakeID && (!d.busy || forRuns): // the number of failures stays: it is the same receiver
			*d = delivery{wakeID: s.WakeID, failed: d.failed, notBefore: d.notBefore}
		}
		known[s.ID] = d
		if !leads {
			d.follow(s.Failing, now)
			continue
		}
		tenant := s.Config.Tenant(s.ID)
		switch {
		// The wake was delivered, is being sent, or waits for its retry.
		case d.posted, d.busy, now.Before(d.notBefore):
			continue
		// A wake for ready runs waits a moment for the response to an earlier one, so that the platform can reuse that process.
		// A wake for streams waits while its tenant has too many deliveries.
		case forRuns && len(w.invoked[s.ID]) > 0 && now.Before(d.graceEnd), !forRuns && w.running[tenant] == maxDeliveries:
			continue
		case !forRuns:
			w.running[tenant]++
		}
		d.busy = true
		due = append(due, s)
	}
	w.deliveries = known
	return due
}

// follow updates the retry schedule while another node is the leader. The log only shows whether the last
// attempt failed. So follow assumes that each due attempt was made.
func (d *delivery) follow(failing bool, now time.Time) {
	d.posted = false // a new leader sends again what the current one has sent
	switch {
	case !failing:
		d.failed, d.notBefore = 0, time.Time{}
	case !now.Before(d.notBefore):
		d.fail(now)
	}
}

// fail records a failed attempt.
func (d *delivery) fail(now time.Time) {
	d.failed++
	d.notBefore = now.Add(retryDelay(d.failed))
}

// wakeNotice is the body of a webhook.
type wakeNotice struct {
	Subscription command.SubscriptionID `json:"subscription_id"`
	WakeID       string                 `json:"wake_id"`
	Generation   uint64                 `json:"generation"`
	Streams      []subscribedView       `json:"streams"`
	CallbackURL  string                 `json:"callback_url,omitempty"`
	Token        string                 `json:"callback_token,omitempty"`
	Ready        *command.ReadyRuns     `json:"ready,omitempty"`
}

// wakeResponse is the body of a receiver's response.
type wakeResponse struct {
	Done bool // the consumer has processed all messages
	Runs int  // how many runs the host has worked on, before it has left
}

// begin returns the context for the request of a wake that is due. end cancels it, and removes the request from the open ones.
// Call begin without w.mu, and end with w.mu held.
func (w *Webhooks) begin(ctx context.Context, s *command.Subscription) (_ context.Context, end func()) {
	if s.Config.Ready != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.invoked.begin(ctx, s.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	return ctx, func() {
		cancel()
		tenant := s.Config.Tenant(s.ID)
		if w.running[tenant]--; w.running[tenant] == 0 {
			delete(w.running, tenant)
		}
	}
}

// post sends one wake and records the result.
func (w *Webhooks) post(ctx context.Context, s command.Subscription) {
	sending, end := w.begin(ctx, &s)
	received, err := w.send(sending, s)
	w.mu.Lock()
	end()
	if ctx.Err() != nil {
		w.mu.Unlock()
		return
	}
	if d := w.deliveries[s.ID]; d != nil && d.wakeID == s.WakeID { // ignore the result if another wake has begun
		d.busy, d.posted, d.worked = false, err == nil, received.Runs > 0
		if err == nil {
			d.failed, d.notBefore = 0, time.Time{}
		} else {
			d.fail(time.Now())
		}
	}
	w.mu.Unlock()
	if err != nil {
		w.logger.Warn("a webhook was not delivered", "subscription", s.ID, "generation", s.Generation, "error", err)
	}
	// The log stores only whether the last delivery has failed. So write to it only when that changes.
	if s.Failing != (err != nil) {
		w.propose(ctx, command.NoteWebhook{ID: s.ID, Failing: err != nil})
	}
	// The receiver has responded with done: true. That acknowledges all messages that the webhook has announced.
	if received.Done && s.Config.Ready == nil {
		ack := &command.AckWake{ID: s.ID, Generation: s.Generation, WakeID: s.WakeID, Done: true}
		for _, l := range s.Streams {
			ack.Acks = append(ack.Acks, command.Ack{Stream: l.Name, Offset: max(l.Tail, l.Acked)})
		}
		w.propose(ctx, ack)
	}
}

// retryDelay grows with the number of failed attempts. It varies randomly by up to a fifth.
func retryDelay(failed int) time.Duration {
	d := min(time.Second<<min(failed-1, 10), maxRetryDelay)
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}

func (w *Webhooks) propose(ctx context.Context, cmd command.Command) {
	res, err := w.log.Propose(ctx, cmd)
	switch {
	case err != nil && ctx.Err() == nil:
		w.logger.Warn("a webhook's response was not recorded", "error", err)
	case res.Refusal != nil:
		w.logger.Info("a webhook's response came too late", "reason", res.Refusal)
	}
}

// send sends the webhook and reads the response.
func (w *Webhooks) send(ctx context.Context, s command.Subscription) (result wakeResponse, err error) {
	// targets has the addresses to which webhooks may go, so that a subscriber cannot reach the internal network.
	if err := w.targets.checkURL(s.Config.URL); err != nil {
		return result, err // it was allowed when the subscription was created, with other settings
	}
	keys, ok := w.subscriptions.SigningKeys()
	if !ok {
		return result, errors.New("the signing keys are missing")
	}
	notice := wakeNotice{Subscription: s.ID, WakeID: s.WakeID, Generation: s.Generation, Streams: []subscribedView{}, Ready: s.Config.Ready}
	if notice.Ready == nil { // a wake for ready runs needs no callback: it ends when a host claims them
		notice.CallbackURL = s.Base + "/v1/stream/" + controlPrefix + "/subscriptions/" + url.PathEscape(string(s.ID)) + "/callback"
		notice.Token = wakeToken(keys, &s, access.Sponsor{Key: s.Owner}, time.Now())
	}
	for i := range s.Streams {
		notice.Streams = append(notice.Streams, subscribedOf(&s.Streams[i]))
	}
	body, err := json.Marshal(notice)
	if err != nil {
		return result, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Config.URL, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Webhook-Signature", newSigner(keys).sign(body, time.Now()))
	res, err := w.client.Do(req)
	if err != nil {
		return result, withoutURL(err)
	}
	defer res.Body.Close()
	if res.StatusCode < 200 || res.StatusCode > 299 {
		return result, fmt.Errorf("the receiver responded with %d", res.StatusCode)
	}
	received, err := io.ReadAll(io.LimitReader(res.Body, maxHookResponseBytes))
	if err != nil {
		return result, nil // it was delivered; the consumer can still report the end with a callback
	}
	_ = json.Unmarshal(received, &result) // any other response says nothing
	return result, nil
}

// withoutURL returns the cause of a failed request without its URL. A webhook's URL can contain a secret and
// must not be logged.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

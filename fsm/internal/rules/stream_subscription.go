package rules

import (
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the subscriptions of the Durable Streams protocol. A subscription has a link to each of its streams,
// with the offset that its consumer has acknowledged. New messages start a wake, which notifies the consumer and lasts
// until the consumer is done or its lease expires.
//
// A subscription selects streams by a pattern, or names them explicitly. A "webhook" subscription notifies its consumer with a
// request from the leader. A "pull-wake" subscription appends an event to a wake stream, and a worker then claims the wake. Each
// wake has a higher generation, which fences the consumers of earlier ones.
//
// What a rule writes to tx.effects goes into the state hash, which the nodes compare. The value stored.Forgotten marks a
// subscription or a link as deleted. Deadlines are in Uptime, the milliseconds during which the cluster had a leader.

// subscribe creates a subscription or finds the existing one. owner is the key that creates it, or empty. position is that of the
// command in its log entry, and becomes part of the subscription's internal id.
func subscribe(tx *transaction, position int, c *command.Subscribe, owner event.KeyID) (command.Result, error) {
	if owner != "" && tx.state.AccessKeys.Find(owner) == nil {
		return refuse(event.ErrKeyNotFound), nil // revoked while the request was on its way
	}
	if s := tx.state.Subs.Find(c.ID); s != nil {
		// A retry of the request that has created the subscription has the same idempotency key. It gets the same result.
		isRetry := c.Key != (event.IdempotencyKey{}) && c.Key == s.CreateKey
		if !isRetry && !s.Config.Equal(&c.Config) {
			return refuse(event.ErrSubscriptionExists), nil
		}
		return command.Result{Created: isRetry, Subscription: s.View()}, nil
	}
	if countSubscriptions(tx, c) >= command.MaxSubscriptions {
		return refuse(&event.TooManySubscriptions{What: "subscriptions", Limit: command.MaxSubscriptions}), nil
	}
	if n := len(command.AppendSubscriptionConfig(nil, &c.Config)); n > command.MaxSubscriptionBytes {
		return refuse(&event.TooLarge{What: "bytes of a subscription", Limit: command.MaxSubscriptionBytes}), nil
	}
	// The first subscription of the cluster brings the signing keys for all. They are in the command, because Apply must not
	// use random numbers.
	if tx.state.Subs.Keys == nil {
		keys := c.Keys
		tx.state.Subs.Keys = &keys
		tx.changes.SetPair([]byte{stored.KeySubscription}, append(keys.Seed[:], keys.Token[:]...))
	}
	s := &stored.Subscription{
		SID: stored.NewStreamID(tx.index, position), ID: c.ID, Base: c.Base, CreatedAt: tx.now, CreateKey: c.Key,
		Links: make(map[event.StreamName]*stored.Link), Owner: owner,
	}
	s.SetConfig(c.Config)
	tx.state.Subs.Insert(s)
	for _, name := range c.Config.Streams {
		if err := linkNow(tx, s, name); err != nil {
			return command.Result{}, err
		}
	}
	subscriptionChanged(tx, s)
	return command.Result{Created: true, Subscription: s.View()}, nil
}

// countSubscriptions returns how many subscriptions count in the same limit as a new one. These are the subscriptions of its
// tenant. Below [command.LevelEndings], all subscriptions share one limit.
func countSubscriptions(tx *transaction, c *command.Subscribe) (n int) {
	tenant := c.Config.Tenant(c.ID)
	for _, s := range tx.state.Subs.List {
		if tx.level < command.LevelEndings || s.Config.Tenant(s.ID) == tenant {
			n++
		}
	}
	return n
}

// unsubscribe deletes a subscription. It is no error if the subscription does not exist.
func unsubscribe(tx *transaction, id command.SubscriptionID) command.Result {
	s := tx.state.Subs.Find(id)
	if s == nil {
		return command.Result{}
	}
	// The stored links can stay. Their keys contain the subscription's internal id, which is never used again.
	tx.state.Subs.Remove(id)
	tx.changes.SetPair(stored.SubscriptionKey(id), stored.Forgotten)
	tx.effects.WriteString("unsubscribed")
	tx.effects.Write(s.SID[:])
	tx.touch(state.WatchedSubscriptions)
	return command.Result{}
}

// linkNow subscribes to a stream from its current tail.
func linkNow(tx *transaction, s *stored.Subscription, name event.StreamName) error {
	if l := s.Links[name]; l != nil {
		l.Explicit = true
		linkChanged(tx, s, name, l)
		return nil
	}
	l := &stored.Link{Explicit: true}
	switch from, err := tx.state.FindStream(name); {
	// A stream that does not exist yet is linked from offset 0.
	case errors.Is(err, event.ErrStreamNotFound):
	case err != nil:
		return err
	// The stream has expired, but is still stored. After a restart, a node would read its tail, and take its messages for
	// pending. This key tells the node not to.
	case from.Overdue(tx.clocks()):
		tx.changes.SetPair(stored.LateLinkKey(s.SID, from.SID), l.Encode())
	// Gone means that the stream was deleted, and is only stored for its forks. It counts as missing.
	case !from.Gone:
		l.Acked, l.Tail = from.Tail, from.Tail
	}
	s.Links[name] = l
	linkChanged(tx, s, name, l)
	return nil
}

// linkStreams adds and removes streams of a subscription. It does not remove streams that the pattern selects.
func linkStreams(tx *transaction, c *command.LinkStreams) (command.Result, error) {
	s := tx.state.Subs.Find(c.ID)
	if s == nil {
		return refuse(event.ErrSubscriptionNotFound), nil
	}
	if len(c.Add)+len(c.Remove) > command.MaxNamedStreams {
		return refuse(&event.TooManySubscriptions{What: "streams named in one request", Limit: command.MaxNamedStreams}), nil
	}
	if len(s.Links)+len(c.Add) > command.MaxSubscribedStreams {
		return refuse(&event.TooManySubscriptions{What: "streams of one subscription", Limit: command.MaxSubscribedStreams}), nil
	}
	for _, name := range c.Add {
		if err := linkNow(tx, s, name); err != nil {
			return command.Result{}, err
		}
	}
	for _, name := range c.Remove {
		switch l := s.Links[name]; {
		case l == nil:
		// The pattern selects the stream, too, so the link stays.
		case s.Watches(name):
			l.Explicit = false
			linkChanged(tx, s, name, l)
		default:
			unlink(tx, s, name)
		}
	}
	return command.Result{Subscription: s.View()}, nil
}

func unlink(tx *transaction, s *stored.Subscription, name event.StreamName) {
	delete(s.Links, name)
	tx.changes.SetPair(stored.LinkKey(s.SID, name), stored.Forgotten)
	tx.effects.WriteString("unlinked " + string(name))
	tx.effects.Write(s.SID[:])
}

// linkChanged stores a link.
func linkChanged(tx *transaction, s *stored.Subscription, name event.StreamName, l *stored.Link) {
	value := l.Encode()
	tx.changes.SetPair(stored.LinkKey(s.SID, name), value)
	tx.effects.WriteString(string(name))
	tx.effects.Write(value)
}

// subscriptionChanged stores a subscription and wakes the loop that delivers webhooks.
func subscriptionChanged(tx *transaction, s *stored.Subscription) {
	value := s.Encode()
	tx.changes.SetPair(stored.SubscriptionKey(s.ID), value)
	tx.effects.Write(value)
	tx.touch(state.WatchedSubscriptions)
}

// notifySubscriptions tells the subscriptions that a stream was created or got messages. before is its old tail. If a pattern
// selects a new stream, the stream is linked from there.
func notifySubscriptions(tx *transaction, s *stored.Stream, before event.Offset) error {
	for _, sub := range tx.state.Subs.List {
		l := sub.Links[s.Name]
		if l == nil {
			if !sub.Watches(s.Name) || len(sub.Links) >= command.MaxSubscribedStreams {
				continue
			}
			l = &stored.Link{Acked: before}
			sub.Links[s.Name] = l
			linkChanged(tx, sub, s.Name, l)
		}
		l.Tail = s.Tail
		// WakeID is empty while no wake is under way. Otherwise the end of that wake starts the next one.
		if l.Tail > l.Acked && sub.WakeID == "" {
			if err := wakeSubscription(tx, sub, s.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// unlinkEverywhere removes a deleted stream from the subscriptions.
func unlinkEverywhere(tx *transaction, name event.StreamName) {
	for _, sub := range tx.state.Subs.List {
		if sub.Links[name] != nil {
			unlink(tx, sub, name)
		}
	}
}

// wakeSubscription starts the next wake: a webhook must be delivered, or a wake event is appended.
func wakeSubscription(tx *transaction, s *stored.Subscription, trigger event.StreamName) error {
	// A restore forgets the wakes after its backup, but their consumers can still be alive. LostCount is above all generations
	// that the old cluster can have given out, so the new wake fences these consumers, too.
	s.Generation = max(s.Generation, tx.state.Roster.Load().Era().LostCount()) + 1
	s.WakeID = fmt.Sprintf("w_%x_%x", tx.index, s.Generation)
	s.Trigger, s.Holder, s.Deadline = trigger, "", 0
	// The lease of a webhook begins now. That of a worker begins with its claim.
	if s.Config.Type == command.SubscriptionWebhook {
		s.Deadline = tx.clocks().Uptime + s.Config.LeaseMs
	}
	subscriptionChanged(tx, s)
	if s.Config.Type == command.SubscriptionWebhook {
		return nil
	}
	to, err := findStream(tx, s.Config.WakeStream)
	switch {
	case errors.Is(err, event.ErrStreamNotFound), errors.Is(err, event.ErrStreamGone):
		return nil // workers can claim without a wake event
	case err != nil:
		return err
	case to.Closed:
		return nil
	}
	notice := wakeEvent{s.ID, trigger, s.Generation, tx.now}
	to = writableStream(tx, to)
	before := to.Tail
	tx.changes.AddRecord(&to.LogHead, 0, tx.now, notice.appendJSON(nil))
	streamChanged(tx, to)
	return notifySubscriptions(tx, to, before)
}

// claimWake gives the pending messages to a worker, unless another worker has them.
func claimWake(tx *transaction, c *command.ClaimWake) (command.Result, error) {
	s := tx.state.Subs.Find(c.ID)
	if s == nil || s.Config.Type != command.SubscriptionPullWake {
		return refuse(event.ErrSubscriptionNotFound), nil
	}
	if s.Holder != "" {
		return refuse(&event.WakeClaimed{Holder: s.Holder, Generation: s.Generation}), nil
	}
	// first is the first stream, by name, with messages that are not acknowledged.
	first, ok := s.Pending()
	if !ok {
		return refuse(event.ErrNothingPending), nil
	}
	// Start a new wake if there is none. Do so too if the wake is from before a restore, because another worker can have
	// claimed it after the backup was made.
	if s.WakeID == "" || s.Generation < tx.state.Roster.Load().Era().LostCount() {
		if err := wakeSubscription(tx, s, first); err != nil {
			return command.Result{}, err
		}
	}
	s.Holder = c.Worker
	s.Deadline = tx.clocks().Uptime + s.Config.LeaseMs
	subscriptionChanged(tx, s)
	return command.Result{Subscription: s.View()}, nil
}

// ackWake records what the woken consumer has processed. When the consumer is done, the wake ends.
func ackWake(tx *transaction, c *command.AckWake) (command.Result, error) {
	s := tx.state.Subs.Find(c.ID)
	if s == nil {
		return refuse(event.ErrSubscriptionNotFound), nil
	}
	if s.WakeID == "" || c.Generation != s.Generation || c.WakeID != s.WakeID {
		return refuse(&event.WakeFenced{Generation: s.Generation}), nil
	}
	if len(c.Acks) > command.MaxSubscribedStreams {
		return refuse(&event.TooManySubscriptions{What: "acknowledgements", Limit: command.MaxSubscribedStreams}), nil
	}
	for _, ack := range c.Acks {
		if bad := s.BadAck(ack); bad != "" {
			return refuse(&event.BadAck{Stream: ack.Stream, Reason: bad}), nil
		}
	}
	for _, ack := range c.Acks {
		l := s.Links[ack.Stream]
		l.Acked = max(l.Acked, ack.Offset)
		linkChanged(tx, s, ack.Stream, l)
	}
	s.Deadline = tx.clocks().Uptime + s.Config.LeaseMs
	if !c.Done {
		subscriptionChanged(tx, s)
		return command.Result{Subscription: s.View()}, nil
	}
	next, err := endWake(tx, s)
	return command.Result{Subscription: s.View(), NextWake: next}, err
}

// endWake ends the current wake. If something is pending, it starts the next one.
func endWake(tx *transaction, s *stored.Subscription) (next bool, err error) {
	s.WakeID, s.Trigger, s.Holder, s.Deadline = "", "", "", 0
	subscriptionChanged(tx, s)
	first, next := s.Pending()
	if next {
		err = wakeSubscription(tx, s, first)
	}
	return next, err
}

// expireWake ends a wake whose consumer did not renew its lease in time.
func expireWake(tx *transaction, c *command.ExpireWake) (command.Result, error) {
	s := tx.state.Subs.Find(c.ID)
	if s == nil || s.Generation != c.Generation || s.Deadline == 0 || tx.clocks().Uptime < s.Deadline {
		return refuse(event.ErrStaleVerdict), nil
	}
	_, err := endWake(tx, s)
	return command.Result{Subscription: s.View()}, err
}

// recordWebhookStatus records whether a subscription's webhook can be reached.
func recordWebhookStatus(tx *transaction, c *command.NoteWebhook) command.Result {
	s := tx.state.Subs.Find(c.ID)
	if s == nil {
		return refuse(event.ErrSubscriptionNotFound)
	}
	if s.Failing != c.Failing {
		s.Failing = c.Failing
		subscriptionChanged(tx, s)
	}
	return command.Result{Subscription: s.View()}
}

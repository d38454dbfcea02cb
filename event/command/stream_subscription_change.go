package command

import "github.com/runlog/runlog/event"

// This file has the commands about subscriptions of the Durable Streams protocol. A subscription watches streams for a consumer.
// A message is "pending" until the consumer has acknowledged it. A "wake" is one notification that messages are pending, together
// with the consumer's lease to process them. A webhook subscription sends its wakes as POST requests. A "pull-wake" subscription
// appends them to a stream, from which workers claim them.
//
// A subscription counts its wakes. The Generation of a command is this count, and says which wake the command is about.

// Subscribe creates a subscription. If one with the same name and configuration exists, the result is that
// subscription. Result.Created reports whether it is new.
type Subscribe struct {
	ID     SubscriptionID
	Config SubscriptionConfig
	// Base is the scheme and host that the creator used to reach the cluster. The URLs for callbacks begin with it.
	Base string
	// Keys sign webhooks and authenticate tokens. They become the cluster's keys if it has none yet.
	Keys SigningKeys
	// Key identifies a repeated request.
	Key event.IdempotencyKey
}

// Unsubscribe deletes a subscription. It is no error if the subscription does not exist.
type Unsubscribe struct{ ID SubscriptionID }

// LinkStreams adds or removes streams that a subscription names explicitly.
type LinkStreams struct {
	ID     SubscriptionID
	Add    []event.StreamName
	Remove []event.StreamName
}

// ClaimWake makes a worker the holder of a pull-wake subscription's wake. If there is no wake, but something is
// pending, it starts one.
type ClaimWake struct {
	ID     SubscriptionID
	Worker string
}

// AckWake acknowledges what a woken consumer has processed, and extends its lease. Done ends the wake. If something is
// still pending then, the next wake starts at once. An AckWake with Done and without acknowledgements releases the
// wake.
type AckWake struct {
	ID         SubscriptionID
	Generation uint64
	WakeID     string
	Acks       []Ack
	Done       bool
}

// Ack says that a stream was processed up to an offset.
type Ack struct {
	Stream event.StreamName
	Offset event.Offset
}

// ExpireWake is the leader's verdict that the lease of a woken consumer has expired. Apply checks this with the log's own
// clock.
type ExpireWake struct {
	ID         SubscriptionID
	Generation uint64
}

// NoteWebhook records whether the deliveries of a webhook succeed.
type NoteWebhook struct {
	ID      SubscriptionID
	Failing bool
}

// Kind returns the command's number. A webhook that watches ready runs instead of streams has a number of its own.
func (c *Subscribe) Kind() Kind {
	if c.Config.Ready != nil {
		return KindSubscribeReady
	}
	return KindSubscribe
}

// Kind returns the command's number.
func (Unsubscribe) Kind() Kind { return KindUnsubscribe }

// Kind returns the command's number.
func (*LinkStreams) Kind() Kind { return KindLinkStreams }

// Kind returns the command's number.
func (ClaimWake) Kind() Kind { return KindClaimWake }

// Kind returns the command's number.
func (*AckWake) Kind() Kind { return KindAckWake }

// Kind returns the command's number.
func (ExpireWake) Kind() Kind { return KindExpireWake }

// Kind returns the command's number.
func (NoteWebhook) Kind() Kind { return KindNoteWebhook }

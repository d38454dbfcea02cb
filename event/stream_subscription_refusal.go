package event

import "fmt"

// This file has the refusals of commands about subscriptions. A subscription of the Durable Streams protocol watches streams, and
// notifies its consumer of new messages. One such notification, with the consumer's lease, is a wake. The generation counts the
// wakes of a subscription. A worker of the consumer claims a wake, and acknowledges the offsets that it has processed.

// Values of the refusals of commands about subscriptions, for errors.Is.
var (
	ErrSubscriptionNotFound error = &SubscriptionNotFound{}
	ErrSubscriptionExists   error = &SubscriptionExists{}
	ErrWakeFenced           error = &WakeFenced{}
	ErrWakeClaimed          error = &WakeClaimed{}
	ErrNothingPending       error = &NothingPending{}
	ErrBadAck               error = &BadAck{}
	ErrTooManySubscriptions error = &TooManySubscriptions{}
)

// SubscriptionNotFound: no subscription has that name.
type SubscriptionNotFound struct{}

// SubscriptionExists: a subscription with this name and another configuration exists.
type SubscriptionExists struct{}

// WakeFenced: the wake has ended, because its consumer was too slow or has finished.
type WakeFenced struct {
	Generation uint64 `json:"generation"` // the subscription's current one
}

// WakeClaimed: another worker holds the wake.
type WakeClaimed struct {
	Holder     string `json:"holder"`
	Generation uint64 `json:"generation"`
}

// NothingPending: a worker wants to claim a wake, but the subscription has no work for it.
type NothingPending struct{}

// BadAck: an acknowledgement names a stream without a subscription, or an offset that is too small or too large.
type BadAck struct {
	Stream StreamName `json:"stream"`
	Reason string     `json:"reason"`
}

// TooManySubscriptions: a limit for subscriptions, or for the streams of one, is reached.
type TooManySubscriptions struct {
	What  string `json:"what"`
	Limit int    `json:"limit"`
}

// The codes of the refusals about subscriptions.
const (
	CodeSubscriptionNotFound = "subscription_not_found"
	CodeSubscriptionExists   = "subscription_exists"
	CodeWakeFenced           = "wake_fenced"
	CodeWakeClaimed          = "wake_claimed"
	CodeNothingPending       = "nothing_pending"
	CodeBadAck               = "bad_ack"
	CodeTooManySubscriptions = "too_many_subscriptions"
)

func (*SubscriptionNotFound) Code() string { return CodeSubscriptionNotFound }
func (*SubscriptionExists) Code() string   { return CodeSubscriptionExists }
func (*WakeFenced) Code() string           { return CodeWakeFenced }
func (*WakeClaimed) Code() string          { return CodeWakeClaimed }
func (*NothingPending) Code() string       { return CodeNothingPending }
func (*BadAck) Code() string               { return CodeBadAck }
func (*TooManySubscriptions) Code() string { return CodeTooManySubscriptions }

func (*SubscriptionNotFound) Error() string { return "no such subscription" }
func (*SubscriptionExists) Error() string {
	return "the subscription exists with another configuration"
}
func (e *WakeFenced) Error() string {
	return fmt.Sprintf("the wake is over; the subscription is at generation %d", e.Generation)
}
func (e *WakeClaimed) Error() string { return fmt.Sprintf("the wake is held by %s", e.Holder) }
func (*NothingPending) Error() string {
	return "the subscription has nothing pending"
}
func (e *BadAck) Error() string { return fmt.Sprintf("acknowledgement of %s: %s", e.Stream, e.Reason) }
func (e *TooManySubscriptions) Error() string {
	return fmt.Sprintf("only %d %s are allowed", e.Limit, e.What)
}

// Is reports whether t is the same kind of refusal, with any data.
func (e *SubscriptionNotFound) Is(t error) bool { return sameCode(e, t) }
func (e *SubscriptionExists) Is(t error) bool   { return sameCode(e, t) }
func (e *WakeFenced) Is(t error) bool           { return sameCode(e, t) }
func (e *WakeClaimed) Is(t error) bool          { return sameCode(e, t) }
func (e *NothingPending) Is(t error) bool       { return sameCode(e, t) }
func (e *BadAck) Is(t error) bool               { return sameCode(e, t) }
func (e *TooManySubscriptions) Is(t error) bool { return sameCode(e, t) }

// subscriptionRefusals contains the refusals of this file for [DecodeRefusal].
var subscriptionRefusals = map[string]func() Refusal{
	CodeSubscriptionNotFound: func() Refusal { return new(SubscriptionNotFound) },
	CodeSubscriptionExists:   func() Refusal { return new(SubscriptionExists) },
	CodeWakeFenced:           func() Refusal { return new(WakeFenced) },
	CodeWakeClaimed:          func() Refusal { return new(WakeClaimed) },
	CodeNothingPending:       func() Refusal { return new(NothingPending) },
	CodeBadAck:               func() Refusal { return new(BadAck) },
	CodeTooManySubscriptions: func() Refusal { return new(TooManySubscriptions) },
}

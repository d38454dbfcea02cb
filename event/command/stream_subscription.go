package command

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// A subscription of the Durable Streams protocol watches streams, and tracks how far its consumer has processed them. When
// there are new messages, it notifies the consumer. One such notification, with the consumer's lease, is called a wake.

// SubscriptionID is the id of a subscription. Subscriptions use the control routes that the Durable Streams protocol
// reserves. The id has the same form as an [event.RunID].
type SubscriptionID string

// SubscriptionType is how a subscription wakes its consumer.
type SubscriptionType string

// SubscriptionWebhook sends a POST request to a URL. SubscriptionPullWake appends an event to a stream. Workers follow
// this stream and claim wakes from it.
const (
	SubscriptionWebhook  SubscriptionType = "webhook"
	SubscriptionPullWake SubscriptionType = "pull-wake"
)

// Limits for subscriptions: their number in one tenant, the encoded size of one configuration, the streams of one
// subscription and of one request, and the lease of a wake. [Cost], the bound of what one command can write, depends on them: a
// write to a stream can add the stream to every subscription of its tenant, and to every one without a tenant.
const (
	MaxSubscriptions     = 100
	MaxSubscriptionBytes = 2 << 10
	MaxSubscribedStreams = 10_000
	MaxNamedStreams      = 1000
	MinWakeLeaseMs       = 1000
	MaxWakeLeaseMs       = 600_000
)

// SubscriptionConfig is the configuration with which a subscription was created. A repeated creation must have the same
// one.
type SubscriptionConfig struct {
	Type SubscriptionType
	// Pattern selects streams by name: "*" matches one segment, "**" any number. Empty means no pattern.
	Pattern string
	// Streams are the streams that are named explicitly, sorted and without duplicates.
	Streams []event.StreamName
	// URL is the target of a webhook.
	URL string
	// WakeStream gets the events of a pull-wake subscription. The subscription itself never watches this stream.
	WakeStream  event.StreamName
	LeaseMs     int64
	Description string
	// Ready is set for a webhook that watches runs instead of streams.
	Ready *ReadyRuns `json:",omitempty"`
}

// ReadyRuns selects the runs that a host would get if it claimed runs with the same fields. Its JSON is part of the API.
type ReadyRuns struct {
	Agent  event.AgentName `json:"agent,omitempty"`
	Prefix string          `json:"prefix,omitempty"` // of the ids of their threads
}

// Tenant returns the tenant in whose limit a subscription with that id counts: "acme:" for the id "acme:orders". It is empty if
// the id has none, or if the subscription watches streams outside of it. It is also empty for a tenant with "/". A grant for
// the prefix "acme/" covers "acme/a:", "acme/b:" and so on, so its owner could otherwise get any number of limits.
func (c *SubscriptionConfig) Tenant(id SubscriptionID) string {
	tenant := event.Tenant(id)
	outside := func(name event.StreamName) bool { return !strings.HasPrefix(string(name), tenant) }
	if strings.Contains(tenant, "/") || c.Pattern != "" && outside(event.StreamName(c.Pattern)) || slices.ContainsFunc(c.Streams, outside) {
		return ""
	}
	return tenant
}

// Equal reports whether two configurations are the same.
func (c *SubscriptionConfig) Equal(o *SubscriptionConfig) bool {
	same := c.Type == o.Type && c.Pattern == o.Pattern && c.URL == o.URL && c.WakeStream == o.WakeStream &&
		c.LeaseMs == o.LeaseMs && c.Description == o.Description && len(c.Streams) == len(o.Streams) &&
		(c.Ready == o.Ready || c.Ready != nil && o.Ready != nil && *c.Ready == *o.Ready)
	for i := 0; same && i < len(c.Streams); i++ {
		same = c.Streams[i] == o.Streams[i]
	}
	return same
}

// Subscription is a subscription as readers see it.
type Subscription struct {
	ID        SubscriptionID
	Config    SubscriptionConfig
	CreatedAt event.Time
	// Base is the scheme and host that the creator used to reach the cluster. The URLs for callbacks begin with it.
	Base string
	// Generation counts wakes. WakeID is the id of the current wake. It is empty if there is none.
	Generation uint64
	WakeID     string
	// Trigger is the stream that caused the current wake.
	Trigger event.StreamName
	// Holder is the worker that claimed the wake. It is empty if no worker did.
	Holder string
	// Failing says that the last delivery of a webhook failed.
	Failing bool
	Streams []SubscribedStream // by name
	// Owner is the key that created the subscription. It is empty if this was a root key, or a caller without a key.
	Owner event.KeyID
}

// SubscribedStream is one stream that a subscription watches.
//
// Invariant: Acked <= Tail, unless the stream was deleted and created again.
type SubscribedStream struct {
	Name     event.StreamName
	Explicit bool // named explicitly, not by the pattern
	Acked    event.Offset
	Tail     event.Offset
}

// Pending reports whether the stream has messages that were not acknowledged.
func (s *SubscribedStream) Pending() bool { return s.Tail > s.Acked }

// SigningKeys are the cluster's secrets for subscriptions. They are created once, with the first subscription: the seed
// of the Ed25519 key that signs webhooks, and the key that authenticates tokens.
type SigningKeys struct {
	Seed  [32]byte
	Token [32]byte
}

package stored

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
)

// Subscription is a subscription of the Durable Streams protocol. It watches streams, which it names or selects by a pattern. When one
// has new messages, a "wake" notifies the consumer, and lasts until the consumer is done or its lease expires.
//
// SID is its internal id, under which its links are stored. Base is the scheme and host with which its callback URLs begin.
// Deadline is measured in [Meta.Uptime], the milliseconds in which the cluster has had a leader, so no wrong clock affects it.
//
// It is kept completely in memory. It is changed under the state machine's lock, and encoded for storage at each change.
type Subscription struct {
	SID       StreamID
	ID        command.SubscriptionID
	Config    command.SubscriptionConfig
	Base      string
	CreatedAt event.Time
	CreateKey event.IdempotencyKey

	Generation uint64           // grows with each wake
	WakeID     string           // empty: nobody is woken
	Trigger    event.StreamName // the stream that has caused the wake
	Holder     string           // the worker that has claimed the wake
	Deadline   int64            // when the woken consumer's lease is over; 0: it has none
	Failing    bool             // its webhook cannot be reached
	Owner      event.KeyID      // the key that created it; empty: none

	pattern []string // config.Pattern in segments
	Links   map[event.StreamName]*Link
}

// Link is one stream that a subscription watches.
type Link struct {
	Explicit bool // the subscription names the stream; otherwise only its pattern selects it
	Acked    event.Offset
	Tail     event.Offset // the stream's; not stored
}

const (
	subscriptionVersion = 1

	subscriptionVersionOwned = 2 // of a subscription with an owner, from command.LevelAccess on
)

// Forgotten is the value that overwrites a deleted subscription, link, schedule or access key. Their encodings begin with a
// version above 0, so this byte cannot be one of them.
var Forgotten = []byte{0}

// Encode returns the stored form.
//
// Layout:
//
//   - version: u8: 1. It is 2 if a key created the subscription; then the key's id str follows
//   - sid: 16 bytes
//   - configuration: bytes, as in Subscribe
//   - base URL: str
//   - created: varint
//   - idempotency key of its creation: 16 bytes
//   - generation, wake, trigger, holder: uvarint, str, str, str
//   - deadline: varint: the end of the consumer's lease, in meta's uptime. 0: none
//   - failing: flag
func (s *Subscription) Encode() []byte {
	var e Encoder
	if s.Owner == "" {
		e.Byte(subscriptionVersion)
	} else {
		e.Byte(subscriptionVersionOwned)
		e.Text(string(s.Owner))
	}
	e.Raw(s.SID[:])
	config := command.AppendSubscriptionConfig(nil, &s.Config)
	e.Uvarint(uint64(len(config)))
	e.Raw(config)
	e.Text(s.Base)
	e.Varint(int64(s.CreatedAt))
	e.Raw(s.CreateKey[:])
	e.Uvarint(s.Generation)
	e.Text(s.WakeID)
	e.Text(string(s.Trigger))
	e.Text(s.Holder)
	e.Varint(s.Deadline)
	e.Flag(s.Failing)
	return e.B
}

func decodeSubscription(id command.SubscriptionID, b []byte) (*Subscription, error) {
	d := Decoder{encoding.Read(b)}
	s := &Subscription{ID: id, Links: make(map[event.StreamName]*Link)}
	switch v := d.Byte(); v {
	case subscriptionVersion:
	case subscriptionVersionOwned:
		s.Owner = event.KeyID(d.Text())
	default:
		return nil, unknownVersion("a subscription", v, subscriptionVersionOwned)
	}
	copy(s.SID[:], d.Take(16))
	config, err := command.DecodeSubscriptionConfig(d.Bytes())
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	s.SetConfig(config)
	s.Base = d.Text()
	s.CreatedAt = event.Time(d.Varint())
	copy(s.CreateKey[:], d.Take(16))
	s.Generation = d.Uvarint()
	s.WakeID = d.Text()
	s.Trigger = event.StreamName(d.Text())
	s.Holder = d.Text()
	s.Deadline = d.Varint()
	s.Failing = d.Flag()
	return s, d.done("subscription")
}

// Encode returns the stored form of a link.
//
// Layout: version u8, 1; Explicit flag; Acked uvarint.
//
// There is one special case: a subscription names a stream whose time to live is already over. Then the same value is also stored
// under a second key, which has the sids of the stream and of the subscription. After a restart, the node learns from this key
// that nothing of the stream is pending. Versions below level 12 skip it.
func (l *Link) Encode() []byte {
	var e Encoder
	e.Byte(subscriptionVersion)
	e.Flag(l.Explicit)
	e.Uvarint(uint64(l.Acked))
	return e.B
}

func decodeLink(b []byte) (*Link, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != subscriptionVersion {
		return nil, unknownVersion("a subscribed stream", v, subscriptionVersion)
	}
	l := &Link{Explicit: d.Flag(), Acked: event.Offset(d.Uvarint())}
	return l, d.done("link")
}

// SetConfig replaces the configuration.
func (s *Subscription) SetConfig(c command.SubscriptionConfig) {
	s.Config = c
	s.pattern = Segments(c.Pattern)
}

// Segments splits a path or a pattern.
func Segments(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

// Watches reports whether the pattern selects a stream. A subscription never watches the stream
// that its own wakes are written to.
func (s *Subscription) Watches(name event.StreamName) bool {
	if len(s.pattern) == 0 || name == s.Config.WakeStream {
		return false
	}
	// Most subscriptions belong to other tenants. A check of the first segment rejects them without splitting the name.
	if first := s.pattern[0]; first != "*" && first != "**" && !strings.HasPrefix(strings.TrimLeft(string(name), "/"), first) {
		return false
	}
	return MatchSegments(s.pattern, Segments(string(name)))
}

// MatchSegments matches "*" with one segment and "**" with any number of them. After a mismatch, it backtracks only to the
// last "**", which then takes one more segment. Backtracking to an earlier one could find no other match. So the time is
// bounded by the product of both lengths, whatever pattern a client sends.
func MatchSegments(pattern, path []string) bool {
	at, n := 0, 0         // the positions in pattern and in path
	after, taken := -1, 0 // where to continue after a mismatch: behind the last "**", and behind what it has taken
	for n < len(path) {
		switch {
		case at < len(pattern) && pattern[at] == "**":
			at++
			after, taken = at, n
		case at < len(pattern) && (pattern[at] == "*" || pattern[at] == path[n]):
			at, n = at+1, n+1
		// A mismatch after a "**": let it take one more segment, and try again.
		case after >= 0:
			taken++
			at, n = after, taken
		default:
			return false
		}
	}
	// The path is used up. The rest of the pattern can only match if each of its segments is "**".
	for at < len(pattern) && pattern[at] == "**" {
		at++
	}
	return at == len(pattern)
}

// Pending returns the first stream, by name, that holds something not acknowledged.
func (s *Subscription) Pending() (first event.StreamName, ok bool) {
	for name, l := range s.Links { // the smallest of a set: the order does not matter
		if l.Tail > l.Acked && (!ok || name < first) {
			first, ok = name, true
		}
	}
	return first, ok
}

// View returns the subscription as readers see it.
func (s *Subscription) View() *command.Subscription {
	v := &command.Subscription{
		ID: s.ID, Config: s.Config, CreatedAt: s.CreatedAt, Base: s.Base, Generation: s.Generation, WakeID: s.WakeID,
		Trigger: s.Trigger, Holder: s.Holder, Failing: s.Failing, Owner: s.Owner,
	}
	for _, name := range slices.Sorted(maps.Keys(s.Links)) {
		l := s.Links[name]
		v.Streams = append(v.Streams, command.SubscribedStream{Name: name, Explicit: l.Explicit, Acked: l.Acked, Tail: l.Tail})
	}
	return v
}

// Subscriptions has all subscriptions, in order of id. Keys has the secrets that sign webhooks and authenticate tokens. It is nil
// until the first subscription is created.
type Subscriptions struct {
	List []*Subscription
	Keys *command.SigningKeys
}

// Find returns the subscription of that id, or nil.
func (s *Subscriptions) Find(id command.SubscriptionID) *Subscription {
	if i, ok := s.index(id); ok {
		return s.List[i]
	}
	return nil
}

func (s *Subscriptions) index(id command.SubscriptionID) (int, bool) {
	return slices.BinarySearchFunc(s.List, id, func(a *Subscription, id command.SubscriptionID) int { return strings.Compare(string(a.ID), string(id)) })
}

// Insert adds a new subscription.
func (s *Subscriptions) Insert(sub *Subscription) {
	i, _ := s.index(sub.ID)
	s.List = slices.Insert(s.List, i, sub)
}

// Remove takes a subscription out.
func (s *Subscriptions) Remove(id command.SubscriptionID) {
	if i, ok := s.index(id); ok {
		s.List = slices.Delete(s.List, i, i+1)
	}
}

// BadAck says what is wrong with an acknowledgement; empty: nothing.
func (s *Subscription) BadAck(ack command.Ack) string {
	l := s.Links[ack.Stream]
	switch {
	case l == nil:
		return "the stream is not subscribed to"
	case ack.Offset < l.Acked:
		return fmt.Sprintf("offset %d goes back from %d", ack.Offset, l.Acked)
	case ack.Offset > l.Tail:
		return fmt.Sprintf("offset %d is beyond the tail, %d", ack.Offset, l.Tail)
	}
	return ""
}

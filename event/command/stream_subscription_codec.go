package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in stream_subscription_change.go, and of a subscription's configuration.
// A subscription watches streams. When they have new messages, it starts a "wake", which tells a worker to process them.

// encode writes one of these kinds:
//
//   - Subscribe: id; configuration; base URL; signing keys, 64 bytes; idempotency key
//   - SubscribeReady: as Subscribe. The configuration begins with "ready"; agent; prefix
func (c *Subscribe) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = AppendSubscriptionConfig(dst, &c.Config)
	dst = encoding.AppendBytes(dst, c.Base)
	dst = append(dst, c.Keys.Seed[:]...)
	dst = append(dst, c.Keys.Token[:]...)
	dst = append(dst, c.Key[:]...)
	return dst
}

func decodeSubscribe(w *wireDecoder) Command {
	c := &Subscribe{ID: SubscriptionID(w.Text()), Config: w.subscriptionConfig(), Base: w.Text()}
	copy(c.Keys.Seed[:], w.Take(32))
	copy(c.Keys.Token[:], w.Take(32))
	copy(c.Key[:], w.Take(16))
	return c
}

func (c Unsubscribe) encode(dst []byte) []byte {
	return encoding.AppendBytes(dst, c.ID)
}

func decodeUnsubscribe(w *wireDecoder) Command {
	return Unsubscribe{ID: SubscriptionID(w.Text())}
}

// encode writes: id; the names to add; the names to remove. Each list begins with its count as a uvarint.
func (c *LinkStreams) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = appendNames(dst, c.Add)
	dst = appendNames(dst, c.Remove)
	return dst
}

func decodeLinkStreams(w *wireDecoder) Command {
	return &LinkStreams{ID: SubscriptionID(w.Text()), Add: w.names(), Remove: w.names()}
}

// encode writes: id; worker.
func (c ClaimWake) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = encoding.AppendBytes(dst, c.Worker)
	return dst
}

func decodeClaimWake(w *wireDecoder) Command {
	return ClaimWake{ID: SubscriptionID(w.Text()), Worker: w.Text()}
}

// encode writes: id; generation uvarint; wake; acknowledgements: count uvarint, stream and offset uvarint each; done flag.
func (c *AckWake) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = binary.AppendUvarint(dst, c.Generation)
	dst = encoding.AppendBytes(dst, c.WakeID)
	dst = binary.AppendUvarint(dst, uint64(len(c.Acks)))
	for _, a := range c.Acks {
		dst = encoding.AppendBytes(dst, a.Stream)
		dst = binary.AppendUvarint(dst, uint64(a.Offset))
	}
	dst = encoding.AppendFlag(dst, c.Done)
	return dst
}

func decodeAckWake(w *wireDecoder) Command {
	c := &AckWake{ID: SubscriptionID(w.Text()), Generation: w.Uvarint(), WakeID: w.Text()}
	for range w.Count(2) { // an acknowledgement has at least 2 bytes, which limits a damaged count
		c.Acks = append(c.Acks, Ack{Stream: event.StreamName(w.Text()), Offset: event.Offset(w.Uvarint())})
	}
	c.Done = w.Byte() != 0
	return c
}

// encode writes: id; generation uvarint.
func (c ExpireWake) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = binary.AppendUvarint(dst, c.Generation)
	return dst
}

func decodeExpireWake(w *wireDecoder) Command {
	return ExpireWake{ID: SubscriptionID(w.Text()), Generation: w.Uvarint()}
}

// encode writes: id; failing flag.
func (c NoteWebhook) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = encoding.AppendFlag(dst, c.Failing)
	return dst
}

func decodeNoteWebhook(w *wireDecoder) Command {
	return NoteWebhook{ID: SubscriptionID(w.Text()), Failing: w.Byte() != 0}
}

// readyMark stands before the type of a subscription to ready runs. The fields of [ReadyRuns] are between them.
const readyMark = "ready"

// AppendSubscriptionConfig appends the encoding of c. This encoding is also stored, so it must stay stable.
func AppendSubscriptionConfig(dst []byte, c *SubscriptionConfig) []byte {
	if c.Ready != nil {
		dst = encoding.AppendBytes(encoding.AppendBytes(encoding.AppendBytes(dst, readyMark), c.Ready.Agent), c.Ready.Prefix)
	}
	dst = encoding.AppendBytes(dst, c.Type)
	dst = encoding.AppendBytes(dst, c.Pattern)
	dst = appendNames(dst, c.Streams)
	dst = encoding.AppendBytes(dst, c.URL)
	dst = encoding.AppendBytes(dst, c.WakeStream)
	dst = binary.AppendVarint(dst, c.LeaseMs)
	return encoding.AppendBytes(dst, c.Description)
}

// DecodeSubscriptionConfig decodes what [AppendSubscriptionConfig] wrote.
func DecodeSubscriptionConfig(b []byte) (SubscriptionConfig, error) {
	w := wireDecoder{encoding.Read(b)}
	c := w.subscriptionConfig()
	return c, w.done("subscription")
}

func (w *wireDecoder) subscriptionConfig() SubscriptionConfig {
	var ready *ReadyRuns
	typ := w.Text()
	if typ == readyMark {
		ready = &ReadyRuns{Agent: event.AgentName(w.Text()), Prefix: w.Text()}
		typ = w.Text()
	}
	return SubscriptionConfig{
		Ready: ready, Type: SubscriptionType(typ), Pattern: w.Text(), Streams: w.names(), URL: w.Text(),
		WakeStream: event.StreamName(w.Text()), LeaseMs: w.Varint(), Description: w.Text(),
	}
}

func appendNames(dst []byte, names []event.StreamName) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(names)))
	for _, n := range names {
		dst = encoding.AppendBytes(dst, n)
	}
	return dst
}

func (w *wireDecoder) names() []event.StreamName {
	n := w.Count(1) // a name has at least 1 byte
	if n == 0 {
		return nil
	}
	names := make([]event.StreamName, n)
	for i := range names {
		names[i] = event.StreamName(w.Text())
	}
	return names
}

package command

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
)

// HashBody returns a hash of the events of one append. It shows whether a request with a known sequence number is a
// retry or has another body. The result is persisted, so it must stay stable.
func HashBody(events []event.Event) uint64 {
	d := xxhash.New()
	for _, e := range events {
		hashMessage(d, e.Raw)
	}
	return d.Sum64()
}

// HashMessages is [HashBody] for the messages of a plain stream.
func HashMessages(messages [][]byte) uint64 {
	d := xxhash.New()
	for _, m := range messages {
		hashMessage(d, m)
	}
	return d.Sum64()
}

func hashMessage(d *xxhash.Digest, message []byte) {
	var n [8]byte
	binary.BigEndian.PutUint64(n[:], uint64(len(message)))
	d.Write(n[:])
	d.Write(message)
}

// HashKey returns a hash of an Idempotency-Key for one operation ("create", …).
func HashKey(scope, key string) event.IdempotencyKey {
	h := sha256.Sum256([]byte(scope + "\x00" + key))
	return event.IdempotencyKey(h[:16])
}

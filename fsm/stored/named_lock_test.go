package stored

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func TestLockRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Lock {
		return &Lock{
			Epoch: draw[event.Epoch](t, "epoch"), Holder: draw[event.HolderID](t, "holder"), LeaseMs: draw[int64](t, "lease"),
			Key: draw[event.IdempotencyKey](t, "key"),
		}
	}, (*Lock).Encode, decodeLock)
}

package stored

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func TestProducerRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Producer {
		var p *Producer
		ref := event.Producer{ID: draw[event.ProducerID](t, "id"), Epoch: draw[uint64](t, "epoch")}
		for ref.Seq = range rapid.Uint64Range(1, 2*maxRemembered).Draw(t, "appends") {
			ref.Key = draw[event.IdempotencyKey](t, "key")
			p = p.Next(&ref, draw[event.Time](t, "time"), draw[Remembered](t, "append"))
		}
		return p
	}, (*Producer).encode, decodeProducer)
}

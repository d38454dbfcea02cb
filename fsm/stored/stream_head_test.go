package stored

import (
	"testing"

	"pgregory.net/rapid"
)

func TestStreamRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Stream {
		s := draw[Stream](t, "stream")
		if s.Fork != nil && s.Fork.Requested != nil {
			*s.Fork.Requested %= 1 << 53 // offsets stay below
		}
		return &s
	}, (*Stream).Encode, DecodeStream)
}

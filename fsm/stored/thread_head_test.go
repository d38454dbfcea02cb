package stored

import (
	"testing"

	"pgregory.net/rapid"
)

func TestThreadRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *ThreadHead {
		h := draw[ThreadHead](t, "thread")
		return &h
	}, (*ThreadHead).encode, pointed(decodeThread))
}

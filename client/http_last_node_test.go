package client_test

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
)

// withOneNodeLeft returns a client of five nodes. One sends its first reader away, and the others are silent.
func (b *bubble) withOneNodeLeft(dismiss, later http.HandlerFunc) *client.Client {
	var dismissed atomic.Bool
	left := b.serve(func(w http.ResponseWriter, r *http.Request) {
		if dismissed.Swap(true) {
			later(w, r)
		} else {
			dismiss(w, r)
		}
	})
	return b.client(left, b.serve(saysNothing), b.serve(saysNothing), b.serve(saysNothing), b.serve(saysNothing))
}

func saysNothing(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestARejectedTailReturnsToTheLastNode(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		dismiss := func(http.ResponseWriter, *http.Request) {}
		got, err := offsets(t, b.withOneNodeLeft(dismiss, (&stream{n: 3, cut: 100}).ServeHTTP), 0)
		if err != nil {
			t.Fatal(err)
		}
		wantDense(t, got, 0, 3)
		if _, err := offsets(t, b.withOneNodeLeft(dismiss, saysNothing), 0); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("without any node: %v", err)
		}
	})
}

func TestARejectedPollReturnsToTheLastNode(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		dismiss := refuse(http.StatusServiceUnavailable, "unavailable", nil)
		completed := reply(http.StatusOK, map[string]any{"runId": "r", "status": "completed", "ended": true, "result": 7})
		if got, err := b.withOneNodeLeft(dismiss, completed).Result(t.Context(), "r"); string(got) != "7" {
			t.Errorf("%s, %v", got, err)
		}
		if _, err := b.withOneNodeLeft(dismiss, saysNothing).Result(t.Context(), "r"); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("without any node: %v", err)
		}
	})
}

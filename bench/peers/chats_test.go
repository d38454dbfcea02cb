package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowService delivers each append after a fixed time, and acknowledges it then.
type slowService struct {
	takes time.Duration
	loses bool // the first append of each chat
}

func (s slowService) open(_ context.Context, _ int, read func([]byte)) (func([]byte) error, error) {
	lose := s.loses
	return func(events []byte) error {
		time.Sleep(s.takes)
		if !lose {
			read(events)
		}
		lose = false
		return json.Unmarshal(events, new([]map[string]any))
	}, nil
}

func (slowService) close() {}

func noCPU() time.Duration { return 0 }

// The delay of a token includes its wait for the append before it.
func TestDelayCountsFromTheDueTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ takes, least, most time.Duration }{
		{5 * time.Millisecond, 5 * time.Millisecond, 5*time.Millisecond + time.Microsecond},
		{200 * time.Millisecond, 250 * time.Millisecond, 350 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, err := runChats(t.Context(), slowService{takes: c.takes}, 4, 3*time.Second, noCPU)
			if err != nil || p.P50 < c.least || p.P50 > c.most {
				t.Errorf("appends take %s: p50 %s, %v", c.takes, p.P50, err)
			}
		})
	}
}

func TestLostTokenFailsTheMeasurement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, err := runChats(t.Context(), slowService{loses: true}, 2, time.Second, noCPU)
		if err == nil || !strings.Contains(err.Error(), "got 29 of 30 tokens") {
			t.Error(err)
		}
	})
}

func TestMostChats(t *testing.T) {
	t.Parallel()
	for limit := 0; limit < 2000; limit += 25 {
		got, err := mostChats(func(chats int) (bool, error) { return chats <= limit, nil })
		if want := limit / chatsStep * chatsStep; got != want || err != nil {
			t.Errorf("a system that carries %d chats: got %d, %v", limit, got, err)
		}
	}
}

func TestParseStat(t *testing.T) {
	t.Parallel()
	parent, used := parseStat([]byte("12 (a) b) S 7 12 12 0 -1 4194304 100 0 0 0 150 50 3 4 20 0 1 0\n"))
	if parent != "7" || used != 2*time.Second {
		t.Error(parent, used)
	}
}

package project

import (
	"testing"
	"testing/synctest"
)

func TestStalledTurnSendsItsQueueAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var turn cacheLock
		got := make(chan bool, 4)
		for range cap(got) {
			go func() { got <- turn.acquire() }()
		}
		for _, next := range []func(){turn.release, turn.stall} {
			if synctest.Wait(); len(got) != 1 || !<-got {
				t.Fatal("exactly one reader must have the turn")
			}
			next()
		}
		if second, third := <-got, <-got; second || third || turn.acquire() {
			t.Error("a reader has got a stalled turn")
		}
		if turn.release(); !turn.acquire() {
			t.Error("the turn is not free")
		}
	})
}

package project

import (
	"testing"
	"testing/synctest"
)

func TestStalledTurnSendsItsQueueAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var turn turn
		got := make(chan bool, 4)
		for range cap(got) {
			go func() { got <- turn.take() }()
		}
		for _, next := range []func(){turn.end, turn.stall} {
			if synctest.Wait(); len(got) != 1 || !<-got {
				t.Fatal("exactly one reader must have the turn")
			}
			next()
		}
		if second, third := <-got, <-got; second || third || turn.take() {
			t.Error("a reader has got a stalled turn")
		}
		if turn.end(); !turn.take() {
			t.Error("the turn is not free")
		}
	})
}

package raftlog

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func TestChangesKeepTheLastViewAndTheRenewal(t *testing.T) {
	t.Parallel()
	var c leaseChanges
	v := command.LeaseView{Run: "r", Epoch: 1, Tail: 1, Renewed: true}
	if c.add([]command.LeaseView{v}) || c.drain() != nil {
		t.Error("gathered while nobody leads")
	}
	c.start()
	asked, next := v, v
	asked.Renewed, asked.CancelRequested = false, true
	next.Epoch, next.Renewed = 2, false
	lock := command.LeaseView{Run: "r", Lock: true, Epoch: 9}
	c.add([]command.LeaseView{v, lock})
	c.add([]command.LeaseView{asked})
	want := asked
	want.Renewed = true
	if got := c.drain(); !reflect.DeepEqual(got, []command.LeaseView{want, lock}) {
		t.Errorf("%+v", got)
	}
	c.add([]command.LeaseView{v})
	c.add([]command.LeaseView{next})
	if got := c.drain(); !reflect.DeepEqual(got, []command.LeaseView{next}) || c.drain() != nil {
		t.Errorf("another epoch: %+v", got)
	}
	c.add([]command.LeaseView{v})
	c.stop()
	if c.drain() != nil {
		t.Error("kept after the tenure")
	}
}

// BenchmarkChanges measures the additional cost of an append to a leased run for the state machine's goroutine.
func BenchmarkChanges(b *testing.B) {
	var c leaseChanges
	c.start()
	views := make([]command.LeaseView, 1000)
	for i := range views {
		views[i] = command.LeaseView{Run: event.RunID(fmt.Sprintf("run-%d", i)), Epoch: 1, Renewed: true}
	}
	i := 0
	b.ReportAllocs()
	for b.Loop() {
		c.add(views[i%1000 : i%1000+1])
		if i++; i%500 == 0 {
			c.drain()
		}
	}
}

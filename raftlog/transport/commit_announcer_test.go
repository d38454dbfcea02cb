package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnnounce(t *testing.T) {
	lead(t, func(l *leading) {
		l.early.Announce(10, 3)
		l.expect(nil) // a later leader's entry 10 may be another one
		l.early.Announce(10, 2)
		l.expect([]uint64{10}, "0 after 10 of term 2, commit 10")
		l.early.Announce(12, 2)
		l.expect(nil) // the follower has not got these entries
		_ = l.replicate(10, 11)
		l.expect([]uint64{11}, "1 after 10 of term 2, commit 11")
	})
}

func TestLoadCausesNoAnnouncements(t *testing.T) {
	const took = time.Millisecond
	for name, c := range map[string]struct {
		gap     time.Duration // between a commit and the next entry
		waiting bool
		want    []uint64
	}{
		"single writes":    {2 * took, false, []uint64{1, 2, 3, 4, 5, 6, 7, 8}},
		"one busy writer":  {took / 2, false, []uint64{1, 2, 3, 4, 8}},
		"a queue of waits": {0, true, []uint64{8}},
	} {
		synctest.Test(t, func(t *testing.T) {
			announced := make(chan uint64, 8)
			a := Announcer{Announce: func(index uint64) { announced <- index }}
			for index := uint64(1); index <= 8; index++ {
				a.Coming()
				time.Sleep(took)
				a.Committed(index, took, c.waiting && index < 8)
				time.Sleep(c.gap)
			}
			time.Sleep(announceWithin)
			synctest.Wait()
			var got []uint64
			for len(announced) > 0 {
				got = append(got, <-announced)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: announced %v, want %v", name, got, c.want)
			}
		})
	}
}

package await

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// recorder keeps the failure of a wait.
type recorder struct{ failure string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestAFailureSaysWhatItSaw(t *testing.T) {
	for want, wait := range map[string]func(T){
		"3m0s until it rains":                     func(t T) { Until(t, "it rains", func() bool { return false }) },
		"2s until it rains":                       func(t T) { Within(t, 2*time.Second, "it rains", func() bool { return false }) },
		"3m0s until the tail is 3; last seen: 2":  func(t T) { Equal(t, "the tail", 3, func() int { return 2 }) },
		"3m0s until it opens; last seen: no disk": func(t T) { NoError(t, "it opens", func() error { return errors.New("no disk") }) },
		"3m0s until it ends":                      func(t T) { Receive(t, "it ends", make(chan int)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var r recorder
			if wait(&r); r.failure != "still waiting after "+want {
				t.Errorf("the failure is %q, want %q", r.failure, want)
			}
		})
	}
}

func TestWithinEndsAtItsLimit(t *testing.T) {
	for after, fails := range map[time.Duration]bool{time.Second: false, time.Second + time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			var r recorder
			due := time.Now().Add(after)
			waited := Within(&r, time.Second, "it is due", func() bool { return !time.Now().Before(due) })
			if (r.failure != "") != fails || waited.Round(time.Millisecond) != time.Second {
				t.Errorf("due after %s: waited %s, failure %q", after, waited, r.failure)
			}
		})
	}
}

func TestWorkThatIsDueComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan int, 1)
		go func() { done <- 7 }()
		Until(t, "nothing is missing", func() bool { return true })
		if len(done) == 0 || Receive(t, "the work is done", done) != 7 {
			t.Error("the wait has ended before the work")
		}
	})
}

// Package await is the one way in which tests wait for something that happens in the background.
//
// It works in real time and in a testing/synctest bubble. A condition must stay true once it is true, because a short
// change can be missed. The argument what names the awaited state, for example "the run has ended".
package await

import (
	"fmt"
	"testing/synctest"
	"time"
)

// Limit is how long a test waits before it fails. It is so long that a busy machine does not reach it. Also use it for
// the deadlines of contexts and connections.
const Limit = 3 * time.Minute

// T is the part of [testing.TB] that reports a failure.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until waits until holds returns true.
func Until(t T, what string, holds func() bool) {
	t.Helper()
	Within(t, Limit, what, holds)
}

// Within is like [Until] with another limit, and returns how long it has waited. Use it only in a bubble: there, a limit
// checks the timers of the product. In real time, it checks the speed of the machine.
func Within(t T, limit time.Duration, what string, holds func() bool) time.Duration {
	t.Helper()
	waited, ok := poll(limit, holds)
	if !ok {
		t.Fatalf("%s", late(limit, what))
	}
	return waited
}

// Value calls read until holds accepts the result, and returns that result. A failure shows the last result.
func Value[V any](t T, what string, read func() V, holds func(V) bool) V {
	t.Helper()
	var last V
	if _, ok := poll(Limit, func() bool { last = read(); return holds(last) }); !ok {
		t.Fatalf("%s; last seen: %+v", late(Limit, what), last)
	}
	return last
}

// Equal calls read until it returns want. A failure shows the last result.
func Equal[V comparable](t T, what string, want V, read func() V) {
	t.Helper()
	Value(t, fmt.Sprintf("%s is %+v", what, want), read, func(got V) bool { return got == want })
}

// NoError calls try until it returns nil. A failure shows the last error.
func NoError(t T, what string, try func() error) {
	t.Helper()
	Value(t, what, try, func(err error) bool { return err == nil })
}

// Receive returns the next value of a channel, or the zero value if the channel is closed.
func Receive[V any](t T, what string, c <-chan V) (v V) {
	t.Helper()
	limit := time.NewTimer(Limit)
	defer limit.Stop()
	select {
	case v = <-c:
	case <-limit.C:
		t.Fatalf("%s", late(Limit, what))
	}
	return v
}

func late(limit time.Duration, what string) string {
	return fmt.Sprintf("still waiting after %s until %s", limit, what)
}

// poll calls holds until it returns true or the limit has passed. The pauses grow with the time that has passed. So a short
// wait ends soon after the change, and a long wait needs few calls.
func poll(limit time.Duration, holds func() bool) (waited time.Duration, ok bool) {
	began := time.Now()
	for {
		// The time of a bubble passes only when all its goroutines wait. So this lets them finish what is due now, and the
		// caller's next step does not race with them. Unlike synctest.Wait, it also works in real time and in many goroutines.
		time.Sleep(time.Nanosecond)
		waited = time.Since(began)
		if ok = holds(); ok || waited >= limit {
			return waited, ok
		}
		time.Sleep(min(max(waited/10, time.Millisecond), 250*time.Millisecond, limit-waited))
	}
}

// Pass lets the time of a bubble pass, and then lets its goroutines finish what is due. Their timers often end at the same
// moment as that of the test, and the test's next step would race with their work.
func Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

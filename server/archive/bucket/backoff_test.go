package bucket

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{First: time.Second, Most: 5 * time.Minute}
		for _, c := range []struct {
			err   error
			lasts time.Duration
			want  int // attempts
		}{{io.EOF, time.Minute, 10}, {ErrNoDirectory, time.Minute, 10}, {ErrDenied, time.Minute, 6}, {ErrLocked, time.Hour, 20}, {io.EOF, time.Hour, 45}} {
			attempts := 0
			for began := time.Now(); time.Since(began) < c.lasts; attempts++ {
				time.Sleep(time.Until(b.After(c.err)))
			}
			if attempts != c.want || !b.After(nil).IsZero() || b.Failing() {
				t.Errorf("%v: %d attempts in %s, want %d", c.err, attempts, c.lasts, c.want)
			}
		}
	})
}

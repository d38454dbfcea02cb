package logqueue

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// gate is an output that blocks until it is opened.
type gate struct {
	open chan struct{}
	got  strings.Builder
}

func (g *gate) Write(p []byte) (int, error) {
	<-g.open
	return g.got.Write(p)
}

func TestBlockedOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, dropped = 1 << 10, 100
		const lines = 1 + dropped + maxBytes/size // the output has taken the first
		output := &gate{open: make(chan struct{})}
		q := New(output, func(to io.Writer, lines uint64) { fmt.Fprintln(to, "missing", lines) })
		var want strings.Builder
		began := time.Now()
		for i := range lines {
			line := fmt.Sprintf("%*d\n", size-1, i)
			fmt.Fprint(q, line)
			if i == 0 {
				want.WriteString(line + "missing 100\n")
			} else if i > dropped {
				want.WriteString(line)
			}
		}
		q.Flush()
		if waited := time.Since(began); waited != writeWait+flushWait || q.Dropped() != dropped {
			t.Errorf("waited for %v, and dropped %d lines", waited, q.Dropped())
		}

		time.AfterFunc(time.Second, func() { close(output.open) })
		q.Flush()
		fmt.Fprint(q, "last words") // a working output gets them at once
		if got := output.got.String(); got != want.String()+"last words" {
			t.Errorf("the output has %v", strings.Fields(got))
		}
	})
}

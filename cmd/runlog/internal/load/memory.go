package load

import (
	"context"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// AnonymousBytes returns the anonymous memory of a process (proc(5), RssAnon), or 0 if there is no /proc. It
// does not include mapped files, because the kernel can take their pages back at any time.
func AnonymousBytes(pid int) int64 {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if value, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			kib, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(value), "kB")), 10, 64)
			if err == nil {
				return kib << 10
			}
		}
	}
	return 0
}

// Peak is the highest memory use of a process so far.
type Peak struct{ bytes atomic.Int64 }

// Bytes returns the peak so far.
func (p *Peak) Bytes() int64 { return p.bytes.Load() }

// Watch reads the memory use of a process ten times per second until ctx is done.
func (p *Peak) Watch(ctx context.Context, pid int) {
	for ctx.Err() == nil {
		p.bytes.Store(max(p.bytes.Load(), AnonymousBytes(pid)))
		sleep.For(ctx, 100*time.Millisecond)
	}
}

package fsm

import (
	"context"

	"golang.org/x/time/rate"

	"github.com/runlog/runlog/fsm/stored"
)

// ScrubBytesPerSecond limits how fast a scrub reads, so that it does not slow down the node.
const ScrubBytesPerSecond = 16 << 20

// Scrub reads the whole stored state slowly, while the node works, and checks it. So damage in data that is rarely read
// is found while the other nodes still have this data (ZFS does the same). Damage stops the machine; see
// [Config.Fatal]. The files are read through the page cache, so data that the kernel has in memory is not read from the
// disk again.
func (m *Machine) Scrub(ctx context.Context) error {
	const burst = 1 << 20
	pace := rate.NewLimiter(ScrubBytesPerSecond, burst)
	return readLong(ctx, m.state, func(ctx context.Context, st *stored.Store) error {
		// Prove checks the whole state. It calls the function with the sizes of what it reads, so waiting there sets its speed.
		_, err := st.Prove(func(bytes int) error {
			m.metrics.scrubbed.Add(float64(bytes))
			for ; bytes > 0; bytes -= burst {
				if err := pace.WaitN(ctx, min(bytes, burst)); err != nil {
					return err
				}
			}
			return nil
		})
		return err
	})
}

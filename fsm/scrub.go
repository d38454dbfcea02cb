package fsm

import (
	"context"
	"errors"

	"golang.org/x/time/rate"
)

// ScrubBytesPerSecond limits how fast a scrub reads, so that it does not slow down the node.
const ScrubBytesPerSecond = 16 << 20

// errReplaced ends a scrub because its state was closed by a restore or with the machine.
var errReplaced = errors.New("the state was closed during the scrub")

// Scrub reads the whole stored state slowly, while the node works, and checks it. So damage in data that is rarely read
// is found while the other nodes still have this data (ZFS does the same). Damage stops the machine; see
// [Config.Fatal]. The files are read through the page cache, so data that the kernel has in memory is not read from the
// disk again.
func (m *Machine) Scrub(ctx context.Context) error {
	st, err := m.state.HoldStore()
	if err != nil {
		return err
	}
	defer st.ReleaseLong()
	const burst = 1 << 20 // short enough that closing the state does not wait long
	pace := rate.NewLimiter(ScrubBytesPerSecond, burst)
	// Prove checks the whole state. It calls the function with the sizes of what it reads, so waiting there sets its speed.
	_, err = st.Prove(func(bytes int) error {
		m.metrics.scrubbed.Add(float64(bytes))
		for ; bytes > 0; bytes -= burst {
			select {
			case <-st.Closing():
				return errReplaced
			default:
			}
			if err := pace.WaitN(ctx, min(bytes, burst)); err != nil {
				return err
			}
		}
		return nil
	})
	return m.state.StopIfDamaged(err)
}

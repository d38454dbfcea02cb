package memory

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// containerShare is the part of the container's limit that the Go runtime can use. The rest is for stacks of system threads
// and for the kernel.
const containerShare = 0.9

// StayInContainer makes the container's limit the runtime's soft limit. The kernel kills a process that exceeds it.
func StayInContainer() {
	limit, err := memlimit.FromCgroup()
	if err != nil || limit > math.MaxInt64/2 { // there is none
		return
	}
	debug.SetMemoryLimit(int64(containerShare * float64(limit)))
}

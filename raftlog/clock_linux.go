package raftlog

import "golang.org/x/sys/unix"

// The first clock continues while the machine is suspended, and the second one stops.
const (
	clockAlways = unix.CLOCK_BOOTTIME
	clockAwake  = unix.CLOCK_MONOTONIC
)

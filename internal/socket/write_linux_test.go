package socket

import (
	"testing"

	"golang.org/x/sys/unix"
)

// This test does not run in parallel, because it sets the count of the whole process.
func TestBuffersStopGrowingWhileManyWritesWait(t *testing.T) {
	defer bulkWrites.Store(0)
	for _, c := range []struct {
		waiting int32
		bytes   int
		fixed   bool
	}{
		{maxGrowingBuffers - 1, bulkBytes, false},
		{maxGrowingBuffers, bulkBytes - 1, false},
		{maxGrowingBuffers, bulkBytes, true},
	} {
		conn, _ := connected(t)
		bulkWrites.Store(c.waiting)
		if _, err := Write(conn, make([]byte, c.bytes)); err != nil || bulkWrites.Load() != c.waiting {
			t.Errorf("%+v: %d writes wait afterwards: %v", c, bulkWrites.Load(), err)
		}
		// Linux doubles the size that a program sets.
		if buffer := option(t, conn, unix.SOL_SOCKET, unix.SO_SNDBUF); (buffer == 2*kernelBytes) != c.fixed {
			t.Errorf("%+v: the buffer has %d bytes", c, buffer)
		}
	}
}

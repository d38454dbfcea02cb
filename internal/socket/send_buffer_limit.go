package socket

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
)

// kernelBytes limits what the kernel keeps for one reader and has not sent yet. By default this grows to megabytes, and
// hundreds of readers that do not read would fill them.
const kernelBytes = 128 << 10

const (
	// bulkBytes is the size from which a write is a part of a large response. The buffer of net/http has this size.
	bulkBytes = 4 << 10
	// maxGrowingBuffers is how many bulk writes can be in progress before further connections get a fixed send buffer. By default,
	// the kernel lets the buffer of each connection grow.
	maxGrowingBuffers = 256
)

// bulkWrites counts the writes of the whole process, because they share the memory of one kernel.
var bulkWrites atomic.Int32

// Write writes to the connection of a client that reads a response, and bounds what the kernel keeps if such readers vanish.
// [LimitUnsent] alone cannot do that: it does not count the bytes that are sent and not acknowledged, which can be megabytes.
//
// If a large write exceeds its deadline, closing the connection resets it. Otherwise the kernel would try for minutes to deliver
// a response that is incomplete anyway.
func Write(c *net.TCPConn, b []byte) (int, error) {
	if len(b) < bulkBytes {
		return c.Write(b)
	}
	defer bulkWrites.Add(-1)
	if bulkWrites.Add(1) > maxGrowingBuffers {
		// This makes a distant reader slower, and cannot be undone.
		_ = c.SetWriteBuffer(kernelBytes) // the write reports a closed connection
	}
	n, err := c.Write(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.SetLinger(0) // this fails if the connection is closed, which then needs no reset
	}
	return n, err
}

package pipes

import (
	"bytes"
	"io"
	"sync"
)

// Buffer is a pipe in one direction whose writer never waits. So the writer can hold a mutex: a goroutine that waits for a
// mutex would stop the time of a bubble.
type Buffer struct {
	mu      sync.Mutex
	changed sync.Cond
	unread  bytes.Buffer
	closed  bool
}

// NewBuffer returns an empty pipe.
func NewBuffer() *Buffer {
	b := &Buffer{}
	b.changed.L = &b.mu
	return b
}

// Read waits for bytes. After Close it returns the remaining bytes, and then [io.EOF].
func (b *Buffer) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.unread.Len() == 0 && !b.closed {
		b.changed.Wait()
	}
	return b.unread.Read(p)
}

// Write fails only after Close.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return 0, io.ErrClosedPipe
	}
	b.changed.Broadcast()
	return b.unread.Write(p)
}

// Close ends the pipe. The reader and the writer may both call it.
func (b *Buffer) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.changed.Broadcast()
	return nil
}

package steps

// fifoLock is a mutex for work that includes requests. Goroutines get it in the order of their calls.
type fifoLock chan struct{}

func newFIFOLock() fifoLock { return make(fifoLock, 1) }

// acquire waits for the lock. The caller must call the result to release it.
func (l fifoLock) acquire() (end func()) {
	l <- struct{}{}
	return func() { <-l }
}

package host

// requestLock is a mutex whose holder sends requests to the cluster. It is a channel, because a goroutine that waits for a
// [sync.Mutex] stops the virtual time of a test, and the request may need that time.
type requestLock chan struct{}

func newRequestLock() requestLock { return make(requestLock, 1) }

func (l requestLock) Lock()   { l <- struct{}{} }
func (l requestLock) Unlock() { <-l }

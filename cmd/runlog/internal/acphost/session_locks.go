package acphost

import "context"

// This file has the two kinds of locks of a session that cannot be a [sync.Mutex].

// channelMutex is a mutex whose holder sends requests to the cluster. It is a channel because of tests with testing/synctest.
// Their fake clock does not advance while a goroutine waits for a [sync.Mutex], and the holder's request may wait for a timer.
type channelMutex chan struct{}

func newChannelMutex() channelMutex { return make(channelMutex, 1) }

func (l channelMutex) Lock()   { l <- struct{}{} }
func (l channelMutex) Unlock() { <-l }

// turnLock is held while a turn of a session is running, and by requests that must not overlap with a turn. A caller can give
// up waiting for it.
type turnLock struct {
	free chan struct{} // has a token while nobody holds the lock; receiving the token takes the lock
}

func newTurnLock() turnLock {
	l := turnLock{free: make(chan struct{}, 1)}
	l.unlock()
	return l
}

// lock waits for the lock. It fails if ctx ends first.
func (l turnLock) lock(ctx context.Context) error {
	select {
	case <-l.free:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l turnLock) unlock()      { l.free <- struct{}{} }
func (l turnLock) isFree() bool { return len(l.free) > 0 }

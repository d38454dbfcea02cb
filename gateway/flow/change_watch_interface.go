package flow

// Watch is a subscription to changes of a run, stream, thread or lock.
type Watch interface {
	// C returns a channel. The channel receives a value or is closed when something has changed after the call
	// of C. It carries no data. Callers first call C, then read, then wait for the channel.
	C() <-chan struct{}
	// Version returns a number that grows with each change. It grows after readers can see the change, and
	// before the channel receives its value. Watches of the same thing have the same version.
	Version() uint64
	Close()
}

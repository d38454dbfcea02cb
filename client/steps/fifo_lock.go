package steps

// turn is a mutex for work that includes requests. Goroutines get it in the order of their calls.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// take waits for the turn. The caller must call the result.
func (t turn) take() (end func()) {
	t <- struct{}{}
	return func() { <-t }
}

package upkeep

// IndexThreads continues to build the index of thread ids, if it is not complete.
func (c *Chores) IndexThreads() (bool, error) {
	if c.Flushed() == 0 {
		return false, nil
	}
	return c.Store.IndexThreads(headsPerIndexStep)
}

// indexRootThreads continues to build the index of root threads, if it is not complete. A root thread is one whose newest run
// is not the child of another run.
func (c *Chores) indexRootThreads() (bool, error) {
	if c.Flushed() == 0 {
		return false, nil
	}
	return c.Store.IndexRootThreads(headsPerIndexStep)
}

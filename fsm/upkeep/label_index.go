package upkeep

import "github.com/runlog/runlog/event/command"

// IndexLabels does one step of building the index of labels, by which lists filter on metadata and agents. It does nothing if
// the index is complete, if nothing was flushed yet, or if the cluster's level is below [command.LevelRetries].
func (c *Chores) IndexLabels() (did bool, err error) {
	if c.labelled || c.Flushed() == 0 || c.Level() < command.LevelRetries {
		return false, nil
	}
	c.labelled, err = c.Store.IndexLabels(headsPerIndexStep)
	return true, err
}

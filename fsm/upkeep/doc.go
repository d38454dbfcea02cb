// Package upkeep contains the maintenance of the stored state, which a node does between flushes. It removes the data
// of deleted logs, builds local indexes, merges the segments of ended runs, and frees disk space. Readers see no difference.
// Begin with [Chores.Work].
package upkeep

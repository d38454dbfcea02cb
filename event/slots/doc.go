// Package slots counts the concurrency slots that each agent uses, and decides whether one more run may get a host.
//
// A caller can keep its host while it waits for a child, and hosts do not say when it does. So the count follows from the
// calls: one descendant at a time can use the slot of a run of the same agent. The threads show who descends from whom. Unlike
// the id of the caller, they stay the same after a retry or an interrupt.
//
// The leader uses a [Gate] to choose runs, and the state machine to check that choice. No result depends on the order of
// changes, or on that of a map.
package slots

// Package steps lets another host continue the run of an agent whose host has died. Finished model calls and finished
// tool calls do not run again, and readers get one conversation.
//
// [Run] calls the agent, and a new host calls it again from its start. Work that must not be repeated is a step: a
// call of [Do] or [Tool]. The result of a step is stored in the run as a step record, in one append with the events
// that show it. A step that has a record returns the stored result and writes nothing.
//
// Code outside steps runs again on each host. It must have no effects, and must take the same decisions from the same
// results. Read the clock, random numbers and other services inside steps.
//
// The context says where a step belongs. Pass on the context that the agent or the function of a step gets, or one
// that descends from it. Steps may run in several goroutines at once, if they have different names.
//
// The packages for JavaScript and Python store the same records, so a host in one language can continue the run of
// another.
package steps

// Package interrupts reads interrupts, and the decisions that resume them, from the JSON of events. A RUN_FINISHED raises an
// interrupt with its [Terms]. The RUN_STARTED of a later run brings the [Decision].
//
// Apply stores what these functions return, so their rules must not change. Nothing here reads a clock, a random source or the
// environment.
package interrupts

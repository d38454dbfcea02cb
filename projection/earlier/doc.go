// Package earlier finds the steps that a run continues from earlier runs of its thread.
//
// A run continues earlier steps in two cases: after an interrupt, and as a retry. The result depends only on what the log
// contained when the run started. So every host of the run gets the same one.
//
// # After an interrupt
//
// A run resumes an interrupt, begins to act on the decision, and then fails, is cancelled or is lost. The interrupt opens
// again. The effect belongs to the tool call and not to that run, so the next run must not repeat it. [Find] tells the host of
// the next run what has begun, what has finished, and what may run again. Begin with steps_after_interrupt.go.
//
//	interrupts.go      decides which runs count
//	record_parsing.go  reads the records of one run
//	tool_calls.go      finds the tool calls to which they belong
//	step_merge.go            merges the records of several runs
//	record_loading.go  reads their content, and builds the result
//
// # Retries
//
// A retry continues all steps of the failed runs before it, which are its chain. [Retried] gives their records to its host, and
// [PlanRetry] says whether there can be a retry. To undo a record means to leave it out, so that its step runs again. Begin
// with retry.go.
//
//	failed_runs.go       reads the records
//	scope_tree.go        arranges them in a tree
//	failure_cause.go     finds the failures that have ended the agent
//	handled_failures.go  finds the steps without which the agent has gone on, together with cancelled_steps.go
//	retry_undo.go        decides what runs again
//	retry_from_step.go   goes back to a step, with what timeline.go has recorded
package earlier

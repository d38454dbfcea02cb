// Package continuation finds the steps that a run continues from earlier runs of its thread.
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
//	interrupts.go                decides which runs count
//	run_journal.go               reads the records of one run
//	tool_steps.go                picks the steps of tools among them
//	tool_calls.go                finds the tool calls to which these belong, with transcript_cache.go
//	tool_decision_comparison.go  compares the decisions of two runs about a call
//	step_merge.go                merges the records of several runs
//	kept_outcomes.go             decides which steps outside tools keep their outcomes, by the rules of a retry
//	continued_steps.go           builds the result, with continued_tool_results.go
//
// # Retries
//
// A retry continues all steps of the failed runs before it, which are its chain. [Retried] gives their records to its host, and
// [PlanRetry] says whether there can be a retry. To undo a record means to leave it out, so that its step runs again. Begin
// with retry.go.
//
//	retry_chain_history.go   goes through the chain, and reads each run with failed_run_*.go and retry_record.go
//	scope_tree.go            arranges the records in a tree, with scope_tree_step.go, scope_moment.go and cancelled_steps.go
//	failure_cause.go         finds the failures that have ended the agent, and failure_report.go describes them
//	handled_failures.go      finds the steps without which the agent has gone on, with scope_progress.go and step_timeouts.go
//	steps_to_rerun.go        decides what runs again
//	retry_undo_records.go    marks the records of these steps
//	retry_affected_steps.go  lists the steps that run again, and those that stay by a guess
//	retry_from_step.go       goes back to a step, with retry_from_step_timeline.go and retry_from_step_checks.go
//	retry_host_records.go    returns the records to the host
//
// Both cases use record_parsing.go, record_content.go and step_name_parsing.go.
//
// # What a retry leaves out
//
// A scope is the agent's function, or the function of one step. A wait is a step that
// waits until a time. These are fields of step records: "by" names the steps whose errors an exception wraps, "seen" counts the results
// that the caller had got, and "late" marks a step that began after its caller had thrown.
//
// A failure with the code result_not_stored stays, unless it has by or runId. The node leaves out each other failure,
// cancel and interruption, unless a step of the same scope was called after it and has finished, or has a finished step
// inside. Steps that were called after such a failure are optional: the agent need not call them. They count as attempts
// and keep their results, but seen does not count these results.
//
// From level 10 on, the retry's metadata has byCause, and these rules apply, too:
//
//   - The failures in by are always left out. Without by, the node leaves out the last failure whose text the exception
//     quotes. If there is none, it takes the last failure outside tools, unless the exception is a fault in the code.
//   - A step with late does not make an earlier failure stay.
//   - A step keeps its failure if it has lost a race against a wait that began with it, and the agent went on. Its child is
//     not continued.
//   - Waits that were open are left out, so they start again. A run that was only lost keeps them.
//
// From level 16 on, the metadata has byCancel, and these rules apply, too:
//
//   - A cancel is left out if it came after a failure that is left out. So is the failure of a function whose context such a
//     failure has cancelled.
//   - If the program says that a step has lost a race, the step keeps its failure or its cancel. Its child is not continued.
//   - A wait that is over stays if the program has reacted to it.
//   - With retryKept, the failures that stay only by a guess are left out.
//   - Calls and cancels for which other steps wait say how long their host has needed.
//   - Optional records have the field turn. Hosts hand over their results in that order, and only then start such a step again.
//
// metadata["runlog.retry"] of the new RUN_STARTED lists the messages and calls that the failed run left open, and
// projections withdraw them. With from, it lists all that came after the first start of that step. If two of these calls
// had the same id, calls has the id twice. Of the later records, only the begin records of functions stay, as optional.
package continuation

// Package earlier finds the steps that a run continues from earlier runs of its thread.
//
// A run answers a question, begins to act on the answer, and then fails, is cancelled or is lost. The question opens
// again. The effect belongs to the call and not to that run, so the next run must not repeat it. [Find] tells the host of
// the next run what has begun, what has finished, and what may run again.
//
// The result depends only on what the log contained when the run started. So every host of the run gets the same one.
//
// A retry continues all steps of the failed runs before it. [Retried] gives their records to its host, and [PlanRetry] says
// whether there can be one. failed_runs.go reads the records, scope.go arranges them, failure_cause.go finds the failures that have ended the
// agent, handled_failures.go and cancels.go the steps without which it has gone on, and retry_undo.go decides what runs again. For a retry from
// a step, retry_from_step.go goes back in what timeline.go has noted.
//
// For Find, interrupts.go decides which runs count, journal.go reads the records of one run, tool_calls.go finds the calls to which
// they belong, and step.go merges the records of several runs.
package earlier

// Package steps lets another host continue the run of an agent whose host has died. Finished model calls and finished
// tool calls do not run again, and readers get one conversation.
//
// [Run] calls the agent, and a new host calls it again from its start. Work that must not be repeated is a step: a
// call of [Do] or [Tool]. The result of a step is stored in the run as a step record, in one append with the events
// that show it. A step that has a record returns the stored result and writes nothing.
//
// [Host.Serve] does the same for all runs that wait for a host. It claims them from the cluster. A [TypedAgent] gives the
// input and the result of an agent their types.
//
// Code outside steps runs again on each host. It must have no effects, and must take the same decisions from the same
// results. Read the clock, random numbers and other services inside steps.
//
// The context says where a step belongs. Pass on the context that the agent or the function of a step gets, or one
// that descends from it.
//
// # The path of earlier hosts
//
// A new host starts no function of a step until the agent has called all steps that the earlier hosts have called. The
// same holds for the steps inside a step. If such a call does not come, the work stops with [ErrDiverged]. So an agent
// that takes a path with other names stops before it has a new effect. [Changed] lets new code take another path.
//
// [Check] tries new code with the open runs. Package stepstest finds out whether an agent survives a crash at each point.
//
// # Errors and timeouts
//
// The failure of a step is stored like a result, and each host gets the same [*Error]. [WithRetry] tries again, and
// [WithTimeout] limits each attempt. A panic or a runtime.Goexit fails the step, or outside a step the run. The package
// cannot catch a panic in a goroutine that the agent has started, unless it is inside a step that this goroutine calls.
//
// Any other error of a step means that the work on the run has stopped: the run was cancelled, has timed out, or leaves this
// host. The agent must then return, and no further step begins. So cleanup after a cancel needs [Defer]. If the agent
// ignores these errors and keeps calling steps, the package ends the calling goroutine with runtime.Goexit. If the agent or
// a step hangs, the host goes on without it; see [Config.Run].
//
// # Failed runs
//
// [client.Client.Retry] continues a run that has failed or is lost. The host of the new run behaves as after a takeover,
// but the step whose failure has ended the agent runs again, with its old key. So return or wrap the error of that step.
// If the agent has begun another step between that failure and its return, that step may have undone earlier work. Only
// [client.Client.ForceRetry] continues such a run. This includes the steps of other goroutines for which the agent has waited.
//
// # Waits
//
// [Sleep], [Inbox] and [Call] are steps that wait, and so is a step between two attempts of [WithRetry]. If a run of
// [Host.Serve] does nothing else, and may wait longer than 5 s, it leaves its host: the agent's context ends with
// [ErrWaiting], and the agent must return. Any host calls it again when the first wait is over.
//
// The host keeps the run if a wait is inside another step, or if its context has a deadline. So does [Run].
//
// # Goroutines
//
// Steps may run in several goroutines at once. Stored results return at once and in any order, so follow these rules:
//
//   - Give the steps of each goroutine their own names, or an outer step. If steps with one name overlap, a host that
//     must replay them fails the run with [ErrUnordered]. If they do not overlap, no host sees the goroutines, and they can
//     get each other's results.
//   - Put a race inside one step. A select between the results of steps can have another winner on a new host.
//   - Take a lock or a semaphore inside the step, or before you start the goroutine. If goroutines compete for it
//     around their steps, a new step can hold it while it waits for a recorded one, and the run fails.
//   - Do slow work inside steps. The host cannot see a goroutine outside steps. If all other goroutines wait, the run
//     can leave its host, and that goroutine then continues only after the wait.
//   - If waits race in a select, cancel the context of the losers at once. A cancelled wait also loses on later hosts.
//     An [Inbox] that is not cancelled still takes messages. Only a race inside one step is safe if the loser can store
//     its result before the cancel.
//
// The packages for JavaScript and Python store the same records, so a host in one language can continue the run of
// another.
//
// # Files
//
// Begin with run.go, which executes a run, and do.go, which has [Do]. Then follow one step through step_call.go, which
// finds its stored outcome, and attempt.go, which runs its function. The files form these groups:
//
//	hosting      serve.go, concurrency_*.go, drain.go, give_back.go, agent_execution.go, typed_agent.go
//	one run      run.go, execution*.go, held_run_interface.go, unfinished_attempts.go, running_functions.go, calls_after_stop.go
//	its writes   run_writer.go, append_size_limits.go, request_errors.go, events.go
//	one step     do.go, step.go, step_call.go, step_outcomes.go, attempt*.go, retry.go, step_timeout.go, scope.go, open_steps.go
//	its output   live_message.go, reasoning.go, step_results.go, token_usage.go, tracing.go
//	records      step_record.go, start_records.go, deferred_records.go, journal*.go, step_histor*.go, step_inheritance.go,
//	             steps_of_earlier_resumes.go
//	replay       replay_order.go, unordered_steps.go, replay_check.go, determinism_warnings.go, slow_replay_warning.go
//	waits        sleep.go, inbox.go, child_*.go, deferred_child_run.go, wait.go, wait_*.go, clock.go
//	errors       errors.go, failures.go, error_codec.go, public_error.go, panics.go, cancel_reasons.go
//	model input  history.go, interrupt.go, prompt.go, summary_steps.go, run_inputs.go, approved_calls.go
//	for tests    crash_points.go, test_clock.go
package steps

// Package acphost runs an agent that speaks the Agent Client Protocol (ACP) on runlog. The agent is a child
// process. Each of its sessions is a thread, and each prompt is a run. The host writes the run under a lease.
//
// Everything that clients receive is computed from the log. The host has no state of its own that another host
// would need. If a host dies, the next one finds the open runs in the log, loads their sessions into a new
// agent, and continues.
//
// A prompt passes through these files:
//
//	acp_http_endpoint.go, client_messages.go       a client sends a message
//	prompt_handler.go, run_create.go          the message becomes a run
//	turn_begin.go, turn_prepare.go    the host waits for the previous turn, and closes what it has left unfinished
//	session_restore.go                the agent loads the session, if necessary, from the record in session_record.go
//	native_session.go                 or it creates a new one
//	turn.go, session_updates.go       the agent works, and its updates become events
//	permission_request.go             the agent requests a permission, which ends the run with an interrupt
//	permission_resume.go              a client's decision begins the next run of the turn
//	permission_decision.go            the agent gets that decision
//	prompt_cancel.go, turn_stop.go    a client stops the turn; stale_interrupts.go cleans up afterwards
//	held_run.go, run_writer.go        the events are written to the log
//	event_stream*.go                  the clients receive the events from the log
//
// background_turn.go records what the agent sends between prompts. takeover_watcher.go finds runs that no host works on: those of a
// dead host, and those that other clients have created. takeover.go continues them. run_kinds.go lists the kinds of runs in a session.
//
// # Words
//
//   - A turn is the agent's work from a prompt to its response. A background turn has no prompt.
//   - The native id is the agent's own id for a session. Clients know only the id of the thread.
//   - The mark is the event acp.handed. It says that the agent is about to get the run's input. Without it, the next
//     host can safely send the input.
//   - The scribe ([translation.Scribe]) translates the agent's updates of one run into AG-UI events.
package acphost

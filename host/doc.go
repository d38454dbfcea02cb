// Package host runs an agent that speaks the Agent Client Protocol (ACP) on runlog. The agent is a child
// process. Each of its sessions is a thread, and each prompt is a run. The host writes the run under a lease.
//
// Everything that clients receive is computed from the log. The host has no state of its own that another host
// would need. If a host dies, the next one finds the open runs in the log, loads their sessions into a new
// agent, and continues.
//
// A prompt passes through these files:
//
//	http.go, client_messages.go      a client sends a message
//	prompt.go             the message becomes a run
//	turn_prepare.go            the host closes what earlier runs have left unfinished, and tells the agent about it
//	session_restore.go             the agent loads the session, if necessary, from what session_record.go has stored
//	turn.go               the agent works, and its updates become events
//	permission_request.go           the agent asks for a permission, and the answer begins another run
//	cancel.go               a client stops the turn
//	run_writer.go           the events are written to the log
//	event_stream.go, session_follow.go  the clients receive the events from the log
//
// background_turn.go records what the agent sends between prompts. takeover.go finds runs that no host works on: those of a
// dead host, and those that other clients have created. thread_runs.go lists the kinds of runs in a session.
package host

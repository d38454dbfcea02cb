// Package host runs an agent that speaks the Agent Client Protocol (ACP) on runlog. The agent is a child
// process. Each of its sessions is a thread, and each prompt is a run. The host writes the run under a lease.
//
// Everything that clients receive is computed from the log. The host has no state of its own that another host
// would need. If a host dies, the next one finds the open runs in the log, loads their sessions into a new
// agent, and continues.
//
// A prompt passes through these files:
//
//	http.go, post.go      a client sends a message
//	prompt.go             the message becomes a run
//	prepare.go            the host closes what earlier runs have left unfinished, and tells the agent about it
//	revive.go             the agent loads the session, if necessary, from what record.go has stored
//	turn.go               the agent works, and its updates become events
//	question.go           the agent asks for a permission, and the answer begins another run
//	stop.go               a client stops the turn
//	recorder.go           the events are written to the log
//	stream.go, follow.go  the clients receive the events from the log
//
// unprompted.go records what the agent sends between prompts. recover.go finds runs that no host works on: those of a
// dead host, and those that other clients have created. thread.go lists the kinds of runs in a session.
package host

// Package workload draws log entries with every kind of command, as users, hosts, operators and a leader would send them.
//
// It looks at the state before each entry. So most commands are accepted, and a log reaches situations that need many steps,
// such as a retry of a child whose caller is deleted. Some commands are wrong, late or repeated. Each log leaves out some
// features and prefers others, because a rare situation needs a log that is about little else.
//
// To add a command or a field, write or extend a move, and list it in its [feature]. A test in package fsm fails while a
// kind of command is never accepted.
package workload

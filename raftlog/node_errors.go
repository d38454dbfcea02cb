package raftlog

import (
	"errors"
	"fmt"
)

// These errors describe the state of the cluster. They are not refusals of the state machine.
var (
	// ErrUnavailable: no leader responded in time. Nothing was written.
	ErrUnavailable = errors.New("no leader is available")
	// ErrOverloaded: too many proposals are waiting. Nothing was written.
	ErrOverloaded = errors.New("too many proposals are waiting")
	// ErrOutcomeUnknown: the command may have been written, may be written later, or not at all.
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
	// ErrNoSpace: no majority of the members has enough free disk space for the command. Nothing was written.
	ErrNoSpace = errors.New("the disks of too many members are nearly full")
	// ErrUpgrading: a member has an older version that does not know the command. Nothing was written.
	ErrUpgrading = errors.New("a member of the cluster has an older version that does not support this command")
	// ErrClosed: this node is closing. Nothing was written.
	ErrClosed = errors.New("the node is closing")
)

// errNotAppended is the outcome of a command, or of a group of commands, that is not in the log and never will be.
var errNotAppended = errors.New("not appended")

// errNoResponse is the outcome of a command that was sent, if nobody waited for its response any longer.
var errNoResponse = fmt.Errorf("%w: no response in time", ErrOutcomeUnknown)

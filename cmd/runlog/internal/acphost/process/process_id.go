package process

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// processID identifies a process until the machine restarts. The process number alone is not enough, because
// it is reused.
type processID struct {
	machine string // see machineID; on Linux it differs for each boot and each container
	pid     int
	started string // when the process started, from startOf
}

// String returns the form that [parseProcess] reads.
func (p processID) String() string { return fmt.Sprintf("%s %d %s", p.machine, p.pid, p.started) }

func parseProcess(s string) (processID, bool) {
	parts := strings.Split(s, " ")
	if len(parts) != 3 {
		return processID{}, false
	}
	pid, err := strconv.Atoi(parts[1])
	return processID{parts[0], pid, parts[2]}, err == nil
}

func thisProcess() processID {
	return processID{machineID(), os.Getpid(), startOf(os.Getpid())}
}

// dead reports whether the process has certainly ended: its number now belongs to no process, or to one that started at another
// time. For a process on another machine it returns false.
func (p processID) dead() bool {
	return p.machine == machineID() && startOf(p.pid) != p.started
}

// markVariable is an environment variable of all processes that a host starts. With it, a later host finds the processes that a
// dead host has left behind. Its value is "<machine> <pid> <start time> <host name>", and the first three words are the
// [processID] of the host.
const markVariable = "RUNLOG_HOST_PROCESS"

func markOf(host string) string {
	return fmt.Sprintf("%s=%s %s", markVariable, thisProcess(), host)
}

// leftOver reports whether an environment belongs to a process that was started by a dead host with that name.
func leftOver(environment []string, host string) bool {
	for _, v := range environment {
		value, ok := strings.CutPrefix(v, markVariable+"=")
		if !ok {
			continue
		}
		parts := strings.SplitN(value, " ", 4)
		if len(parts) != 4 || parts[3] != host {
			return false
		}
		p, ok := parseProcess(strings.Join(parts[:3], " "))
		return ok && p.dead()
	}
	return false
}

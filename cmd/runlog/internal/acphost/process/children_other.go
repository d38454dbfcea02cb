//go:build !linux

package process

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// This file finds and kills the processes that an agent leaves behind, on systems other than Linux. It finds them with
// ps, by the mark in their environment (see markVariable).

// adoptOrphans does nothing. Only Linux can give orphaned processes to this process. endChildren finds them by
// their environment.
func adoptOrphans() {}

// collectOrphans has nothing to collect, because this process adopts none.
func collectOrphans(context.Context) (start func(*exec.Cmd) error) { return (*exec.Cmd).Start }

// endChildren kills all processes below this one, and all processes that they have started.
func endChildren() {
	// The mark in the environment of an agent's processes has four words: machine, process id, start time and host name. The
	// first three identify the process that has set it. Usually that is this process. But a worker and its children inherit
	// the mark of the worker's parent. So if the process id in the inherited mark (given[1]) is the parent's, look for that mark.
	me, mark := strconv.Itoa(os.Getpid()), thisProcess().String()
	if given := strings.Fields(os.Getenv(markVariable)); len(given) > 3 && given[1] == strconv.Itoa(os.Getppid()) {
		mark = strings.Join(given[:3], " ")
	}
	endMarked(func(_ int, parent string, environment []string) bool {
		return parent == me || hasMark(environment, markVariable+"="+mark+" ")
	})
}

// endLeftovers kills processes that earlier hosts with that name left behind, when all processes of a host
// were killed at once.
func endLeftovers(host string) {
	endMarked(func(_ int, _ string, environment []string) bool { return leftOver(environment, host) })
}

func hasMark(environment []string, prefix string) bool {
	return strings.Contains(strings.Join(environment, " "), prefix)
}

// endMarked kills this user's processes for which mustKill returns true, until there are none left.
func endMarked(mustKill func(pid int, parent string, environment []string) bool) {
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		// -x includes processes without a terminal, -E appends the environment to the command, and -ww keeps lines whole.
		ps := exec.Command("ps", "-xEww", "-o", "pid=,ppid=,command=")
		list, err := ps.Output()
		if err != nil {
			return
		}
		found := false
		for line := range strings.Lines(string(list)) {
			fields := strings.Fields(line)
			if len(fields) < 3 {
				continue
			}
			pid, err := strconv.Atoi(fields[0])
			if err != nil || pid == os.Getpid() || ps.Process != nil && pid == ps.Process.Pid {
				continue
			}
			if i := strings.Index(line, markVariable+"="); mustKill(pid, fields[1], markIn(line, i)) {
				found = true
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended already
			}
		}
		if !found {
			return
		}
	}
}

// markIn returns the mark that begins at an offset in a line of ps, as an environment with one variable. In such a line, only
// spaces separate the variables. So it takes the four words of a mark, and ignores the rest.
func markIn(line string, at int) []string {
	if at < 0 {
		return nil
	}
	fields := strings.Fields(line[at:])
	return []string{strings.Join(fields[:min(4, len(fields))], " ")}
}

func machineID() string {
	name, _ := os.Hostname() // without a name, processes of other machines never match
	return strings.ReplaceAll(name, " ", "-")
}

// startOf returns when a process started, or "" if it does not exist.
func startOf(pid int) string {
	started, err := exec.Command("ps", "-o", "lstart=", "-p", strconv.Itoa(pid)).Output()
	if err != nil {
		return ""
	}
	return strings.Join(strings.Fields(string(started)), "-")
}

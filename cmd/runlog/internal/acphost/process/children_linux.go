package process

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file finds and kills the processes that an agent leaves behind, on Linux.

// adoptOrphans makes this process the parent of all orphaned processes below it. Agents start commands in
// their own sessions, and a signal to a process group does not reach those.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) } // exists since Linux 3.4

// collectOrphans reaps adopted processes when they end, until ctx is done. Otherwise they stay in the process table as zombies,
// and a command that waits for their end never returns. The agent must be started with the returned function. That exempts its
// process from the reaping, because the caller waits for it and needs its exit status.
func collectOrphans(ctx context.Context) (start func(*exec.Cmd) error) {
	var mu sync.Mutex
	agentPID := 0
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		defer signal.Stop(ended)
		for {
			select {
			case <-ended:
			case <-ctx.Done():
				return
			}
			mu.Lock()
			for again := true; again; { // the list can miss a child while another one is removed
				again = false
				for _, pid := range children() {
					if pid != agentPID {
						got, _ := syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // it may still run
						again = again || got > 0
					}
				}
			}
			mu.Unlock()
		}
	}()
	return func(cmd *exec.Cmd) error {
		mu.Lock()
		defer mu.Unlock()
		err := cmd.Start()
		if err == nil {
			agentPID = cmd.Process.Pid
		}
		return err
	}
}

// endChildren kills all processes below this one. The children of a killed process become children of this one (see
// adoptOrphans), so it repeats until none is left, for at most five seconds.
func endChildren() {
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		all := children()
		if len(all) == 0 {
			return
		}
		for _, pid := range all {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended already
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil)
		}
	}
}

// children returns the ids of this process's direct children. Linux lists them for each thread.
func children() []int {
	var all []int
	lists, _ := filepath.Glob("/proc/self/task/*/children") // the pattern is valid
	for _, path := range lists {
		list, _ := os.ReadFile(path) // a thread that has ended has no children
		for field := range bytes.FieldsSeq(list) {
			if pid, err := strconv.Atoi(string(field)); err == nil {
				all = append(all, pid)
			}
		}
	}
	return all
}

// endLeftovers kills processes that earlier hosts with that name left behind, when all processes of a host were killed at
// once. It recognizes them by an inherited environment variable, which names a host that is dead: see [leftOver].
func endLeftovers(host string) {
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		found := false
		paths, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is valid
		for _, path := range paths {
			environment, err := os.ReadFile(path)
			if err != nil || !leftOver(strings.Split(string(environment), "\x00"), host) {
				continue // it belongs to another user, or not to a host
			}
			if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && pid != os.Getpid() {
				found = true
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended already
			}
		}
		if !found {
			return
		}
	}
}

// machineID is different after each start of the machine, and in each container.
func machineID() string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, the container's name is still there
	space, _ := os.Readlink("/proc/self/ns/pid")              // without it, the boot id is still there
	return strings.TrimSpace(string(boot)) + strings.Trim(space, "pid:[]")
}

// startOf returns when a process started, or "" if it does not exist. A process that has ended but was not yet
// waited for does not count.
func startOf(pid int) string {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ""
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // the name before it can contain any character
	// The indexes count from the field after the name: see proc(5).
	const state, startTime = 0, 19
	if len(fields) <= startTime || fields[state] == "Z" || fields[state] == "X" {
		return ""
	}
	return fields[startTime]
}

package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// processes are servers that this program has started.
type processes []*exec.Cmd

// startServers starts this program three times as a server of another system.
func startServers(command string, configs [3]string) (started processes, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	for _, c := range configs {
		cmd := exec.Command(self, command, c)
		if err := cmd.Start(); err != nil {
			started.stop()
			return nil, err
		}
		started = append(started, cmd)
	}
	return started, nil
}

// stop ends the processes and waits for them.
func (ps processes) stop() {
	for _, cmd := range ps {
		_ = cmd.Process.Signal(os.Interrupt)
	}
	for _, cmd := range ps {
		timer := time.AfterFunc(15*time.Second, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait()
		timer.Stop()
	}
}

// busy returns the processor time that the processes and their children have used. It needs Linux, and is 0 elsewhere.
func (ps processes) busy() (sum time.Duration) {
	ours := map[string]bool{}
	for _, cmd := range ps {
		ours[strconv.Itoa(cmd.Process.Pid)] = true
	}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		stat, _ := os.ReadFile(file) // a process can end meanwhile
		if parent, used := parseStat(stat); ours[parent] || ours[filepath.Base(filepath.Dir(file))] {
			sum += used
		}
	}
	return sum
}

// parseStat reads the fields ppid, utime and stime of proc_pid_stat(5). The name before them can contain any character.
func parseStat(stat []byte) (parent string, used time.Duration) {
	const tick = 10 * time.Millisecond
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 13 {
		return "", 0
	}
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return fields[1], time.Duration(user+system) * tick
}

// freePorts returns the first ports of groups of free ports that follow each other.
func freePorts(groups, size int) (first []int, err error) {
	for port := 20_000 + os.Getpid()%1000*10; len(first) < groups && port < 32_000; port += size {
		if allFree(port, size) {
			first = append(first, port)
		}
	}
	if len(first) < groups {
		return nil, fmt.Errorf("no %d free ports in a row", size)
	}
	return first, nil
}

func allFree(port, size int) bool {
	for i := range size {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+i))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

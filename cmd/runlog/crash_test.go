package main

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// crashes are the ways in which a Go program ends by itself, by a word of what the runtime then prints.
var crashes = map[string]func(){
	"panic":          func() { panic("on purpose") },
	"nil pointer":    func() { *nowhere = 1 },
	"unlock":         func() { new(sync.Mutex).Unlock() },
	"stack overflow": func() { debug.SetMaxStack(1 << 20); *nowhere = descend(0) },
	"SIGBUS":         func() { syscall.Kill(os.Getpid(), syscall.SIGBUS) },
}

var nowhere *int

func descend(depth int) int {
	if depth < 0 {
		return 0
	}
	return 1 + descend(depth+1)
}

// mainThatCrashes is main with one more goroutine. It reads the name of a crash from standard input.
func mainThatCrashes() {
	go func() {
		name, _ := io.ReadAll(os.Stdin)
		crashes[string(name)]()
	}()
	main()
}

// TestCrashIsNoUsageError: a node that crashes ends with SIGABRT and writes no core file. Exit code 2 would keep systemd
// from restarting it.
func TestCrashIsNoUsageError(t *testing.T) {
	t.Parallel()
	for name := range crashes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "runlog-that-crashes", "serve", "--id", "n1", "--data", "data", "--http", "127.0.0.1:0", "--raft", "127.0.0.1:0")
			cmd.Dir = t.TempDir()
			in, err := cmd.StdinPipe()
			check(t, err)
			log, err := cmd.StderrPipe()
			check(t, err)
			check(t, cmd.Start())
			var said strings.Builder
			for lines := bufio.NewScanner(log); lines.Scan(); {
				said.WriteString(lines.Text() + "\n")
				if strings.Contains(lines.Text(), "msg=serving") {
					_, err := io.WriteString(in, name)
					check(t, errors.Join(err, in.Close()))
				}
			}
			err = cmd.Wait()
			if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT || !strings.Contains(said.String(), name) {
				t.Errorf("%v\n%.2000s", err, said.String())
			}
			if files, err := os.ReadDir(cmd.Dir); err != nil || len(files) != 1 {
				t.Errorf("the node has left %v: %v", files, err)
			}
		})
	}
}

package acphost

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// TestAgentThatIsNone: if a command ends before it responds, the error says how it ended, and the log has what it printed.
func TestAgentThatIsNone(t *testing.T) {
	t.Parallel()
	text := make(printed, 10)
	a := scriptAgent(t, "echo please log in; exit 3", text, func() {})
	defer a.close(true)
	_, err := a.ensureRunning(t.Context())
	if err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("the error of the start: %v", err)
	}
	close(text)
	if got := <-text; got != "please log in\n" {
		t.Errorf("the log has %q", got)
	}
}

// shellAgent responds to initialize with a field, and then runs a script. sweep is called when it has ended.
func shellAgent(t *testing.T, sweep func(), response, then string) *agent {
	script := `read -r request; id=${request#*'"id":'}; echo '{"jsonrpc":"2.0","id":'"${id%%[,\}]*}"',` + response + `}'; ` + then
	return scriptAgent(t, script, t.Output(), sweep)
}

func scriptAgent(t *testing.T, script string, log io.Writer, sweep func()) *agent {
	cfg := &Config{Command: []string{"/bin/sh", "-c", script}, AgentLog: log, Sweep: sweep, Logger: slog.New(slog.DiscardHandler)}
	cfg.Launch = cfg.launchCommand
	return newAgent(t.Context(), cfg, nil)
}

// TestAgentSaves: an agent that has nothing to do can save its sessions before it ends.
func TestAgentSaves(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "saved")
	a := shellAgent(t, func() {}, `"result":{}`, "while read -r request; do :; done; echo all >'"+file+"'")
	if _, err := a.ensureRunning(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.close(true)
	if saved, err := os.ReadFile(file); string(saved) != "all\n" {
		t.Errorf("the agent saved %q, %v", saved, err)
	}
}

// TestFailedStart: when a start has failed, nothing of that process is left that could end the next one.
func TestFailedStart(t *testing.T) {
	t.Parallel()
	var swept atomic.Bool
	a := shellAgent(t, func() { swept.Store(true) }, `"error":{"code":-32000,"message":"the token has expired"}`, "cat >/dev/null")
	defer a.close(true)
	if _, err := a.ensureRunning(t.Context()); err == nil || !strings.Contains(err.Error(), "the token has expired") {
		t.Errorf("the start: %v", err)
	}
	if !swept.Load() {
		t.Error("the failed agent still runs")
	}
}

// printed gets each write to a log.
type printed chan string

func (p printed) Write(b []byte) (int, error) {
	p <- string(b)
	return len(b), nil
}

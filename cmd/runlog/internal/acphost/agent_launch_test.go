package acphost_test

import (
	"os"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/scriptedagent"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestMain also runs the scripted agent, because a host starts this test program as its agent.
func TestMain(m *testing.M) {
	if os.Getenv(scriptedagent.DirVariable) != "" {
		scriptedagent.Main()
		return
	}
	tier.FilesInMemory()
	os.Exit(m.Run())
}

// The agent is a child process here, so this test runs in real time. The process ends by itself once, and is killed once.
func TestAgentAsAChildProcess(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := func(c *setup) {
		c.Launch, c.Command, c.LeaseMs = nil, []string{self}, await.Limit.Milliseconds()
		c.Env = append(os.Environ(), scriptedagent.DirVariable+"="+c.disk, scriptedagent.CanVariable+"="+c.traits)
	}
	s := newStage(t, testcluster.Start(t))
	h := s.host(child)
	a := s.actor("c1", h)
	want(t, "the prompt", a.ask("say one; die"), "agent_failed")
	id := a.prompt("recall; stuck rm")
	a.until("the call", func() bool { return len(a.updates) == 5 })
	a.restart(h, child)
	want(t, "the interrupted prompt", a.response(id), "end_turn")
	want(t, "the client gets", a.replyTexts(), `available_commands_update|one|["say one; die","recall; stuck rm"]|`+
		"tool_call pending|tool_call_update in_progress|tool_call_update failed|ok")
	if starts := s.journal(s.disk, "start"); len(starts) != 3 {
		t.Errorf("the processes were %v", starts)
	}
}

package main

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

func TestHostFlags(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args string
		says string
	}{
		{"host", "which agent?"},
		{"host -- no-such-agent acp", "no-such-agent"},
		{"host --listen 0.0.0.0:2468 -- cat", "--insecure allows it"},
		{"host --listen 2468 -- cat", "is not host:port"},
		{"host --agent a/b -- cat", "letters, digits"},
		{"host --workspace= -- cat", `--workspace ""`},
		{"host --workspace acme:1 -- cat", "letters, digits"},
		{"host --interrupted maybe -- cat", "continue"},
		{"host --lease-ms 5 -- cat", "--lease-ms 5"},
		{"host --takeover-ms 99999999999 -- cat", "--takeover-ms"},
		{"host -- cat", "say which hosts have its files"},
		{"host --workspace a --shared-files -- cat", "say which hosts have its files"},
		{"host --shared-files --server ftp://x -- cat", "http://"},
	} {
		var out, err strings.Builder
		code := run(t.Context(), strings.Fields(c.args), &cli.Terminal{In: strings.NewReader(""), Out: &out, Err: &err})
		if code != exitUsage || !strings.Contains(err.String(), c.says) {
			t.Errorf("%s: exit code %d, %s", c.args, code, err.String())
		}
	}
}

func TestAgentDoesNotInheritTheCredential(t *testing.T) {
	t.Parallel()
	all := []string{"PATH=/bin", "RUNLOG_ACCESS=key.json", "RUNLOG_CONFIG=runlog.json", "AUTH=Bearer rlk_host", "OTHER=rlk_agent", "RUNLOG_SERVER=node"}
	got := strings.Join(agentEnvironment(all, &client.Access{Key: "rlk_host"}), " ")
	if want := "PATH=/bin OTHER=rlk_agent RUNLOG_SERVER=node"; got != want {
		t.Errorf("the agent gets %s, want %s", got, want)
	}
}

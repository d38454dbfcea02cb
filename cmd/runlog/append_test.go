package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/server"
)

// appendTo runs runlog append in this process, with a file of events or with the lines on standard input.
func appendTo(t *testing.T, url, lines string, args ...string) (code int, said string) {
	var out strings.Builder
	code = run(t.Context(), append([]string{"append", "r", "--server", url}, args...), &cli.Terminal{In: strings.NewReader(lines), Out: &out, Err: &out})
	return code, out.String()
}

// startNode runs a cluster of one node in this process until the test ends.
func startNode(t *testing.T) (url string, cl *client.Client) {
	t.Parallel()
	me := server.Member{ID: "n1"}
	var err error
	for _, addr := range []*string{&me.HTTP, &me.Raft} {
		*addr, err = freeport.Addr()
		check(t, err)
	}
	n, err := server.Open(t.Context(), server.Config{ID: me.ID, Dir: t.TempDir(), HTTPAddr: me.HTTP, RaftAddr: me.Raft, Bootstrap: []server.Member{me}}, server.Hooks{})
	check(t, err)
	t.Cleanup(func() { check(t, n.Close()) })
	cl, err = client.New(client.Config{Servers: []string{"http://" + me.HTTP}, RetryFor: time.Minute})
	check(t, err)
	return "http://" + me.HTTP, cl
}

const customEvent = `{"type":"CUSTOM","name":"a","value":1}` + "\n"

// TestAppendContinues: the producer that an error names continues the same file, and writes nothing twice.
func TestAppendContinues(t *testing.T) {
	tier.Long(t)
	url, _ := startNode(t)
	file, start := filepath.Join(t.TempDir(), "events"), `{"type":"RUN_STARTED"}`+"\n"+customEvent
	check(t, os.WriteFile(file, []byte(start+`{"type":"TEXT_MESSAGE_END","messageId":"none"}`), 0o600))
	_, said := appendTo(t, url, "", file, "--batch=2")
	producer := regexp.MustCompile(`--producer (\S+):`).FindStringSubmatch(said)
	if producer == nil {
		t.Fatal(said)
	}
	check(t, os.WriteFile(file, []byte(start+customEvent), 0o600))
	if code, said := appendTo(t, url, "", file, "--batch=2", "--producer", producer[1]); code != 0 || said != "3 events appended, offsets 0 to 2\n" {
		t.Errorf("exit code %d: %s", code, said)
	}
}

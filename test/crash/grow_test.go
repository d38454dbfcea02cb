//go:build e2e

package crash

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// growth has the machines of the guide "From one node to three", and its code blocks.
type growth struct {
	*group
	secure bool
	blocks []string
}

// block returns the first code block that has a text, with the addresses and paths of a node's machine.
func (g *growth) block(n *localnode.Node, text string) string {
	g.t.Helper()
	pairs := []string{"/var/lib/runlog", n.Dir}
	if g.secure {
		pairs = append(pairs, "http://", "https://", `"insecure": true`, fmt.Sprintf(`"secure": %q`, filepath.Join(g.Dir, "pki", n.ID)))
	}
	if n.ID == "n3" { // the guide shows n2
		pairs = append(pairs, `"n2"`, `"n3"`, "10.0.0.2:4437", n.HTTP, "10.0.0.2:5437", n.Raft)
	}
	for i, m := range g.Nodes {
		ip := fmt.Sprint("10.0.0.", i+1)
		pairs = append(pairs, ip+":5437", m.Raft, ip+":4437", m.HTTP, ip, m.HTTP)
	}
	for _, block := range g.blocks {
		if strings.Contains(block, text) {
			return strings.NewReplacer(pairs...).Replace(block)
		}
	}
	g.t.Fatalf("the guide has no code with %q", text)
	return ""
}

// shell runs commands. The test does the work of systemd itself, so it skips those with sudo.
func (g *growth) shell(commands string) string {
	g.t.Helper()
	cmd := exec.Command("sh", "-ec", `sudo() { :; }; runlog() { "$BINARY" "$@"; }; `+commands)
	cmd.Dir, cmd.Env = g.Dir, []string{"BINARY=" + localnode.Binary(g.t)}
	if g.secure {
		cmd.Env = append(cmd.Env, "RUNLOG_ACCESS=pki/operator.json")
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

func (g *growth) url(n *localnode.Node) string {
	if g.secure {
		return "https://" + n.HTTP
	}
	return n.URL()
}

func (g *growth) serve(n *localnode.Node, config string) {
	g.t.Helper()
	if err := os.WriteFile(n.Dir+".json", []byte(config), 0o600); err != nil {
		g.t.Fatal(err)
	}
	n.Serve("--config", n.Dir+".json")
}

// client returns a client for some URLs.
func (g *growth) client(urls ...string) (cl *client.Client) {
	g.t.Helper()
	var err error
	config := client.Config{Servers: urls, RetryFor: await.Limit}
	if g.secure {
		config.Access, err = client.ReadAccess(filepath.Join(g.Dir, "pki", "operator.json"))
	}
	if err == nil {
		cl, err = client.New(config)
	}
	if err != nil {
		g.t.Fatal(err)
	}
	return cl
}

// keepAppending appends one event after the other to the run "r", and counts them, until stop is called.
func keepAppending(t *testing.T, cl *client.Client, count *atomic.Uint64) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for raw := `{"type":"RUN_STARTED"}`; ctx.Err() == nil; raw = `{"type":"CUSTOM","name":"n","value":1}` {
			batch := event.Batch{Run: "r", Events: []event.Event{{Raw: []byte(raw)}}, Producer: &event.Producer{ID: "writer", Seq: count.Load()}}
			if _, err := cl.Append(t.Context(), batch); err != nil {
				t.Errorf("append %d: %v", count.Load(), err)
				return
			}
			count.Add(1)
		}
	})
	t.Cleanup(writer.Wait)
	return func() { cancel(); writer.Wait() }
}

// TestGrowByTheGuide follows cluster.md from one node to three, under a writer. Then n1 must survive a restart.
func TestGrowByTheGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/howto/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## From one node to three")
	var blocks []string
	for _, block := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block[1])
	}
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("secure=", secure), func(t *testing.T) {
			t.Parallel()
			(&growth{prepareGroup(t, t.TempDir(), 3), secure, blocks}).follow()
		})
	}
}

func (g *growth) follow() {
	n1, n2, n3 := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	single := localnode.New(g.t, g.Dir, "n1") // n1 at its old addresses
	flags := []string{"--bootstrap", single.Member()}
	if g.secure {
		g.shell("runlog secure pki --node n1=" + single.HTTP)
		flags = append(flags, "--secure", filepath.Join(g.Dir, "pki", "n1"))
	}
	single.Serve(flags...)
	var count atomic.Uint64
	stop := keepAppending(g.t, g.client(g.url(single), g.url(n1), g.url(n2), g.url(n3)), &count)
	progress := func() {
		before := count.Load()
		await.Until(g.t, "the writer goes on", func() bool { return count.Load() > before+1 })
	}
	progress()

	g.shell("export RUNLOG_SERVER=" + g.url(single) + "\n" + g.block(n1, "runlog backup"))
	if g.secure {
		g.shell(g.block(n1, "secure pki"))
		g.checkOldHost()
	}
	single.Stop()
	g.serve(n1, g.block(n1, `"bootstrap"`))
	g.shell(g.block(n1, "systemctl restart"))
	for _, n := range g.Nodes[1:] {
		g.serve(n, g.block(n, `"id": "n2"`))
		g.shell(g.block(n, "systemctl enable"))
		progress()
	}
	await.Value(g.t, "doctor is content", func() string { return g.shell(g.block(n1, "runlog doctor")) }, func(out string) bool {
		return !regexp.MustCompile(`warning +(quorum|node|http)`).MatchString(out)
	})

	n1.Stop()
	progress()
	g.serve(n1, regexp.MustCompile(`"bootstrap".*`).ReplaceAllLiteralString(g.block(n1, `"bootstrap"`), g.block(n1, `"join": ["http://10.0.0.2`)))
	g.shell(g.block(n1, "systemctl restart"))
	stop()
	for _, n := range g.Nodes {
		run, err := g.client(g.url(n)).Run(g.t.Context(), "r", client.View{Linearizable: true})
		if err != nil || uint64(run.Tail) != count.Load() {
			g.t.Errorf("%s has %d of %d events: %v", n.ID, run.Tail, count.Load(), err)
		}
	}
}

// checkOldHost checks that the guide's new certificate of n1 keeps the address of the installed node. It uses the guide's own
// addresses, because the nodes of this test share one host.
func (g *growth) checkOldHost() {
	g.t.Helper()
	command := g.blocks[slices.IndexFunc(g.blocks, func(b string) bool { return strings.Contains(b, "secure pki") })]
	dir := g.t.TempDir()
	g.shell(fmt.Sprintf("cd %q; runlog secure pki --node n1=127.0.0.1\n%s", dir, command))
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, "pki/n1/tls.crt"), filepath.Join(dir, "pki/n1/tls.key"))
	if err == nil {
		err = cert.Leaf.VerifyHostname("127.0.0.1")
	}
	if err != nil {
		g.t.Error(err)
	}
}

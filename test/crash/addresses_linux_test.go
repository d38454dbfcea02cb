//go:build e2e

package crash

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// machine is a network namespace with a node, as a container has it: the node listens on all addresses, the others
// know it by its name, and a restart can change its address.
type machine struct {
	*testing.T
	binary, dir string
	name, space string // the host name, and the namespace
	node        *exec.Cmd
}

// TestAddressesChange: three nodes listen on 0.0.0.0. Every one of them takes writes, also after each has come back
// with another address.
func TestAddressesChange(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("network namespaces need iproute2")
	}
	t.Parallel()
	binary, dir, prefix := localnode.Binary(t), t.TempDir(), fmt.Sprintf("runlog%d", os.Getpid())
	network := &machine{T: t, space: prefix + "-net"}
	network.create()
	network.inside("ip", "link", "add", "bridge", "type", "bridge")
	network.inside("ip", "link", "set", "bridge", "up")
	var machines []*machine
	var members []string
	for i := range 3 {
		m := &machine{T: t, binary: binary, dir: dir, name: fmt.Sprintf("n%d", i+1), space: fmt.Sprintf("%s-n%d", prefix, i+1)}
		m.create()
		network.inside("ip", "link", "add", m.name, "type", "veth", "peer", "name", "eth0", "netns", m.space)
		network.inside("ip", "link", "set", m.name, "master", "bridge", "up")
		m.inside("ip", "link", "set", "eth0", "up")
		machines = append(machines, m)
		members = append(members, fmt.Sprintf("%s=%s:5437@%s:4437", m.name, m.name, m.name))
	}
	addresses := []string{"10.99.0.1", "10.99.0.2", "10.99.0.3"}
	name := func() { // writes the names of all machines, as the DNS server of a container network does
		hosts := "127.0.0.1 localhost\n"
		for i, m := range machines {
			hosts += addresses[i] + " " + m.name + "\n"
		}
		if err := os.WriteFile(filepath.Join(dir, "hosts"), []byte(hosts), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	name()
	for i, m := range machines {
		m.inside("ip", "addr", "add", addresses[i]+"/24", "dev", "eth0")
		m.start(strings.Join(members, ","))
	}
	for _, m := range machines {
		m.append("first")
	}
	for i, m := range machines {
		m.stop()
		m.inside("ip", "addr", "flush", "dev", "eth0")
		addresses[i] = fmt.Sprintf("10.99.0.%d", i+11)
		m.inside("ip", "addr", "add", addresses[i]+"/24", "dev", "eth0")
		name()
		m.start(strings.Join(members, ","))
		for _, m := range machines {
			m.append(fmt.Sprintf("moved-%d", i))
		}
	}
}

// create makes the namespace. It is removed at the end of the test.
func (m *machine) create() {
	m.run("ip", "netns", "add", m.space)
	m.Cleanup(func() { m.run("ip", "netns", "del", m.space) })
	m.inside("ip", "link", "set", "lo", "up")
}

func (m *machine) run(command ...string) {
	m.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		m.Fatalf("%s: %v: %s", strings.Join(command, " "), err, out)
	}
}

func (m *machine) inside(command ...string) {
	m.Helper()
	m.run(append([]string{"ip", "netns", "exec", m.space}, command...)...)
}

// command prepares a command of runlog in the namespace, with the names of the machines.
func (m *machine) command(ctx context.Context, args ...string) *exec.Cmd {
	// ip netns exec gives the command its own mount namespace.
	const script = `mount --bind "$0/hosts" /etc/hosts && exec "$@"`
	return exec.CommandContext(ctx, "ip", append([]string{"netns", "exec", m.space, "sh", "-c", script, m.dir, m.binary}, args...)...)
}

func (m *machine) start(members string) {
	m.Helper()
	m.node = m.command(context.Background(), "serve", "--id", m.name, "--data", filepath.Join(m.dir, m.name),
		"--http", "0.0.0.0:4437", "--raft", "0.0.0.0:5437", "--insecure", "--bootstrap", members)
	log, err := os.OpenFile(filepath.Join(m.dir, m.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		m.Fatal(err)
	}
	defer log.Close()
	m.node.Stdout, m.node.Stderr, m.node.SysProcAttr = log, log, localnode.DieWithParent()
	if err := m.node.Start(); err != nil {
		m.Fatal(err)
	}
	node := m.node
	m.Cleanup(func() {
		_ = node.Process.Kill() // it may have ended
		_ = node.Wait()
	})
}

func (m *machine) stop() {
	_ = m.node.Process.Kill()
	_ = m.node.Wait() // it was killed
}

// append writes an event through this machine's node.
func (m *machine) append(run string) {
	m.Helper()
	await.NoError(m, "an append through "+m.name+" succeeds", func() error {
		c := m.command(m.Context(), "append", run+"-"+m.name, "--server", "http://127.0.0.1:4437")
		c.Stdin = strings.NewReader(`{"type":"RUN_STARTED"}`)
		if out, err := c.CombinedOutput(); err != nil {
			log, _ := os.ReadFile(filepath.Join(m.dir, m.name+".log"))
			return fmt.Errorf("%w: %s\nits log:\n%s", err, out, log[max(0, len(log)-4000):])
		}
		return nil
	})
}

package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/front"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/sleep"
)

const (
	// stableUptime is how long a worker must run before it ends, so that the next one starts without a pause.
	stableUptime = 5 * time.Second
	// maxRestartPause is the longest pause before a worker that keeps ending is started again.
	maxRestartPause = 2 * time.Second
	// streamGracePeriod is how long streams have after the worker's end to send their last events.
	streamGracePeriod = 100 * time.Millisecond
)

// Parent is the first of the two processes of `runlog host`. It holds the port and the host's name, and relays requests to its
// child process, the worker, which runs the agent. If the worker ends, the parent kills the processes that it has left, and
// starts the next one. All fields are required, except Prefix.
type Parent struct {
	Name    string   // of the host
	Prefix  string   // of the ids that the host may create
	Listen  string   // where clients of the agent connect
	Servers []string // URLs of the nodes

	Client *client.Client
	// LockClient locks the host's name. It should give up soon: the parent logs why it waits, and tries again for ever.
	LockClient *client.Client

	// WorkerArgs returns the arguments with which this program calls [Work]. The leader is the first of the servers.
	// private says that only this machine can reach the nodes.
	WorkerArgs func(servers []string, private bool) []string
	// Ready is called when the port is open.
	Ready func(addr net.Addr, servers []string)

	WorkerLog io.Writer // gets the output of the workers
	Logger    *slog.Logger
}

// Run serves until ctx is done or another host has the name.
func (p *Parent) Run(ctx context.Context) error {
	adoptOrphans() // so that endChildren also finds the commands of an agent that has died
	log := p.Logger
	lock, err := lockName(ctx, p.LockClient, p.Prefix, p.Name, log)
	if err != nil {
		return err
	}
	defer lock.release()
	// This process has the name now. Kill what a dead host of this name has left running, so that its tools do not run on.
	endLeftovers(p.Name)
	cluster, err := p.Client.Cluster(ctx)
	var problem *client.Problem
	// A host's key may not allow it to see the cluster. The host then runs all the same, but does not count the nodes as private.
	maySeeCluster := !errors.As(err, &problem) || problem.Code != "forbidden"
	if err != nil && maySeeCluster {
		return err
	}
	servers := leaderFirst(p.Servers, cluster)
	listener, err := net.Listen("tcp", p.Listen)
	if err != nil {
		return fmt.Errorf("%w. Choose another address with --listen", err)
	}
	workers := &workers{args: p.WorkerArgs(servers, maySeeCluster && nodesOnLoopback(cluster)), name: p.Name, out: p.WorkerLog, log: log}
	server := &http.Server{
		Handler:  front.Guard(address.Loopback(p.Listen), front.NewRelay(workers.handoff.Dial)),
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("the port is lost", "error", err)
		}
	})
	p.Ready(listener.Addr(), servers)
	err = workers.run(ctx, lock.lost())
	time.Sleep(streamGracePeriod)
	if closed := server.Close(); err == nil {
		err = closed
	}
	serving.Wait()
	return err
}

// nodesOnLoopback reports whether only this machine can reach the nodes. Then the agent may also execute runs of other
// clients.
func nodesOnLoopback(cluster client.Cluster) bool {
	return !slices.ContainsFunc(cluster.Nodes, func(n client.ClusterNode) bool { return !address.Loopback(n.HTTP) })
}

// leaderFirst puts the current leader before the other servers, because it can respond without another node.
func leaderFirst(servers []string, cluster client.Cluster) []string {
	for _, n := range cluster.Nodes {
		isLeader := func(server string) bool {
			u, err := url.Parse(server)
			return err == nil && u.Host == n.HTTP
		}
		if i := slices.IndexFunc(servers, isLeader); n.ID == cluster.Leader && i > 0 {
			return append([]string{servers[i]}, slices.Delete(slices.Clone(servers), i, i+1)...)
		}
	}
	return servers
}

// workers starts the child processes, one after the other.
type workers struct {
	args    []string
	name    string // of the host
	out     io.Writer
	log     *slog.Logger
	handoff front.Handoff
}

// run keeps a worker running until ctx is done, or until lost reports that another host has the name.
func (w *workers) run(ctx context.Context, lost <-chan error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for pause := time.Duration(0); ; {
		began := time.Now()
		cmd, err := w.start(self)
		if err != nil {
			return fmt.Errorf("start the worker: %w", err)
		}
		w.log.Info("the worker runs", "pid", cmd.Process.Pid)
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		select {
		case err = <-ended:
		case <-ctx.Done():
			_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended already
			<-ended
			endChildren()
			return nil
		case err = <-lost:
			_ = cmd.Process.Kill() // it may have ended already
			<-ended
			endChildren()
			return err
		}
		endChildren() // no tool may run at the same time as the next agent
		w.log.Warn("the worker ended; the next one continues", "exit", cmd.ProcessState, "error", err)
		pause = min(2*pause+10*time.Millisecond, maxRestartPause)
		if time.Since(began) > stableUptime {
			pause = 0
		}
		if sleep.For(ctx, pause) != nil {
			return nil
		}
	}
}

// start starts a worker. The worker inherits the socket through which it gets connections, and an environment variable that marks
// all its descendants as processes of this host.
func (w *workers) start(self string) (*exec.Cmd, error) {
	workerSocket, err := w.handoff.Renew()
	if err != nil {
		return nil, err
	}
	defer workerSocket.Close()
	cmd := exec.Command(self, w.args...)
	cmd.Stdout, cmd.Stderr = w.out, w.out
	cmd.ExtraFiles = []*os.File{workerSocket}
	cmd.Env = append(os.Environ(), markOf(w.name))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for this process, which then stops the worker
	return cmd, cmd.Start()
}

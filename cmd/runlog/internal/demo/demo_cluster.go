package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
)

// demoCluster is the cluster on which `runlog demo` plays, and the names that it uses there.
type demoCluster struct {
	cli.Connection                // of the hosts
	reader         *client.Client // follows the runs
	checker        *client.Client // reads the results
	// Only a cluster that others use needs these. The agent's name keeps their hosts from taking over a run of the demo.
	idPrefix string
	agent    event.AgentName
}

// In a temporary cluster, the hosts, the reader and the checks each begin at another node.
const (
	readerNode  = 1
	checkerNode = 2
)

func temporaryCluster(nodes []supervise.Node) (*demoCluster, error) {
	reader, errReader := client.New(client.Config{Servers: []string{nodes[readerNode].URL()}, RetryFor: electionTime})
	checker, errChecker := client.New(client.Config{Servers: []string{nodes[checkerNode].URL()}, RetryFor: electionTime})
	hosts := cli.Connection{Server: strings.Split(supervise.URLs(nodes, ","), ",")}
	return &demoCluster{Connection: hosts, reader: reader, checker: checker}, errors.Join(errReader, errChecker)
}

// givenCluster connects to a cluster of the user, and chooses names that nothing else has there.
func givenCluster(ctx context.Context, t *cli.Terminal, connection cli.Connection) (*demoCluster, error) {
	cl, err := connection.ConnectToOne(ctx, t)
	if err != nil {
		return nil, err
	}
	caller, err := cl.Caller(ctx)
	if err != nil {
		return nil, err
	}
	granted, err := grantedPrefix(caller)
	if err != nil {
		return nil, err
	}
	return &demoCluster{
		Connection: connection, reader: cl, checker: cl,
		idPrefix: granted + "demo-" + strings.ToLower(rand.Text()[:10]) + "-", agent: "runlog-demo",
	}, nil
}

// grantedPrefix returns a beginning of ids under which the caller may do all that the demo does.
func grantedPrefix(caller client.Caller) (string, error) {
	if caller.Open {
		return "", nil
	}
	for _, g := range caller.Grants {
		if g.Prefix == nil {
			continue
		}
		lacks := func(verb event.Verb) bool {
			return !slices.ContainsFunc(caller.Grants, func(other event.Grant) bool {
				// A grant with Runs chooses the agent itself, so a real host could get the demo's runs.
				return other.Prefix != nil && other.Runs == nil && strings.HasPrefix(*g.Prefix, *other.Prefix) && slices.Contains(other.May, verb)
			})
		}
		if !slices.ContainsFunc([]event.Verb{event.MayRead, event.MayCreate, event.MayWrite}, lacks) {
			return *g.Prefix, nil
		}
	}
	return "", errors.New("the demo needs a key that may read, create and write under a prefix, and that fixes no values of new runs")
}

// keepsRuns reports whether the runs outlast the demo.
func (c *demoCluster) keepsRuns() bool { return c.agent != "" }

// shortestWindow is the takeover window of a run that the cluster shall end soon after its lease has expired. A run with the name of
// an agent also waits for its first host in that window.
func (c *demoCluster) shortestWindow() time.Duration {
	if c.agent == "" {
		return 0
	}
	return 3 * time.Second
}

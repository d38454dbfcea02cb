package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// agentsCmd is `runlog agents`, which lists, pauses and resumes agents, and changes their settings.
type agentsCmd struct {
	List   agentsListCmd   `cmd:"" default:"withargs" help:"List the agents with their hosts, open runs and settings. This is the default."`
	Pause  agentsPauseCmd  `cmd:"" help:"Give no more runs of an agent to hosts. Runs that have a host go on, and new ones wait."`
	Resume agentsResumeCmd `cmd:"" help:"End a pause."`
	Set    agentsSetCmd    `cmd:"" help:"Change the settings of an agent."`
}

const allPausedNotice = `All agents are paused, and so are webhooks and schedules. "runlog agents resume --all" ends this pause.`

// agentsListCmd lists the agents.
type agentsListCmd struct {
	cli.Connection
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the listing.
func (c *agentsListCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	list, err := cl.Agents(ctx)
	switch {
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSON(t.Out, list)
	}
	return printAgents(t.Out, list)
}

func printAgents(w io.Writer, list event.AgentList) error {
	if list.Paused {
		fmt.Fprintln(w, allPausedNotice)
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "AGENT\tHOSTS\tRUNNING\tWAITING\tOLDEST READY\tSETTINGS")
	for _, a := range list.Agents {
		oldest := "–"
		if a.OldestReadyMs > 0 {
			oldest = (time.Duration(a.OldestReadyMs) * time.Millisecond).Round(time.Second).String()
		}
		fmt.Fprintf(tw, "%s\t%d\t%d\t%s\t%s\t%s\n", agentCell(a.Agent), a.Hosts, a.Running, waitingCell(a.Waiting), oldest,
			cmp.Or(describeSettings(a.AgentSettings), "–"))
	}
	return tw.Flush()
}

// agentCell returns the name of an agent. It shows the empty name in quotes, as the commands take it.
func agentCell(name event.AgentName) string { return cmp.Or(cli.OneLine(string(name)), `""`) }

// waitingCell returns the number of waiting runs, and what they wait for.
func waitingCell(waiting map[event.WaitReason]int) string {
	total, parts := 0, []string(nil)
	for _, reason := range slices.Sorted(maps.Keys(waiting)) {
		if n := waiting[reason]; n > 0 {
			total, parts = total+n, append(parts, fmt.Sprintf("%s %d", cli.OneLine(string(reason)), n))
		}
	}
	if total == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%s)", total, strings.Join(parts, ", "))
}

// describeSettings returns "" if nothing is set.
func describeSettings(s event.AgentSettings) string {
	var parts []string
	if s.Paused {
		parts = append(parts, "paused")
	}
	if s.Concurrency > 0 {
		parts = append(parts, "concurrency "+strconv.Itoa(s.Concurrency))
	}
	if s.KeepWaiting {
		parts = append(parts, "keeps waiting")
	}
	return strings.Join(parts, ", ")
}

func printSettings(w io.Writer, name event.AgentName, s event.AgentSettings) {
	fmt.Fprintf(w, "agent %s: %s\n", agentCell(name), cmp.Or(describeSettings(s), "no settings"))
}

// pauseTarget has the arguments of pause and resume.
type pauseTarget struct {
	Agent *string `arg:"" optional:"" help:"The agent's name. \"\" stands for the runs without a name."`
	All   bool    `help:"The pause of all agents, webhooks and schedules. It is separate from the pauses of single agents." env:"-" file:"-"`
	cli.Connection
}

type agentsPauseCmd struct{ pauseTarget }

// Run begins the pause.
func (c *agentsPauseCmd) Run(ctx context.Context, t *cli.Terminal) error { return c.set(ctx, t, true) }

type agentsResumeCmd struct{ pauseTarget }

// Run ends the pause.
func (c *agentsResumeCmd) Run(ctx context.Context, t *cli.Terminal) error {
	return c.set(ctx, t, false)
}

func (c *pauseTarget) set(ctx context.Context, t *cli.Terminal, paused bool) error {
	// The command needs exactly one of the two: a name or --all.
	if c.All == (c.Agent != nil) {
		return cli.UsageError("name one agent, or use --all")
	}
	// ConnectToOne fails if the given addresses belong to different clusters, of which the command would change only one.
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	if c.All {
		if err := cl.PauseAgents(ctx, paused); err != nil {
			return err
		}
		printPauseOfAll(ctx, t.Out, cl, paused)
		return nil
	}
	name := event.AgentName(*c.Agent)
	s, err := cl.SetAgent(ctx, name, event.AgentPatch{Paused: &paused})
	if err != nil {
		return err
	}
	printSettings(t.Out, name, s)
	warnIfNoEffect(ctx, t, cl, name)
	return nil
}

// warnIfNoEffect warns if the pause of an agent, or its end, may have no effect: all agents are paused anyway, or the agent has
// no hosts and no open runs, so its name may be misspelled. It prints nothing if the credential lacks the permission "observe".
func warnIfNoEffect(ctx context.Context, t *cli.Terminal, cl *client.Client, name event.AgentName) {
	list, err := cl.Agents(ctx)
	if list.Paused {
		fmt.Fprintln(t.Out, allPausedNotice)
	}
	inUse := func(a event.AgentStatus) bool { return a.Agent == name && a.Hosts+a.Running+len(a.Waiting) > 0 }
	if err == nil && !slices.ContainsFunc(list.Agents, inUse) {
		fmt.Fprintln(t.Err, `This agent has no open runs and no hosts. "runlog agents" lists the names.`)
	}
}

// printPauseOfAll confirms the start or the end of the pause of all agents. After the end, it names the agents that still have
// a pause of their own.
func printPauseOfAll(ctx context.Context, w io.Writer, cl *client.Client, paused bool) {
	if paused {
		fmt.Fprintln(w, allPausedNotice)
		return
	}
	fmt.Fprintln(w, "The pause of all agents has ended.")
	list, _ := cl.Agents(ctx) // it can fail, because the command needs only the permission "operate"
	for _, a := range list.Agents {
		if a.Paused {
			fmt.Fprintf(w, "agent %s stays paused\n", agentCell(a.Agent))
		}
	}
}

// agentsSetCmd changes the settings of an agent.
type agentsSetCmd struct {
	Agent event.AgentName `arg:"" help:"The agent's name. \"\" stands for the runs without a name."`
	cli.Connection
	Concurrency string `help:"The most runs of this agent on hosts, over all hosts and tenants. none: no limit." type:"word" env:"-" file:"-" placeholder:"NUMBER"`
	KeepWaiting *bool  `negatable:"" help:"Its runs never end as lost, however long no host is alive." env:"-" file:"-"`
}

// Run changes the settings that have a flag, and prints all of them.
func (c *agentsSetCmd) Run(ctx context.Context, t *cli.Terminal) error {
	patch := event.AgentPatch{KeepWaiting: c.KeepWaiting}
	switch n, err := strconv.Atoi(c.Concurrency); {
	case c.Concurrency == "" && c.KeepWaiting == nil:
		return cli.UsageError("use --concurrency, --keep-waiting or --no-keep-waiting")
	case c.Concurrency == "": // the concurrency stays as it is
	case c.Concurrency == "none":
		patch.Concurrency = new(0) // 0 means no limit
	case err != nil || n < 1 || n > event.MaxLimit:
		return cli.UsageError(fmt.Sprintf("--concurrency must be a number from 1 to %d, or none", event.MaxLimit))
	default:
		patch.Concurrency = &n
	}
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	s, err := cl.SetAgent(ctx, c.Agent, patch)
	if err == nil {
		printSettings(t.Out, c.Agent, s)
	}
	return err
}

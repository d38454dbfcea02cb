package main

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/doctor"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/openfiles"
)

// doctorCmd checks this machine, the node of a configuration, and the cluster. This file also has `runlog serve --check`, which
// runs the same checks before a node starts.
type doctorCmd struct {
	Server []string `help:"URLs of nodes. Default: those in the node's configuration or in the access file, or the three nodes of runlog dev." type:"node" placeholder:"URL"`
	cli.CredentialFile
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the findings. It fails if there is a problem.
func (c *doctorCmd) Run(ctx context.Context, t *cli.Terminal, all *commandLine) error {
	node, err := settingsOfNode(string(all.Config))
	if err != nil {
		return cli.UsageError(err.Error())
	}
	e := doctor.Examination{Servers: c.Server}
	if e.Access, err = c.ReadAccess(); err != nil {
		return err
	}
	// Without the configuration of a node, only the limit of open files and the cluster can be checked.
	if node == nil {
		doctor.OpenFiles(&e.Report, openfiles.Own().Limit)
		if len(e.Servers) == 0 && e.Access != nil {
			e.Servers = e.Access.Servers
		}
		if len(e.Servers) == 0 {
			if e.Access != nil {
				return cli.UsageError(cli.NoServers)
			}
			// Implied says that the user has not named these servers, so it is no finding if some of them do not respond.
			e.Servers, e.Implied = cli.DevServers, true
		}
	} else if err := node.examine(ctx, &e); err != nil {
		return err
	}
	// If no server responds, that finding counts as a problem, not only as a warning.
	e.Cluster(ctx, doctor.Problem)
	if c.Output == "json" {
		err = cli.PrintJSON(t.Out, e.Report)
	} else {
		e.Report.Print(t.Out, cli.OneLine)
	}
	return errors.Join(err, failIfProblems(&e.Report))
}

// settingsOfNode returns the flags of serve, as a configuration file and the environment set them. It returns nil if they
// describe no node.
func settingsOfNode(file string) (*serveCmd, error) {
	args := []string{"serve"}
	if file != "" {
		args = append(args, "--config", file)
	}
	var cl commandLine
	_, err := newParser(&cl).Parse(args)
	// serve requires --id and --data. If neither a file nor the environment can have given both, the error only means that this
	// machine has no node.
	if err != nil && file == "" && (os.Getenv("RUNLOG_ID") == "" || os.Getenv("RUNLOG_DATA") == "") {
		return nil, nil
	}
	return &cl.Serve, err
}

// check examines the configuration, the machine and the other nodes instead of serving.
func (c *serveCmd) check(ctx context.Context, t *cli.Terminal) error {
	var e doctor.Examination
	// If no process has locked the data directory, the node is about to start. An outage is then only a warning.
	if !dirlock.Taken(c.Data) {
		e.Starting = c.ID
	}
	if err := c.examine(ctx, &e); err != nil {
		return err
	}
	e.Cluster(ctx, doctor.Warning)
	e.Report.Print(t.Out, cli.OneLine)
	return failIfProblems(&e.Report)
}

// examine adds the findings about this node. An error means that the flags are wrong.
func (c *serveCmd) examine(ctx context.Context, e *doctor.Examination) error {
	cfg, err := c.config(ctx)
	if err == nil && e.Access == nil {
		e.Access, err = c.ReadAccess()
	}
	if err != nil {
		return err
	}
	if _, err := loadPrices(c.Prices); err != nil {
		return cli.UsageError(err.Error())
	}
	// An error about the folder of --secure does not stop the checks. e.Node reports it as a finding.
	if cfg.Security.Folder, err = c.folder(slog.New(slog.DiscardHandler)); err == nil {
		err = withFlags(cfg.Security.CheckDir(c.Data))
	}
	// The last argument says whether the node should serve HTTPS.
	e.Node(ctx, &cfg, err, c.Secure != nil && !c.PlainHTTP)
	// A check must not create the archive's directory, so create is false. Taken says whether the node is running.
	if store, err := c.openArchive(false); err != nil {
		doctor.NoBucket(&e.Report, dirlock.Taken(c.Data), err)
	} else if store != nil {
		doctor.Bucket(ctx, &e.Report, store)
		doctor.ArchiveLocation(&e.Report, store, c.Data)
	}
	return nil
}

// failIfProblems returns ErrReported if there is a problem.
func failIfProblems(r *doctor.Report) error {
	if r.Count(doctor.Problem) > 0 {
		return cli.ErrReported
	}
	return nil
}

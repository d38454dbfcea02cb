package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/reference"
	"github.com/runlog/runlog/server"
)

var update = flag.Bool("update", false, "rewrite the generated pages in docs/reference")

// The committed pages for flags, routes, error codes and metrics say what the code says.
func TestGeneratedPages(t *testing.T) {
	t.Parallel()
	const command = "go test ./cmd/runlog -run GeneratedPages -update"
	pages := map[string]string{
		"flags.md":   commandReference(),
		"routes.md":  reference.Routes(),
		"errors.md":  reference.Errors(),
		"metrics.md": reference.Metrics(metricsOfNewNode(t)),
	}
	for name, text := range pages {
		path, want := "../../docs/reference/"+name, reference.Page(command, text)
		if *update {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("docs/reference/%s is missing or out of date: run %s", name, command)
		}
	}
}

// metricsOfNewNode runs a node until the end of the test, and returns its registry.
func metricsOfNewNode(t *testing.T) *prometheus.Registry {
	t.Helper()
	me := server.Member{ID: "n1"}
	for _, addr := range []*string{&me.HTTP, &me.Raft} {
		var err error
		if *addr, err = freeport.Addr(); err != nil {
			t.Fatal(err)
		}
	}
	registry := make(chan *prometheus.Registry, 1)
	cfg := server.Config{ID: me.ID, Dir: t.TempDir(), HTTPAddr: me.HTTP, RaftAddr: me.Raft, Bootstrap: []server.Member{me}}
	hooks := server.Hooks{
		DroppedLogLines: func() uint64 { return 0 },
		AdjustAPI:       func(api *gateway.Config) { registry <- api.Registry },
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- server.RunWithHooks(ctx, cfg, hooks)
	}()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	cl, err := client.New(client.Config{Servers: []string{"http://" + me.HTTP}, RetryFor: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Cluster(ctx); err != nil { // a node that serves has registered all its metrics
		t.Fatal(err)
	}
	return <-registry
}

const flagsHead = "# Commands and flags\n\n" +
	"`--help` prints the same texts. [Command line](cli.md) has the rules that all commands share.\n\n"

// commandReference returns the page with all commands and flags.
func commandReference() string {
	commands := newParser(new(commandLine)).Model.Leaves(true)
	var shared docs.SharedRows
	for _, command := range commands {
		name, flags := flagsOf(command)
		shared.Add("`"+name+"`", flags)
	}
	var b strings.Builder
	b.WriteString(flagsHead + "## Flags of most commands\n\nThe sections of the commands leave these out.\n\n")
	heads := []string{"flag", "environment", "default", "meaning"}
	b.WriteString(docs.Table(append(heads, "in all commands but"), shared.Common()))
	for _, command := range commands {
		b.WriteString(describeCommand(command, &shared))
	}
	b.WriteString("## Shared flags\n\nA command names those that it takes. ")
	b.WriteString("If a flag has several rows, the first one holds unless a later one lists the command.\n\n")
	b.WriteString(docs.Table(append(heads, "only in"), shared.Shared()))
	return b.String()
}

// flagsOf returns the name of a command and the rows of its flags, with those of its group but without the global ones.
func flagsOf(command *kong.Node) (name string, rows [][]string) {
	for node := command; node.Parent != nil; node = node.Parent {
		name = node.Name + " " + name
		for _, flag := range node.Flags {
			if !flag.Hidden {
				rows = append(rows, describeFlag(flag))
			}
		}
	}
	return strings.TrimSpace(name), rows
}

// describeCommand returns the section of a command.
func describeCommand(command *kong.Node, shared *docs.SharedRows) string {
	var arguments [][]string
	for _, arg := range command.Positional {
		usage := "`" + arg.Summary() + "`"
		arguments = append(arguments, []string{usage, "", docs.Text(arg.Default), docs.Text(arg.Help)})
	}
	name, flags := flagsOf(command)
	own, names := shared.Split(flags)
	text := fmt.Sprintf("## runlog %s\n\n%s\n\n", name, docs.Text(command.Help+" "+command.Detail))
	text += docs.Table([]string{"argument or flag", "environment", "default", "meaning"}, append(arguments, own...))
	if len(names) > 0 {
		text += "[Shared flags](#shared-flags): " + strings.Join(names, ", ") + ".\n\n"
	}
	return text
}

func describeFlag(flag *kong.Flag) []string {
	usage, byDefault, variable := flag.String(), docs.Text(flag.Default), ""
	if flag.Tag.Negatable != "" {
		usage = "--[no-]" + flag.Name
	}
	if flag.Required {
		byDefault = "required"
	}
	if len(flag.Envs) > 0 && flag.Envs[0] != "-" {
		variable = "`" + flag.Envs[0] + "`"
	}
	return []string{"`" + usage + "`", variable, byDefault, docs.Text(flag.Help)}
}

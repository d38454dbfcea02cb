package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// This file helps a user who does not know the commands: it accepts "runlog help", and explains an unknown command.

// withHelpFlag turns "help COMMAND", and an empty command line, into a use of --help.
func withHelpFlag(args []string) []string {
	switch {
	case len(args) == 0:
		return []string{"--help"}
	case args[0] == "help":
		return slices.Concat(args[1:], []string{"--help"})
	}
	return args
}

// suggestions is for commands that other programs have. The parser would suggest a similar spelling, such as stats.
var suggestions = map[string]string{
	"status": `"runlog cluster status" shows the nodes, "runlog runs" lists the runs, and "runlog doctor" finds problems`,
	"start":  `"runlog dev" starts a cluster on this machine, and "runlog serve" starts one node`,
}

// explain returns the text of a parser error. An unknown command is named as such.
func explain(err error) string {
	var parse *kong.ParseError
	word, unexpected := strings.CutPrefix(err.Error(), "unexpected argument ")
	if !unexpected || !errors.As(err, &parse) {
		return err.Error()
	}
	// group is the command that the parser had reached, such as "cluster", or nil at the top level. word can end with the parser's
	// own suggestion after a comma. If group has no subcommands (a leaf), the word is a surplus argument, and no command.
	group := parse.Context.Selected()
	if name, _, _ := strings.Cut(word, ","); group == nil && suggestions[name] != "" {
		return fmt.Sprintf("there is no command %s; %s", name, suggestions[name])
	}
	if group == nil || !group.Leaf() {
		return fmt.Sprintf("there is no command %s; --help lists the commands", word)
	}
	return err.Error()
}

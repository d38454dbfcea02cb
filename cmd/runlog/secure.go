package main

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/server/secure/pki"
)

// secureCmd has the commands that prepare a secure cluster.
type secureCmd struct {
	PKI securePKICmd `cmd:"" name:"pki" help:"Create a folder of certificates and keys for each node, or renew them."`
}

// securePKICmd creates the files that make a cluster secure.
type securePKICmd struct {
	Node    []string `help:"A node with the hosts at which others reach it, and its HTTP port if it is not 4437: n1=10.0.0.1 or n1=10.0.0.1,runlog.example.com:443. Once for each node. A repeated run needs only new nodes." type:"word" placeholder:"ID=HOST[:PORT],…"`
	Out     string   `help:"Folder for the files. Default: ${default}." default:"pki" placeholder:"DIR"`
	Remove  []string `help:"Ids of nodes that are gone: delete their folders, and create no certificates for them." type:"word" placeholder:"ID"`
	NewCA   bool     `name:"new-ca" help:"Replace the CA, in three runs. Copy the folders to the nodes after each run."`
	NewRoot bool     `help:"Replace the root key, in three runs. Copy the folders to the nodes after each run."`
}

// Run writes the files and prints what to do with them.
func (c *securePKICmd) Run(t *cli.Terminal) error {
	nodes, err := pki.ParseNodes(c.Node)
	if err != nil {
		return cli.UsageError("--node: " + err.Error())
	}
	for _, n := range nodes {
		if err := checkNodeID(n.ID); err != nil { // serve would reject it, too
			return cli.UsageError("--node: " + err.Error())
		}
	}
	if c.Out == "" {
		return cli.UsageError("--out is empty")
	}
	r, err := pki.Create(pki.Request{Dir: c.Out, Nodes: nodes, Remove: c.Remove, NewCA: c.NewCA, NewRoot: c.NewRoot, Now: time.Now()})
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Created the certificates of %s. They are valid until %s.\n\n", cli.Plural(uint64(len(r.Nodes)), "node"), r.Until.Format(time.DateOnly))
	for _, n := range r.Nodes {
		fmt.Fprintf(t.Out, "  %s/  copy it to node %s, and start the node with --secure and the name of the copy\n", cli.OneLine(filepath.Join(c.Out, n.ID)), cli.OneLine(n.ID))
	}
	fmt.Fprintf(t.Out, "\n  %s  has the root key, which may do everything. Keep it secret: RUNLOG_ACCESS=%[1]s runlog runs\n", cli.OneLine(filepath.Join(c.Out, pki.FileOperator)))
	fmt.Fprintf(t.Out, "  %s  creates further certificates. Do not copy it to the nodes\n", cli.OneLine(filepath.Join(c.Out, pki.FileAuthority)))
	printReplacementStep(t, "CA", "--new-ca", c.NewCA, r.CAStep)
	printReplacementStep(t, "root key", "--new-root", c.NewRoot, r.RootStep)
	// Warn if the CA expires within two years, unless it is being replaced already.
	if r.CAStep == 0 && r.CAUntil.Before(time.Now().AddDate(2, 0, 0)) {
		fmt.Fprintf(t.Out, "\nThe CA is valid until %s. Replace it with --new-ca.\n", r.CAUntil.Format(time.DateOnly))
	}
	return nil
}

// printReplacementStep explains step n of the three in which the CA or the root key is replaced. It prints nothing for 0, which
// means no replacement. done says that this command has done the step. Otherwise an earlier one has, and the text is a reminder.
func printReplacementStep(t *cli.Terminal, what, flag string, done bool, n int) {
	still := ""
	if !done {
		still = "The " + what + " is still being replaced. "
	}
	switch n {
	case 1:
		fmt.Fprintf(t.Out, "\n%sStep 1 of 3: the nodes will trust the old and the new %s. Copy the folders to all nodes, and %s to everybody who uses it. Then run this again with %s.\n", still, what, pki.FileOperator, flag)
	case 2:
		fmt.Fprintf(t.Out, "\n%sStep 2 of 3: the new %s is in use. Copy the folders to all nodes, and %s to everybody who uses it. Then run this again with %s.\n", still, what, pki.FileOperator, flag)
	case 3:
		fmt.Fprintf(t.Out, "\nStep 3 of 3: the old %s is removed. Copy the folders to all nodes.\n", what)
	}
}

package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
)

// keyCmd has the commands about access keys and tickets. A ticket is a short-lived credential that is made with a key.
type keyCmd struct {
	Create keyCreateCmd `cmd:"" help:"Create a key: runlog key create acme-backend --tenant acme --may read,write,create"`
	List   keyListCmd   `cmd:"" help:"List keys."`
	Rotate keyRotateCmd `cmd:"" help:"Replace the secret of a key."`
	Revoke keyRevokeCmd `cmd:"" help:"Revoke a key and everything that was created with it."`
	Ticket keyTicketCmd `cmd:"" help:"Print a ticket for a browser or an untrusted host."`
	JWK    keyJWKCmd    `cmd:"" name:"jwk" help:"Print the key of the access file as a JWK, to sign tickets in a program."`
}

// grantFlags describe what a key or ticket allows.
type grantFlags struct {
	May    []string `help:"What it allows: read, write, create, delete, keys, observe, backup, operate." type:"word" required:"" placeholder:"VERB"`
	Tenant string   `help:"For all ids that begin with this name and a colon." type:"word" placeholder:"NAME"`
	Prefix *string  `help:"For all ids with this prefix. It ends with : or /. An empty prefix means everything." placeholder:"PREFIX"`
	Thread string   `help:"For a thread and the runs in it." type:"word" placeholder:"ID"`
	Run    string   `help:"For a run." type:"word" placeholder:"ID"`
	Stream string   `help:"For a plain stream." type:"word" placeholder:"NAME"`
	Epoch  uint64   `help:"With --run: only at this epoch of the run." placeholder:"NUMBER"`
	Runs   string   `help:"With create: the values of each run that it creates, as a JSON object with agent, onBusy, limit, priority and metadata." placeholder:"JSON"`
}

// grants returns the grants of the flags. A grant is a list of verbs, and the object to which they apply: a prefix, a thread, a run
// or a stream. The verbs keys, observe, backup and operate apply to the whole cluster, so they get a second grant without an object.
func (f *grantFlags) grants() ([]event.Grant, error) {
	object, err := f.object()
	if err != nil {
		return nil, err
	}
	var whole event.Grant
	for _, v := range f.May {
		if verb := event.Verb(v); verb.Whole() {
			whole.May = append(whole.May, verb)
		} else {
			object.May = append(object.May, verb)
		}
	}
	var grants []event.Grant
	switch {
	case len(object.May) > 0:
		grants = append(grants, object)
	// The user has named an object, but no verb applies to it. The key would allow more than the user expects.
	case isLimitedGrant(object) && len(whole.May) > 0:
		return nil, cli.UsageError(strings.Join(f.May, ",") + " always applies to the whole cluster: leave out --tenant and the other limits")
	}
	if len(whole.May) > 0 {
		grants = append(grants, whole)
	}
	if err := event.CheckGrants(grants); err != nil {
		return nil, cli.UsageError("the flags " + err.Error())
	}
	return grants, nil
}

// object returns a grant with the object of the flags, and without verbs.
func (f *grantFlags) object() (event.Grant, error) {
	object := event.Grant{Prefix: f.Prefix, Thread: event.ThreadID(f.Thread), Run: event.RunID(f.Run), Stream: event.StreamName(f.Stream)}
	if f.Tenant != "" {
		if f.Prefix != nil {
			return event.Grant{}, cli.UsageError("--tenant and --prefix cannot be used together")
		}
		prefix := strings.TrimSuffix(f.Tenant, ":") + ":"
		object.Prefix = &prefix
	}
	if f.Epoch > 0 {
		object.Epoch = (*event.Epoch)(&f.Epoch)
	}
	if f.Runs != "" {
		var err error
		if object.Runs, err = fixedRuns(f.Runs); err != nil {
			return event.Grant{}, err
		}
	}
	return object, nil
}

func isLimitedGrant(g event.Grant) bool {
	return g.Prefix != nil || g.Thread != "" || g.Run != "" || g.Stream != "" || g.Epoch != nil || g.Runs != nil
}

// fixedRuns parses --runs: the values that each run gets which the key creates. It wraps the JSON in a minimal grant, so that
// [event.ParseGrants] checks it.
func fixedRuns(text string) (*event.FixedRuns, error) {
	if !json.Valid([]byte(text)) {
		return nil, cli.UsageError(`--runs must be a JSON object, such as {"agent":"support"}`)
	}
	grants, err := event.ParseGrants([]byte(`[{"may":["create"],"prefix":"","runs":` + text + `}]`))
	if err != nil {
		return nil, cli.UsageError("the flags " + err.Error())
	}
	return grants[0].Runs, nil
}

type keyCreateCmd struct {
	Name string `arg:"" help:"A name for people, such as acme-backend."`
	cli.Connection
	grantFlags
	Expires time.Duration `help:"How long the key is valid, such as 720h. Default: until it is revoked." placeholder:"DURATION"`
	Output  string        `short:"o" env:"-" help:"Write an access file for the program, with the servers and the CA. Default: print the key." placeholder:"FILE"`
}

// Run creates a key and prints it, or writes it to a new file.
func (c *keyCreateCmd) Run(ctx context.Context, t *cli.Terminal) (err error) {
	grants, err := c.grants()
	if err != nil {
		return err
	}
	if c.Expires < 0 {
		return cli.UsageError("--expires must not be negative")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	var file *os.File
	if c.Output != "" { // first, so that no key is lost because the file cannot be written
		if file, err = os.OpenFile(c.Output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, file.Close()) }()
	}
	id, key, err := cl.CreateKey(ctx, client.NewKey{Name: c.Name, Grants: grants, Life: c.Expires})
	if err != nil {
		if file != nil {
			err = errors.Join(err, os.Remove(c.Output))
		}
		return err
	}
	if file == nil {
		fmt.Fprintln(t.Out, key)
		fmt.Fprintf(t.Err, "This is the only time that the key %s is shown.\n", id)
		return nil
	}
	callerAccess, err := c.ReadAccess()
	if err != nil {
		return err
	}
	access := client.Access{Servers: c.Server, Key: key}
	if callerAccess != nil {
		access.CA = callerAccess.CA
	}
	if err := cli.PrintJSON(file, access); err != nil {
		return err
	}
	fmt.Fprintf(t.Err, "The key %s is in %s.\n", id, cli.OneLine(c.Output))
	return nil
}

type keyListCmd struct {
	cli.Connection
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run lists the keys that the caller may see.
func (c *keyListCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	keys, err := cl.Keys(ctx)
	if err != nil {
		return err
	}
	if c.Output == "json" {
		return cli.PrintJSON(t.Out, keys)
	}
	table := newKeyTable(t.Out)
	for _, k := range keys {
		table.add(k.ID, k.Name, k.ExpiresAt, k.Grants)
	}
	return table.Flush()
}

// keyTable prints access keys for people.
type keyTable struct{ *tabwriter.Writer }

func newKeyTable(w io.Writer) keyTable {
	t := keyTable{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	fmt.Fprintln(t, "ID\tNAME\tEXPIRES\tGRANTS")
	return t
}

func (t keyTable) add(id event.KeyID, name string, expiresAt *event.Time, grants []event.Grant) {
	expires := "never"
	if expiresAt != nil {
		expires = time.UnixMilli(int64(*expiresAt)).UTC().Format(time.DateTime)
	}
	texts := make([]string, len(grants))
	for i := range grants {
		texts[i] = grants[i].String()
	}
	fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", id, cli.OneLine(name), expires, cli.OneLine(strings.Join(texts, "; ")))
}

type keyRotateCmd struct {
	ID string `arg:"" help:"The id of the key."`
	cli.Connection
	Grace time.Duration `help:"How long the old key stays valid. 0s: it and all its tickets become invalid at once." default:"24h"`
}

// Run prints the new key.
func (c *keyRotateCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Grace < 0 {
		return cli.UsageError("--grace must not be negative")
	}
	// ConnectToOne fails if the addresses belong to different clusters, of which the command would change only one.
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	key, err := cl.RotateKey(ctx, event.KeyID(c.ID), c.Grace)
	if err != nil {
		return withKeyHint(err)
	}
	fmt.Fprintln(t.Out, key)
	return nil
}

type keyRevokeCmd struct {
	ID string `arg:"" help:"The id of the key."`
	cli.Connection
}

// Run revokes a key.
func (c *keyRevokeCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	if err := cl.RevokeKey(ctx, event.KeyID(c.ID)); err != nil {
		return withKeyHint(err)
	}
	fmt.Fprintf(t.Err, "The key %s is revoked, with its tickets, the keys that it created, and its subscriptions.\n", cli.OneLine(c.ID))
	return nil
}

// withKeyHint says where the ids are: people often write the name of a key.
func withKeyHint(err error) error {
	if errors.Is(err, event.ErrKeyNotFound) {
		return fmt.Errorf("%w. \"runlog key list\" shows the ids of the keys", err)
	}
	return err
}

type keyTicketCmd struct {
	cli.Connection
	grantFlags
	Expires time.Duration `help:"How long the ticket is valid, at most 24h." default:"1h"`
	Subject string        `help:"A name for the audit log." type:"word" placeholder:"NAME"`
}

// Run prints a ticket.
func (c *keyTicketCmd) Run(ctx context.Context, t *cli.Terminal) error {
	grants, err := c.grants()
	if err != nil {
		return err
	}
	if c.Expires <= 0 || c.Expires > 24*time.Hour {
		return cli.UsageError("--expires must be more than 0 and at most 24h")
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	ticket, _, err := cl.CreateTicket(ctx, client.NewTicket{Grants: grants, Life: c.Expires, Subject: c.Subject})
	if err != nil {
		return err
	}
	fmt.Fprintln(t.Out, ticket)
	return nil
}

type keyJWKCmd struct{ cli.CredentialFile }

// Run prints the key in the form of RFC 8037.
func (c *keyJWKCmd) Run(t *cli.Terminal) error {
	access, err := c.ReadAccess()
	if err != nil {
		return err
	}
	if access == nil {
		return cli.UsageError("--access is needed: the file with the key")
	}
	// Only one of the two fields is set. If the file has only a credential and no JSON, that is in Ticket, even if it is a key.
	key, err := accesskey.Parse(strings.TrimSpace(access.Key + access.Ticket))
	if err != nil {
		return fmt.Errorf("the credential in %s %w", cli.OneLine(c.Access), err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	public := key.Public()
	return cli.PrintJSON(t.Out, struct {
		KeyType string `json:"kty"`
		Curve   string `json:"crv"`
		Alg     string `json:"alg"`
		KeyID   string `json:"kid"`
		X       string `json:"x"`
		D       string `json:"d"`
	}{"OKP", "Ed25519", "EdDSA", string(key.ID), encode(public[:]), encode(key.Private.Seed())})
}

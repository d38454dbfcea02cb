package event

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// MaxGrants is how many grants a key has at most.
const MaxGrants = 16

// Verb is what a grant allows.
type Verb string

// The verbs. Write, create and delete include read. The last four apply to the whole cluster and take no object.
const (
	MayRead    Verb = "read"
	MayWrite   Verb = "write"
	MayCreate  Verb = "create"
	MayDelete  Verb = "delete"
	MayKeys    Verb = "keys"
	MayObserve Verb = "observe"
	MayBackup  Verb = "backup"
	MayOperate Verb = "operate"
)

// Verbs lists all verbs. Their positions are stored and must stay stable.
var Verbs = []Verb{MayRead, MayWrite, MayCreate, MayDelete, MayKeys, MayObserve, MayBackup, MayOperate}

// Whole reports whether the verb applies to the whole cluster.
func (v Verb) Whole() bool { return slices.Index(Verbs, v) >= slices.Index(Verbs, MayKeys) }

// Grant is one permission: verbs, and the object that they apply to. Its JSON is part of the API. Grants belong to an access key,
// or to a ticket, which is a short-lived credential with a part of a key's permissions.
type Grant struct {
	May []Verb `json:"may"`
	// Prefix covers everything whose id begins with it. It ends with ":" or "/", or is empty. nil: another object is
	// named.
	Prefix *string    `json:"prefix,omitempty"`
	Thread ThreadID   `json:"thread,omitempty"` // the thread, and the runs in it
	Run    RunID      `json:"run,omitempty"`
	Stream StreamName `json:"stream,omitempty"` // a plain stream
	// Epoch is the only epoch at which the grant writes to the run. nil: no limit.
	Epoch *Epoch `json:"epoch,omitempty"`
	// Runs fixes values of the runs that the grant creates. nil: the caller chooses.
	Runs *FixedRuns `json:"runs,omitempty"`
}

// String describes the grant, such as "read,write on acme:".
func (g Grant) String() string {
	if runs := g.Runs; runs != nil {
		g.Runs = nil
		return g.String() + " with runs " + runs.String()
	}
	text := joinVerbs(g.May)
	switch {
	case g.Prefix != nil && *g.Prefix == "":
		return text + " on everything"
	case g.Prefix != nil:
		return text + " on " + *g.Prefix
	case g.Thread != "":
		return text + " on thread " + string(g.Thread)
	case g.Epoch != nil:
		return fmt.Sprintf("%s on run %s at epoch %d", text, g.Run, *g.Epoch)
	case g.Run != "":
		return text + " on run " + string(g.Run)
	case g.Stream != "":
		return text + " on stream " + string(g.Stream)
	}
	return text
}

func joinVerbs(list []Verb) string {
	text := make([]string, len(list))
	for i, v := range list {
		text[i] = string(v)
	}
	return strings.Join(text, ",")
}

// ParseGrants reads a JSON array of grants. An unknown field is an error, because its author may have meant it as a restriction.
// The texts of the errors have no subject: the caller puts one before them, such as "the ticket's grants".
func ParseGrants(raw []byte) ([]Grant, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	var grants []Grant
	if err := d.Decode(&grants); err != nil {
		if field, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
			return nil, fmt.Errorf("have the unknown field %s; a grant has may, and prefix, thread, run or stream. It can have runs, with agent, onBusy, limit, priority and metadata", field)
		}
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			// The path begins with the index of the grant.
			if field := strings.TrimLeft(wrong.Field, "0123456789."); strings.HasPrefix(field, "runs") {
				return nil, fmt.Errorf("have a wrong type in %s", field)
			}
		}
		return nil, errors.New("must be an array of grants, such as [{\"may\":[\"read\"],\"prefix\":\"acme:\"}]")
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("must be one array of grants")
	}
	// checkUnsetRuns rejects a null in runs, which the decoder cannot tell from a missing field.
	return grants, cmp.Or(checkUnsetRuns(raw), CheckGrants(grants))
}

// CheckGrants returns the reason why a key or a ticket cannot have these grants, or nil.
func CheckGrants(grants []Grant) error {
	if len(grants) == 0 || len(grants) > MaxGrants {
		return fmt.Errorf("must have 1 to %d grants", MaxGrants)
	}
	for i := range grants {
		if err := grants[i].check(); err != nil {
			return fmt.Errorf("have a grant that is not valid (number %d): %w", i+1, err)
		}
	}
	return nil
}

func (g *Grant) check() error {
	if err := g.checkVerbs(); err != nil {
		return err
	}
	if g.Epoch != nil && (g.Run == "" || *g.Epoch == 0 || *g.Epoch > Epoch(MaxOffset)) {
		return errors.New("an epoch needs a run, and is at least 1")
	}
	if g.Runs != nil {
		if !slices.Contains(g.May, MayCreate) || g.Prefix == nil && g.Thread == "" {
			return errors.New("runs needs create on a prefix or a thread")
		}
		if err := g.Runs.check(); err != nil {
			return err
		}
	}
	return g.checkObject()
}

// checkVerbs checks the list of verbs, and that the grant names as many objects as each verb takes.
func (g *Grant) checkVerbs() error {
	objects := 0
	for _, named := range []bool{g.Prefix != nil, g.Thread != "", g.Run != "", g.Stream != ""} {
		if named {
			objects++
		}
	}
	if len(g.May) == 0 {
		return errors.New("may is empty")
	}
	for i, v := range g.May {
		switch {
		case !slices.Contains(Verbs, v):
			return fmt.Errorf("may has an unknown verb; the verbs are %s", joinVerbs(Verbs))
		case slices.Contains(g.May[:i], v):
			return errors.New("may has a verb twice")
		case v.Whole() && objects > 0:
			return fmt.Errorf("%s takes no object", v)
		case !v.Whole() && objects != 1:
			return fmt.Errorf("%s needs exactly one of prefix, thread, run and stream", v)
		}
	}
	return nil
}

// checkObject checks the name of the grant's object, if it has one.
func (g *Grant) checkObject() error {
	switch {
	case g.Prefix != nil:
		return checkPrefix(*g.Prefix)
	case g.Thread != "":
		return CheckID("thread", string(g.Thread))
	case g.Run != "":
		return CheckID("run", string(g.Run))
	case g.Stream != "":
		return CheckStreamName(string(g.Stream))
	}
	return nil
}

// checkPrefix rejects a prefix that ends inside a part of an id: "acme" would also cover "acme2:…".
func checkPrefix(p string) error {
	if p == "" {
		return nil
	}
	if !strings.HasSuffix(p, ":") && !strings.HasSuffix(p, "/") {
		return errors.New(`a prefix must end with ":" or "/", or be empty`)
	}
	return CheckStreamName(p) // the longest ids are names of streams
}

// Tenant returns the part of an id up to and including its first ":". An id without ":" has no tenant.
func Tenant[T ~string](id T) string { return string(id[:strings.IndexByte(string(id), ':')+1]) }

package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/internal/textfile"
)

// ConfigFile is the path of a JSON file with flags, for example {"id": "n1", "data": "/var/lib/runlog"}. A list
// or a table may be a JSON array or object, or the string that the flag takes.
type ConfigFile string

// BeforeResolve gives the file's values to the parser.
func (f ConfigFile) BeforeResolve(app *kong.Kong, ctx *kong.Context, trace *kong.Path) error {
	path := string(ctx.FlagValue(trace.Flag).(ConfigFile))
	values, err := readConfig(path)
	if err != nil {
		return err
	}
	ctx.AddResolver(&fileResolver{path: path, values: values})
	return nil
}

// readConfig reads the fields of a configuration file. Numbers keep their text.
func readConfig(path string) (map[string]any, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := textfile.ReadAll(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if !json.Valid(b) {
		err = json.Unmarshal(b, new(any)) // returns the reason
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			before := b[:max(syntax.Offset-1, 0)] // without the wrong byte: if it is a line break, it must not count
			return nil, fmt.Errorf("%s, line %d: %w", path, 1+bytes.Count(before, []byte("\n")), err)
		}
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	values := map[string]any{}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&values); err != nil {
		return nil, fmt.Errorf("%s must contain a JSON object of flags: %w", path, err)
	}
	return values, nil
}

// fileResolver gives the flags their values from the file. An environment variable has priority.
type fileResolver struct {
	path   string
	values map[string]any
}

// Validate rejects a key that is not a flag of any command, because it is probably misspelled.
func (r *fileResolver) Validate(app *kong.Application) error {
	known := map[string]bool{}
	err := kong.Visit(app, func(node kong.Visitable, next kong.Next) error {
		if flag, ok := node.(*kong.Flag); ok {
			known[flag.Name] = true
		}
		return next(nil)
	})
	if err != nil {
		return err
	}
	// null would count as "not set", and the node would then run without access control.
	if folder, ok := r.values["secure"]; ok && folder == nil {
		return fmt.Errorf("%s: \"secure\" is null; that must not turn access control off. Name the folder, or remove the field", r.path)
	}
	for key := range r.values {
		if !known[key] || key == "config" {
			return fmt.Errorf("%s: there is no flag %q", r.path, key)
		}
	}
	return nil
}

// Resolve returns the file's value for a flag, or nil. It returns numbers as text, so that they are checked as
// on the command line. For example, a duration needs its unit.
func (r *fileResolver) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	// One file serves all commands. A flag with the tag file:"-" takes no value from it, because the same name can be meant for
	// another command. For example, a filter must not come from the file.
	if flag.Tag.Get("file") == "-" {
		return nil, nil
	}
	for _, name := range flag.Envs {
		if _, ok := os.LookupEnv(name); ok {
			return nil, nil
		}
	}
	switch v := r.values[flag.Name].(type) {
	case []any:
		parts := make([]string, len(v))
		for i, e := range v {
			parts[i] = fmt.Sprint(e)
		}
		return strings.Join(parts, ","), nil
	case json.Number:
		return v.String(), nil
	default:
		return v, nil
	}
}

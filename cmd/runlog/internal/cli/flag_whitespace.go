package cli

import (
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/event"
)

// Trimming returns the options that remove white space around ids, addresses, durations, numbers and the
// elements of lists. Such white space often comes from files, variables and lists, and would otherwise become
// part of an id. Paths and free text are not changed. A string or a list of strings is trimmed if its tag says
// type:"word". With type:"node" it is a list of nodes, and each can also be the address of the node's web UI.
func Trimming() kong.Option {
	defaults := kong.NewRegistry().RegisterDefaults()
	options := []kong.Option{
		kong.NamedMapper("word", trimmed(defaults)),
		kong.NamedMapper("node", kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
			if err := trimmed(defaults)(ctx, target); err != nil {
				return err
			}
			for i := range target.Len() {
				target.Index(i).SetString(withoutUIPath(target.Index(i).String()))
			}
			return nil
		})),
	}
	for _, t := range []reflect.Type{
		reflect.TypeFor[time.Duration](), reflect.TypeFor[event.RunID](), reflect.TypeFor[event.ThreadID](), reflect.TypeFor[event.HolderID](),
	} {
		options = append(options, kong.TypeMapper(t, trimmed(defaults)))
	}
	for _, k := range []reflect.Kind{reflect.Int, reflect.Int64, reflect.Uint64} {
		options = append(options, kong.KindMapper(k, trimmed(defaults)))
	}
	return kong.OptionFunc(func(k *kong.Kong) error {
		for _, o := range options {
			if err := o.Apply(k); err != nil {
				return err
			}
		}
		return nil
	})
}

// trimmed decodes a value without the white space around it.
func trimmed(defaults *kong.Registry) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		// A single value is trimmed before it is decoded, so that " 5s" is a duration. A list is split by the default decoder first,
		// and its elements are trimmed afterwards.
		if t := ctx.Scan.Peek(); target.Kind() != reflect.Slice {
			if s, ok := t.Value.(string); ok {
				ctx.Scan.Pop()
				t.Value = strings.TrimSpace(s)
				ctx.Scan.PushToken(t)
			}
		}
		if err := defaults.ForType(target.Type()).Decode(ctx, target); err != nil || target.Kind() != reflect.Slice {
			return err
		}
		for i := range target.Len() {
			target.Index(i).SetString(strings.TrimSpace(target.Index(i).String()))
		}
		return nil
	}
}

// withoutUIPath removes the path of the web UI from a node's URL. People copy that address from the browser.
func withoutUIPath(server string) string {
	u, err := url.Parse(server)
	if err != nil || u.Path != "/ui" && !strings.HasPrefix(u.Path, "/ui/") {
		return server
	}
	return u.Scheme + "://" + u.Host
}

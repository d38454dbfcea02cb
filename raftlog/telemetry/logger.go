package telemetry

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// logger writes the logs of hashicorp's libraries to slog.
type logger struct {
	out     *slog.Logger
	name    string
	implied []any
}

// Logger returns a logger for hashicorp's libraries that writes to out.
func Logger(out *slog.Logger) hclog.Logger { return &logger{out: out} }

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelError
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Info, hclog.NoLevel:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

func (h *logger) enabled(l hclog.Level) bool {
	return h.out.Enabled(context.Background(), slogLevel(l))
}

// Log writes one line. Arguments of type hclog.Format are formatted here, only if the level is enabled.
func (h *logger) Log(l hclog.Level, msg string, args ...any) {
	// Some errors of the libraries are harmless, and get a lower level.
	l = adjustLevel(l, msg, args)
	if !h.enabled(l) {
		return
	}
	args = withoutSelf(args)
	for i, a := range args {
		switch a := a.(type) {
		case hclog.Format:
			args[i] = slog.StringValue(fmt.Sprintf(a[0].(string), a[1:]...))
		case hclog.Quote:
			args[i] = string(a)
		}
	}
	h.out.Log(context.Background(), slogLevel(l), msg, args...)
}

// withoutSelf removes the argument with the *raft.Raft that Raft adds to some lines. JSON would show it as {}. In one line it
// also has the key "node", under which each line already has the node's id.
func withoutSelf(args []any) []any {
	for i := 1; i < len(args); i += 2 {
		if _, self := args[i].(*raft.Raft); self {
			return slices.Concat(args[:i-1], args[i+1:])
		}
	}
	return args
}

func (h *logger) Trace(msg string, args ...any) { h.Log(hclog.Trace, msg, args...) }
func (h *logger) Debug(msg string, args ...any) { h.Log(hclog.Debug, msg, args...) }
func (h *logger) Info(msg string, args ...any)  { h.Log(hclog.Info, msg, args...) }
func (h *logger) Warn(msg string, args ...any)  { h.Log(hclog.Warn, msg, args...) }
func (h *logger) Error(msg string, args ...any) { h.Log(hclog.Error, msg, args...) }

func (h *logger) IsTrace() bool { return h.enabled(hclog.Trace) }
func (h *logger) IsDebug() bool { return h.enabled(hclog.Debug) }
func (h *logger) IsInfo() bool  { return h.enabled(hclog.Info) }
func (h *logger) IsWarn() bool  { return h.enabled(hclog.Warn) }
func (h *logger) IsError() bool { return h.enabled(hclog.Error) }

func (h *logger) ImpliedArgs() []any { return h.implied }

func (h *logger) With(args ...any) hclog.Logger {
	implied := append(h.implied[:len(h.implied):len(h.implied)], args...)
	return &logger{h.out.With(args...), h.name, implied}
}

func (h *logger) Name() string { return h.name }

func (h *logger) Named(name string) hclog.Logger {
	if h.name != "" {
		name = h.name + "." + name
	}
	return h.ResetNamed(name)
}

func (h *logger) ResetNamed(name string) hclog.Logger { return &logger{h.out, name, h.implied} }

// SetLevel does nothing, because the slog handler has the level.
func (h *logger) SetLevel(hclog.Level) {}

func (h *logger) GetLevel() hclog.Level {
	for _, l := range []hclog.Level{hclog.Debug, hclog.Info, hclog.Warn} {
		if h.enabled(l) {
			return l
		}
	}
	return hclog.Error
}

func (h *logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return log.New(h.StandardWriter(nil), "", 0)
}

func (h *logger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return lineWriter{h} }

type lineWriter struct{ h *logger }

func (w lineWriter) Write(p []byte) (int, error) {
	w.h.Info(strings.TrimRight(string(p), "\n"))
	return len(p), nil
}

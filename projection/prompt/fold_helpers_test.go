package prompt

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

func foldAll(kind projection.Kind, rs []event.Record) projection.Fold {
	f := projection.New(kind)
	for _, r := range rs {
		f.Apply(r)
	}
	return f
}

func foldRaw(events ...string) projection.Fold {
	f := projection.New(projection.KindTranscript)
	for _, raw := range events {
		f.Apply(event.Record{Raw: []byte(raw)})
	}
	return f
}

func snapshotOf(messages ...string) projection.Fold {
	return foldRaw(`{"type":"MESSAGES_SNAPSHOT","messages":[` + strings.Join(messages, ",") + `]}`)
}

// foldThread processes the events of a thread. Each RUN_STARTED begins a run, and its offsets start at 0.
func foldThread(kind projection.Kind, rs []event.Record) projection.Fold {
	f := projection.New(kind)
	n, first := 0, 0
	for i, r := range rs {
		if bytes.Contains(r.Raw, []byte(`"RUN_STARTED"`)) {
			n++
			first = i
			projection.BeginRun(f, event.RunID(fmt.Sprintf("r%d", n)))
		}
		r.Offset -= event.Offset(first)
		f.Apply(r)
	}
	return f
}

package fsm

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
)

// A size that is too low fills the receiver's disk. One that is too high keeps it from catching up.
func TestExportBytesAreThoseOfTheExport(t *testing.T) {
	t.Parallel()
	m, _ := archiving(t)
	addTurns := func(prefix string) {
		for i := range 20 {
			text := make([]byte, 20_000)
			rand.Read(text)
			m.addTurn(t, event.RunID(fmt.Sprint(prefix, i)), hex.EncodeToString(text))
		}
	}
	addTurns("archived") // the export has only pointers to these
	m.archiveAll(t)
	addTurns("local")

	var export bytes.Buffer
	must(m.Export(t.Context(), &export))
	export.Next(len("RUNLOGX1"))
	content := must(zstd.NewReader(&export))
	defer content.Close()
	want := uint64(must(io.Copy(io.Discard, content)))
	if got := must(m.ExportBytes(t.Context())); got < want*95/100 || got > want*105/100 {
		t.Errorf("the estimate is %d bytes, and the export has %d", got, want)
	}
}

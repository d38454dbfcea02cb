package tail

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// BenchmarkFrame measures how a tail encodes a record.
func BenchmarkFrame(b *testing.B) {
	rec := event.Record{Offset: 123456, Raw: []byte(`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"` + strings.Repeat("x", 240) + `"}`)}
	buf := make([]byte, 0, 1024)
	b.SetBytes(int64(len(rec.Raw)))
	b.ReportAllocs()
	for b.Loop() {
		buf = appendSSE(buf[:0], &rec)
	}
}

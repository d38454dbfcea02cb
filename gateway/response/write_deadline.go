package response

import (
	"io"
	"net/http"
	"time"
)

// writeBytes is how much a client must accept within one time limit. So a large response can take longer than a
// small one.
const writeBytes = 256 << 10

// Write writes b to a client, in parts of writeBytes. The client must accept each part within the timeout.
func Write(w io.Writer, rc *http.ResponseController, b []byte, timeout time.Duration) error {
	for {
		n := min(len(b), writeBytes)
		_ = rc.SetWriteDeadline(time.Now().Add(timeout)) // writers in tests have no deadlines
		if _, err := w.Write(b[:n]); err != nil {
			return err
		}
		if b = b[n:]; len(b) == 0 {
			return nil
		}
	}
}

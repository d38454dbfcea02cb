package apitest

import (
	"encoding/base64"
	"math/rand/v2"
	"testing"

	"github.com/runlog/runlog/gateway/attachment"
)

func TestAPhotoTravelsInAboutItsOwnSize(t *testing.T) {
	t.Parallel()
	h := start(t)
	photo := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(photo) // it never fails
	text := base64.StdEncoding.EncodeToString(photo)
	h.must(201, "POST", "/v1/runs", `{"threadId":"t","input":{"messages":[{"id":"u","role":"user","content":"`+text+`"}]}}`)
	r := h.must(200, "GET", "/v1/threads/t/attachments?digests="+attachment.Digest([]byte(text)), "", "Accept-Encoding", "gzip, zstd")
	if size := len(r.body); size < len(photo) || size > len(photo)*105/100 {
		t.Errorf("%d bytes for a photo of %d", size, len(photo))
	}
}

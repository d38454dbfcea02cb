package gateway

import (
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"

	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
)

// compress returns next with compressed JSON responses (gzip or zstd) for clients that accept them.
func compress(next http.Handler) (http.Handler, error) {
	usual, err := compressWith(next, gzip.BestSpeed, true)
	if err != nil {
		return nil, err
	}
	// The fast levels find no repeated text in the base64 of a photo, and leave it as it is. Huffman codes save a quarter.
	attachments, err := compressWith(next, gzip.HuffmanOnly, false)
	if err != nil {
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/attachments") {
			attachments.ServeHTTP(w, r)
			return
		}
		usual.ServeHTTP(w, r)
	}), nil
}

func compressWith(next http.Handler, gzipLevel int, offersZstd bool) (http.Handler, error) {
	wrap, err := gzhttp.NewWrapper(
		gzhttp.EnableZstd(offersZstd),
		gzhttp.CompressionLevel(gzipLevel),
		gzhttp.SuffixETag(request.CompressedETag), // a compressed response needs its own strong ETag
	)
	if err != nil {
		return nil, err
	}
	return wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(&jsonCompressor{ResponseWriter: flow.Unwrap(w), compressor: w}, r)
	})), nil
}

// jsonCompressor passes only JSON responses through the compressor. The compressor keeps the first bytes of every response in
// a buffer. A live response would stall there, and events that are written directly to the connection would overtake them.
type jsonCompressor struct {
	http.ResponseWriter // where the response goes
	compressor          http.ResponseWriter
}

// WriteHeader chooses where the response goes. Gin always calls it before the first write.
func (w *jsonCompressor) WriteHeader(status int) {
	if kind, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";"); kind == "application/json" || kind == "application/problem+json" {
		w.ResponseWriter = w.compressor
	}
	w.ResponseWriter.WriteHeader(status)
}

// Flush implements http.Flusher, which Gin needs.
func (w *jsonCompressor) Flush() {
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the next write reports a broken connection
}

// Unwrap returns the next writer, for http.ResponseController.
func (w *jsonCompressor) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// wantsCompression reports whether the response to a request may be worth compressing. Others need not pay for the wrappers:
// responses to writes are too small, and streams are never compressed.
func wantsCompression(r *http.Request) bool {
	return r.Method == http.MethodGet && len(r.Header["Accept-Encoding"]) > 0 && request.AcceptedForm(r.Header) == request.FormJSON
}

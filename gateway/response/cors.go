package response

import "net/http"

// What web pages of other origins can send and read (Fetch, "CORS protocol").
var (
	anyOrigin   = []string{"*"}
	pageMethods = []string{"GET, POST, PUT, PATCH, DELETE, HEAD, OPTIONS"}
	pageSends   = []string{"Accept, Authorization, Cache-Control, Content-Type, Expected-Offset, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, " +
		"Prefer, Producer-Epoch, Producer-Id, Producer-Seq, Run-Epoch, Run-Holder, Run-Lease-Ms, Run-Takeover-Ms, Run-Thread, Runlog-Client-Level, " +
		"Runlog-Now, Runlog-Path, Stream-Closed, Stream-Expires-At, Stream-Fork-Offset, Stream-Fork-Sub-Offset, Stream-Forked-From, Stream-Seq, Stream-TTL"}
	pageSees = []string{"Allow, Content-Encoding, Content-Type, ETag, Location, Producer-Epoch, Producer-Expected-Seq, Producer-Received-Seq, " +
		"Producer-Seq, Retry-After, Run-Epoch, Runlog-Token, Stream-Closed, Stream-Cursor, Stream-Expires-At, Stream-Next-Offset, " +
		"Stream-SSE-Data-Encoding, Stream-TTL, Stream-Up-To-Date, Vary"}
)

// AllowPages lets web pages of an origin read the response. "" allows every origin. If the response already names
// an origin, that one stays.
func AllowPages(h http.Header, origin string) {
	if h["Access-Control-Allow-Origin"] == nil {
		h["Access-Control-Allow-Origin"] = anyOrigin
		if origin != "" {
			h["Access-Control-Allow-Origin"] = []string{origin}
		}
	}
	h["Access-Control-Expose-Headers"] = pageSees
}

// AllowRequests tells a browser which requests pages can send.
func AllowRequests(h http.Header) {
	h["Access-Control-Allow-Methods"] = pageMethods
	h["Access-Control-Allow-Headers"] = pageSends
}

package gateway

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
)

// Time and size limits of the server. Tails and long polls replace the first two with a time limit for each
// write.
const (
	readTimeout       = 30 * time.Second // for a whole request with its body
	writeTimeout      = 60 * time.Second // from the end of a request's header to the end of the response
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 32 << 10
)

// NewServer returns an http.Server for the API. It has time limits for everything that a client could
// otherwise keep open for ever. On a loopback address it accepts only web pages of loopback origins and of the
// given origins.
func NewServer(h http.Handler, logger *slog.Logger, origins ...Origin) *http.Server {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &http.Server{
		Handler:           newOriginGuard(h, logger, origins),
		BaseContext:       markLoopback,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       connContext,
		// net/http reports only broken client connections here.
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
}

// connContext prepares a new connection, and returns the context for its requests. withSocket lets a request find its socket.
// flow.ConnContext limits what the kernel buffers for a slow reader. request.WithClient ends the context when the client leaves.
func connContext(ctx context.Context, c net.Conn) context.Context {
	return request.WithClient(flow.ConnContext(withSocket(ctx, c), c), c)
}

// Listener returns a listener for the server of [NewServer], on which single appends cost less processor time, and
// readers that vanish cost less memory.
func Listener(l net.Listener) net.Listener { return request.Listener(l) }

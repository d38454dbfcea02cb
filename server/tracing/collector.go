package tracing

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/runlog/runlog/internal/sleep"
)

// collector sends spans with OTLP over HTTP. It implements otlptrace.Client. docs/adr/0018-libraries.md says why it is not
// OpenTelemetry's own client.
type collector struct {
	url      *url.URL // only its host may be logged: the other parts can have secrets
	header   http.Header
	http     http.Client
	lifetime context.Context // ends when the tracer is closed, and with it all attempts
	logger   *slog.Logger
	// busyUntil is the end of the last Retry-After, in Unix milliseconds.
	busyUntil atomic.Int64
}

var _ otlptrace.Client = (*collector)(nil)

const (
	// requestBytes is below 1 MiB, the default limit of nginx.
	requestBytes = 1_000_000
	// retryFor limits the time of the attempts to send one request. Only the leader exports the traces of runs, and after this
	// time it checks again whether it still leads.
	retryFor = 30 * time.Second
	// The pause between two attempts doubles from firstPause to longestPause.
	firstPause   = 500 * time.Millisecond
	longestPause = 5 * time.Second
)

// newCollector returns a client for the collector at base, with the settings of the environment.
func newCollector(open context.Context, base string, logger *slog.Logger) (*collector, error) {
	u, err := endpointSetting(base, logger)
	if err != nil {
		return nil, err
	}
	header, err := headerSetting()
	if err != nil {
		return nil, err
	}
	header.Set("Content-Type", "application/x-protobuf")
	if strings.EqualFold(setting("COMPRESSION"), "gzip") {
		header.Set("Content-Encoding", "gzip")
	}
	security, err := tlsSetting()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: security, ForceAttemptHTTP2: true, TLSHandshakeTimeout: retryFor, IdleConnTimeout: time.Minute}
	client := http.Client{Transport: transport, Timeout: timeoutSetting(), CheckRedirect: followOnlyPOST}
	return &collector{lifetime: open, url: u, header: header, http: client, logger: logger}, nil
}

// followOnlyPOST follows only redirects that send the body again, and stops after 10 requests, as net/http does. The 200 of a login
// page must not count as an export.
func followOnlyPOST(next *http.Request, earlier []*http.Request) error {
	if next.Method != http.MethodPost || len(earlier) >= 10 {
		return http.ErrUseLastResponse
	}
	return nil
}

// Start implements otlptrace.Client.
func (c *collector) Start(context.Context) error { return nil }

// Stop implements otlptrace.Client.
func (c *collector) Stop(context.Context) error {
	c.http.CloseIdleConnections()
	return nil
}

// UploadTraces implements otlptrace.Client. After an error, spans are lost.
func (c *collector) UploadTraces(ctx context.Context, all []*otlp.ResourceSpans) (rejection error) {
	for _, r := range all {
		for _, scope := range r.ScopeSpans {
			if err := c.upload(ctx, r.Resource, scope.Spans, func(_ []*otlp.Span, why error) { rejection = why }); err != nil {
				return err
			}
		}
	}
	return rejection
}

// upload sends spans, and halves each request that is too large. If the collector rejects a request or some of its spans for good,
// upload calls rejected with all spans of that request, and continues. An error means that a later attempt can succeed.
func (c *collector) upload(ctx context.Context, source *resource.Resource, spans []*otlp.Span, rejected func([]*otlp.Span, error)) error {
	if len(spans) == 0 {
		return nil
	}
	// On the wire, TracesData is the same as the protocol's ExportTraceServiceRequest.
	scope := &otlp.ScopeSpans{Scope: &common.InstrumentationScope{Name: scopeName}, Spans: spans}
	data := &otlp.TracesData{ResourceSpans: []*otlp.ResourceSpans{{Resource: source, ScopeSpans: []*otlp.ScopeSpans{scope}}}}
	// A request above requestBytes counts as too large without being sent, unless it has only one span.
	err, half := errTooLarge, len(spans)/2
	if half == 0 || proto.Size(data) <= requestBytes {
		err = c.deliver(ctx, data)
	}
	switch {
	case errors.Is(err, errTooLarge) && half > 0:
		if err := c.upload(ctx, source, spans[:half], rejected); err != nil {
			return err
		}
		return c.upload(ctx, source, spans[half:], rejected)
	// errTooLarge wraps errRejected. So a single span that is too large is rejected here.
	case errors.Is(err, errRejected):
		rejected(spans, err)
		return nil
	}
	return err
}

// deliver repeats one request while the collector cannot be reached or is busy.
func (c *collector) deliver(ctx context.Context, data *otlp.TracesData) error {
	body, err := c.encode(data)
	if err != nil {
		return errors.Join(errRejected, err)
	}
	ctx, cancel := context.WithTimeout(ctx, max(retryFor, c.http.Timeout))
	defer cancel()
	defer context.AfterFunc(c.lifetime, cancel)()
	// This is the error if the time ends before the first attempt, because the collector has asked for a longer pause.
	err = errors.New("the time of its Retry-After has not come")
	for pause := time.Duration(0); !errors.Is(err, errRejected); pause = min(max(2*pause, firstPause), longestPause) {
		retryAfter := time.Until(time.UnixMilli(c.busyUntil.Load()))
		// Wait for the collector's Retry-After, or for the backoff with up to 50% of jitter, whichever is longer.
		if sleep.For(ctx, max(retryAfter, pause+rand.N(pause/2+1))) != nil {
			break
		}
		if err = c.send(ctx, body); err == nil {
			return nil
		}
	}
	return fmt.Errorf("the collector at %s: %w", c.url.Host, err)
}

func (c *collector) encode(data *otlp.TracesData) ([]byte, error) {
	body, err := proto.Marshal(data)
	// Protobuf rejects strings that are not valid UTF-8. That is rare, so they are repaired only after a failure.
	if err != nil {
		makeValidUTF8(data.ProtoReflect())
		body, err = proto.Marshal(data)
	}
	if err != nil || c.header.Get("Content-Encoding") != "gzip" {
		return body, err
	}
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return zipped.Bytes(), err
}

// send makes one attempt.
func (c *collector) send(ctx context.Context, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		return withoutURL(err)
	}
	req.Header = c.header.Clone()
	resp, err := c.http.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	defer resp.Body.Close()
	warning, err := readResponse(req, resp)
	if warning != "" {
		c.logger.Warn("the collector has accepted spans with a warning", "warning", warning)
	}
	if err != nil && !errors.Is(err, errRejected) {
		// A Retry-After counts only up to keepFor, the time for which a run waits for its export.
		c.busyUntil.Store(time.Now().Add(min(retryAfter(resp.Header.Get("Retry-After")), keepFor)).UnixMilli())
	}
	return err
}

func withoutURL(err error) error {
	if with, ok := errors.AsType[*url.Error](err); ok {
		return with.Err
	}
	return err
}

// makeValidUTF8 replaces invalid bytes in all strings of a message. Paths, errors and environment variables can have
// them, and one such string would make the whole batch invalid.
func makeValidUTF8(m protoreflect.Message) {
	for field, v := range m.Range {
		switch {
		case field.IsList() && field.Message() != nil:
			for i := range v.List().Len() {
				makeValidUTF8(v.List().Get(i).Message())
			}
		case field.IsList(), field.IsMap(): // spans have no lists of strings, and no maps
		case field.Message() != nil:
			makeValidUTF8(v.Message())
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(strings.ToValidUTF8(v.String(), "\uFFFD")))
		}
	}
}

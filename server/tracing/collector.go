package tracing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/runlog/runlog/internal/sleep"
)

// collector sends spans with OTLP over HTTP. It implements otlptrace.Client. OpenTelemetry's own client for HTTP would bring
// gRPC into the binary.
type collector struct {
	url    string
	header http.Header
	http   http.Client
	open   context.Context // ends when the tracer is closed, and with it all attempts
}

var _ otlptrace.Client = (*collector)(nil)

// errRefused means that it is useless to send the same spans again.
var errRefused = errors.New("the spans are refused")

const (
	sendWithin = 10 * time.Second // limits one request to the collector
	// The pause between two attempts doubles from firstPause to longestPause.
	firstPause   = 500 * time.Millisecond
	longestPause = 5 * time.Second
)

// newCollector returns a client for the collector at base. The variable OTEL_EXPORTER_OTLP_HEADERS can have further headers
// as key=value,key=value, with percent-encoded values.
func newCollector(open context.Context, base string) (*collector, error) {
	c := &collector{open: open, url: strings.TrimSuffix(base, "/"), header: http.Header{"Content-Type": {"application/x-protobuf"}}, http: http.Client{Timeout: sendWithin}}
	if !strings.HasSuffix(c.url, "/v1/traces") {
		c.url += "/v1/traces"
	}
	for pair := range strings.SplitSeq(os.Getenv("OTEL_EXPORTER_OTLP_HEADERS"), ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, encoded, ok := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		if !ok || err != nil {
			return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_HEADERS is not a list of key=value")
		}
		c.header.Set(strings.TrimSpace(key), value)
	}
	return c, nil
}

// Start implements otlptrace.Client.
func (c *collector) Start(context.Context) error { return nil }

// Stop implements otlptrace.Client.
func (c *collector) Stop(context.Context) error {
	c.http.CloseIdleConnections()
	return nil
}

// UploadTraces implements otlptrace.Client. While the collector cannot be reached or asks for patience, it tries again
// until ctx is done. Then the spans are lost.
func (c *collector) UploadTraces(ctx context.Context, spans []*otlp.ResourceSpans) error {
	// On the wire, TracesData is the same as the protocol's ExportTraceServiceRequest.
	data := &otlp.TracesData{ResourceSpans: spans}
	body, err := proto.Marshal(data)
	if err != nil {
		makeValidUTF8(data.ProtoReflect())
		if body, err = proto.Marshal(data); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		again, asked, err := c.send(ctx, body)
		if !again || sleep.For(ctx, max(asked, pause+rand.N(pause/2))) != nil {
			return err
		}
	}
}

// send makes one request. again says that a later attempt can succeed, and asked how long the collector wants to be left
// alone. The OTLP specification lists these statuses under "Retryable Response Codes".
func (c *collector) send(ctx context.Context, body []byte) (again bool, asked time.Duration, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return false, 0, err
	}
	req.Header = c.header.Clone()
	resp, err := c.http.Do(req)
	if err != nil {
		return true, 0, err
	}
	resp.Body.Close()
	if resp.StatusCode/100 == 2 {
		return false, 0, nil
	}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		again = true
	}
	if !again {
		return false, 0, fmt.Errorf("the collector at %s answers %s: %w", c.url, resp.Status, errRefused)
	}
	return true, retryAfter(resp.Header.Get("Retry-After")), fmt.Errorf("the collector at %s answers %s", c.url, resp.Status)
}

// retryAfter reads the header Retry-After, which has seconds or a date. It returns 0 for anything else.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return time.Until(at)
	}
	return 0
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

package tracing

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// collector sends spans with OTLP over HTTP. It implements otlptrace.Client. OpenTelemetry's own client for HTTP would bring
// gRPC into the binary.
type collector struct {
	url    string
	header http.Header
	http   http.Client
}

var _ otlptrace.Client = (*collector)(nil)

// sendWithin limits one request to the collector.
const sendWithin = 10 * time.Second

// newCollector returns a client for the collector at base. The variable OTEL_EXPORTER_OTLP_HEADERS can have further headers
// as key=value,key=value, with percent-encoded values.
func newCollector(base string) (*collector, error) {
	c := &collector{url: strings.TrimSuffix(base, "/"), header: http.Header{"Content-Type": {"application/x-protobuf"}}, http: http.Client{Timeout: sendWithin}}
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

// UploadTraces implements otlptrace.Client. Spans that cannot be sent are lost.
func (c *collector) UploadTraces(ctx context.Context, spans []*otlp.ResourceSpans) error {
	// On the wire, TracesData is the same as the protocol's ExportTraceServiceRequest.
	body, err := proto.Marshal(&otlp.TracesData{ResourceSpans: spans})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = c.header.Clone()
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the collector at %s answers %s", c.url, resp.Status)
	}
	return nil
}

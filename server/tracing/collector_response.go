package tracing

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protowire"
)

// How the response of an OTLP collector is read: whether the spans are accepted, rejected, or must be sent again.

var (
	// errRejected means that it is useless to send the same request again.
	errRejected = errors.New("the spans are refused")
	// errTooLarge is a rejection that smaller requests can avoid.
	errTooLarge = fmt.Errorf("%w as too large", errRejected)
)

const maxResponseBytes = 64 << 10

// readResponse returns no error if the collector has accepted all spans. It can still have a warning.
func readResponse(req *http.Request, resp *http.Response) (warning string, err error) {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // without a body, the status decides
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return "", errors.New(resp.Status) // OTLP calls these retryable
	case http.StatusRequestEntityTooLarge:
		return "", errTooLarge
	// Only the body of a 400 goes into the error. The bodies of other errors often quote the URL or the credential.
	case http.StatusBadRequest:
		reason := reasonOf(resp.Header.Get("Content-Type"), body)
		return "", fmt.Errorf("%s: %w: %.500s", resp.Status, errRejected, withoutSecrets(reason, req))
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return "", fmt.Errorf("%s: %w. If the collector's path does not end with /v1/traces, put its whole URL into %s", resp.Status, errRejected, endpointVariable)
	}
	if resp.StatusCode/100 != 2 {
		return "", fmt.Errorf("%s: %w", resp.Status, errRejected)
	}
	rejected, message := partialSuccess(resp.Header.Get("Content-Type"), body)
	message = withoutSecrets(message, req)
	if rejected > 0 {
		return "", fmt.Errorf("%w, %d of the request: %.500s", errRejected, rejected, message)
	}
	return fmt.Sprintf("%.500s", message), nil
}

// withoutSecrets hides what a collector's text quotes from the headers, the query and the password of a request.
func withoutSecrets(text string, req *http.Request) string {
	const shortest = 6 // a value such as "1" is also a part of other words
	password, _ := req.URL.User.Password()
	basic := base64.StdEncoding.EncodeToString([]byte(req.URL.User.Username() + ":" + password)) // as net/http sends it
	values := []string{req.URL.RawQuery, password, basic}
	for _, named := range []map[string][]string{req.Header, req.URL.Query()} {
		for name := range named {
			if name != "Content-Type" {
				values = append(values, named[name]...)
			}
		}
	}
	words := strings.Fields(strings.Join(values, " "))
	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) }) // a token can contain another value
	for _, word := range words {
		if len(word) >= shortest {
			text = strings.ReplaceAll(text, word, "…")
		}
	}
	return text
}

// reasonOf reads the message of a google.rpc.Status. Some collectors respond with other texts.
func reasonOf(contentType string, body []byte) string {
	if strings.Contains(contentType, "protobuf") {
		// Field 2 of a Status is its message.
		message, _ := protowire.ConsumeString(fieldOf(body, 2, protowire.BytesType))
		return message
	}
	return cmp.Or(gjson.GetBytes(body, "message").Str, string(body))
}

// partialSuccess reads an ExportTraceServiceResponse. It decodes the fields by their numbers, because the package with the generated
// type would import gRPC.
func partialSuccess(contentType string, body []byte) (rejected uint64, message string) {
	if strings.HasPrefix(contentType, "application/json") {
		partial := gjson.GetBytes(body, "partialSuccess")
		return partial.Get("rejectedSpans").Uint(), partial.Get("errorMessage").Str
	}
	// Field 1 is partial_success. In it, field 1 is rejected_spans, and field 2 is error_message.
	partial, _ := protowire.ConsumeBytes(fieldOf(body, 1, protowire.BytesType))
	rejected, _ = protowire.ConsumeVarint(fieldOf(partial, 1, protowire.VarintType))
	message, _ = protowire.ConsumeString(fieldOf(partial, 2, protowire.BytesType))
	return rejected, message
}

// fieldOf returns the encoded value of a field, or nil if the message lacks it.
func fieldOf(message []byte, number protowire.Number, kind protowire.Type) []byte {
	for {
		n, k, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if n == number && k == kind {
			return message[protowire.SizeTag(n):size]
		}
		message = message[size:]
	}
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

package tracing

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// The standard environment variables of OpenTelemetry that configure the exporter.

// Disabled reports whether the standard variables of OpenTelemetry switch traces off.
func Disabled() bool {
	return strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none")
}

// setting returns a standard variable of OTLP exporters. The one for traces has priority over the one for all signals.
func setting(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

const endpointVariable = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"

// endpointSetting returns the URL that gets the spans. base is the value of --traces, and gets the path /v1/traces unless it ends
// with it. The environment can name another path, but no other collector.
func endpointSetting(base string, logger *slog.Logger) (*url.URL, error) {
	u, err := url.Parse(base)
	if err != nil {
		return nil, errors.New("the URL of the collector is invalid") // err would quote the URL, which can have a password
	}
	u.Path = strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/v1/traces") + "/v1/traces"
	named := strings.TrimSpace(os.Getenv(endpointVariable))
	switch fromEnv, err := url.Parse(named); {
	case named == "":
	case err != nil || fromEnv.Host != u.Host:
		logger.Warn(endpointVariable+" is ignored, because it is not a URL with the host and port of --traces", "host", u.Host)
	case fromEnv.Path != "":
		u.Path, u.RawPath, u.RawQuery = fromEnv.Path, fromEnv.RawPath, cmp.Or(fromEnv.RawQuery, u.RawQuery)
	}
	return u, nil
}

// headerSetting reads headers as key=value,key=value, with percent-encoded values.
func headerSetting() (http.Header, error) {
	header := http.Header{}
	for pair := range strings.SplitSeq(setting("HEADERS"), ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, encoded, ok := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		// net/http would quote an invalid name in its error, and "Authorization: Basic YQ==" has the credential there.
		if !ok || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(key)) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, errors.New("OTEL_EXPORTER_OTLP_HEADERS or OTEL_EXPORTER_OTLP_TRACES_HEADERS is not a list of key=value")
		}
		header.Set(strings.TrimSpace(key), value)
	}
	return header, nil
}

// timeoutSetting returns the limit of one request. 0 is no limit, and an invalid value counts as none given.
func timeoutSetting() time.Duration {
	if ms, err := strconv.ParseUint(setting("TIMEOUT"), 10, 31); err == nil {
		return time.Duration(ms) * time.Millisecond
	}
	return 10 * time.Second
}

// tlsSetting reads the CA of the collector, and the certificate that this node shows to it.
func tlsSetting() (*tls.Config, error) {
	config := new(tls.Config)
	if file := setting("CERTIFICATE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("the CA of the collector: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA of the collector: %s has no certificate", file)
		}
	}
	if file := setting("CLIENT_CERTIFICATE"); file != "" {
		pair, err := tls.LoadX509KeyPair(file, setting("CLIENT_KEY"))
		if err != nil {
			return nil, fmt.Errorf("the client certificate for the collector: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

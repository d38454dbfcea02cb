package webproxy

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Error is the failure of a request that went to a proxy from the environment.
type Error struct {
	cause         error
	target, proxy *url.URL
}

// Explain wraps err in an [Error] if [http.ProxyFromEnvironment] has a proxy for target. Otherwise it returns err.
func Explain(err error, target *url.URL) error {
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: target}) // if the variable is invalid, err already says so
	if err == nil || proxy == nil {
		return err
	}
	return &Error{err, target, proxy}
}

// Error names only the host of the proxy, because its URL can have a password.
func (e *Error) Error() string {
	return fmt.Sprintf("%v (sent through the proxy %s from %s_PROXY; to connect directly, add %s to NO_PROXY)",
		e.cause, e.proxy.Host, strings.ToUpper(e.target.Scheme), e.target.Hostname())
}

// Unwrap returns the error of the request.
func (e *Error) Unwrap() error { return e.cause }

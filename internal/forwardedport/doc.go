// Package forwardedport marks the requests to a published or forwarded port. A node in a container listens on all addresses, but
// a browser reaches it as if it were on loopback. So it needs the same protection from the web pages of other sites.
package forwardedport

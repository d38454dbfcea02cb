// Package webproxy names the proxy of the environment in errors. A machine often has HTTP_PROXY for the internet, and that proxy
// cannot reach the nodes.
package webproxy

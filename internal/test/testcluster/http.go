package testcluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
)

// URLs returns the nodes' base URLs. The client's transport must use [Cluster.Dial].
func (c *Cluster) URLs() []string {
	var urls []string
	for i := range c.nodes {
		urls = append(urls, "http://"+id(i)+".http:80")
	}
	return urls
}

// Dial connects to a node's HTTP API through a pipe instead of a socket. So the time of a testing/synctest
// bubble can pass while both ends wait. Connections to a stopped node fail, and stopping a node closes its
// connections.
func (c *Cluster) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	for i := range c.nodes {
		if !strings.HasPrefix(addr, id(i)+".") {
			continue
		}
		n := c.Node(i)
		if n == nil {
			return nil, fmt.Errorf("dial %s: it is not running", addr)
		}
		return n.port.Dial(ctx)
	}
	return nil, fmt.Errorf("dial %s: no such node", addr)
}

// Client returns a client of the cluster. Servers and HTTPClient have defaults. The default keeps its connections, as a
// real client does.
func (c *Cluster) Client(cfg client.Config) *client.Client {
	c.t.Helper()
	if cfg.Servers == nil {
		cfg.Servers = c.URLs()
	}
	if cfg.HTTPClient == nil {
		cfg.HTTPClient = &http.Client{Transport: c.Transport()}
	}
	cl, err := client.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// Transport returns a new transport to the nodes that keeps its connections until the test ends.
func (c *Cluster) Transport() *http.Transport {
	transport := &http.Transport{DialContext: c.Dial}
	c.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Response is the response to an HTTP request.
type Response struct {
	Status int // 0 if there was no response
	Header http.Header
	Body   string
	Err    error // why the response is missing or not complete
}

// Send sends a request to node i and reads the whole response. header has pairs of name and value.
func (c *Cluster) Send(i int, method, path, body string, header ...string) Response {
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, c.URLs()[i]+path, strings.NewReader(body))
	if err != nil {
		return Response{Err: err}
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Add(pair[0], pair[1])
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return Response{Err: err}
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: string(data), Err: err}
}

// Must is like [Cluster.Send], but requires a complete response with a status. It returns the body.
func (c *Cluster) Must(status, i int, method, path, body string, header ...string) string {
	c.t.Helper()
	a := c.Send(i, method, path, body, header...)
	if a.Status != status || a.Err != nil {
		c.t.Fatalf("%s %s on %s: want %d, got %d %s, error %v", method, path, id(i), status, a.Status, a.Body, a.Err)
	}
	return a.Body
}

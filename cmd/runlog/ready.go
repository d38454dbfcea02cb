package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/webproxy"
)

// readyCmd asks nodes whether they can serve requests. It is for health checks of containers and for scripts.
type readyCmd struct {
	Server []string `help:"URLs of the nodes. All of them must be ready. Default: those in the access file, or http://127.0.0.1:4437." type:"node" placeholder:"URL"`
	cli.CredentialFile
	Live bool          `help:"Only check that the process responds (liveness). A node that fails this must be restarted."`
	Wait time.Duration `help:"How long to wait until the nodes are ready." default:"0s"`
}

// readyTimeout limits how long one node may take to respond.
const readyTimeout = 3 * time.Second

// Run returns an error that says which node is not ready.
func (c *readyCmd) Run(ctx context.Context, all *commandLine) error {
	node, _ := settingsOfNode(string(all.Config)) // wrong settings are for serve and doctor to report
	// besideNode is true if the configuration or the environment names a data directory. This command is then that node's
	// health check.
	hc, err := c.connect(node != nil && node.Data != "" || os.Getenv("RUNLOG_DATA") != "")
	if err != nil {
		return err
	}
	defer hc.CloseIdleConnections()
	path := "/readyz"
	if c.Live {
		path = "/healthz"
	}
	for end := time.Now().Add(c.Wait); ; {
		var errs []error
		for _, server := range c.Server {
			errs = append(errs, probe(ctx, hc, strings.TrimSuffix(server, "/")+path))
		}
		err := errors.Join(errs...)
		if err == nil || !time.Now().Before(end) {
			return err
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// connect sets the default servers, and returns a client that trusts the CA of the access file. That file (--access) has a
// cluster's URLs, its CA and a credential. The client sends no credential, because health checks need none. If besideNode is
// true, the access file is the one with which the node joins. Its servers are other nodes, so they are not the default.
func (c *readyCmd) connect(besideNode bool) (*http.Client, error) {
	const local = "http://127.0.0.1:4437"
	if len(c.Server) == 0 && (besideNode || c.Access == "") {
		c.Server = []string{local}
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	hc := &http.Client{Transport: transport}
	// The access file is needed only for its list of servers and for its CA. So it is not read if the servers are known, and none
	// of them uses TLS.
	if c.Access == "" || len(c.Server) > 0 && !slices.ContainsFunc(c.Server, func(s string) bool { return strings.HasPrefix(s, "https:") }) {
		return hc, nil
	}
	access, err := c.ReadAccess()
	if err != nil {
		return nil, err
	}
	if len(c.Server) == 0 {
		c.Server = access.Servers
	}
	if len(c.Server) == 0 {
		c.Server = []string{local}
	}
	if access.CA != "" {
		transport.TLSClientConfig, err = client.TrustCA(access.CA)
	}
	return hc, err
}

// probe returns an error unless a GET of url returns 200.
func probe(ctx context.Context, hc *http.Client, url string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return cli.UsageError(err.Error())
	}
	return webproxy.Explain(expectOK(hc, req), req.URL)
}

func expectOK(hc *http.Client, req *http.Request) error {
	resp, err := hc.Do(req)
	const secured = ". For a secure node, use https:// and its access file with --access, or ask its --metrics-addr"
	if err != nil && cli.TrustAdvice(err) != "" {
		return errors.New(err.Error() + secured)
	}
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode == http.StatusBadRequest { // a port with TLS responds so to a request without TLS
		return fmt.Errorf("%s responds with %s%s", req.URL, resp.Status, secured)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responds with %s", req.URL, resp.Status)
	}
	return nil
}

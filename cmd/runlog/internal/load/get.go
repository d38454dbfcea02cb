package load

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"time"
)

// Get reads a path of the server at host:port, with the same TLS and credential as the measured requests.
func Get(ctx context.Context, addr, path string) ([]byte, error) {
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(ioTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(Request(http.MethodGet, addr, path, "", nil)); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, &StatusError{resp.StatusCode, string(body[:min(len(body), 512)])}
	}
	return body, err
}

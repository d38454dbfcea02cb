package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/forwardedport"
)

// port is an HTTP server with its listener.
type port struct {
	*http.Server
	listener net.Listener
}

// openPorts opens the ports on which a node serves h: HTTPAddr, and MetricsAddr if it is set.
func (r *runner) openPorts(h http.Handler) (_ []port, err error) {
	l := r.hooks.Listener
	if l == nil {
		if l, err = net.Listen("tcp", r.cfg.HTTPAddr); err != nil {
			return nil, err
		}
	}
	l = r.cfg.Security.withTLS(l)
	serve := gateway.NewServer
	if r.access != nil {
		serve = gateway.NewSecureServer
	}
	api := serve(h, r.log, r.cfg.Origins...)
	// A node without access control checks Host and Sec-Fetch-Site only on a loopback address. With CheckOrigins, a mark in each
	// request's context turns these checks on for any address.
	if r.cfg.CheckOrigins {
		api.BaseContext = func(net.Listener) context.Context {
			return forwardedport.Mark(context.Background(), r.cfg.AdvertiseHTTP)
		}
	}
	ports := []port{{api, gateway.Listener(l)}}
	if r.cfg.MetricsAddr != "" {
		metricsListener, err := net.Listen("tcp", r.cfg.MetricsAddr)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		ports = append(ports, port{gateway.NewServer(monitoring(h), r.log, r.cfg.Origins...), metricsListener})
	}
	return ports, nil
}

// monitoring serves only what monitoring needs.
func monitoring(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.EscapedPath() {
		case "/metrics", "/healthz", "/readyz":
			h.ServeHTTP(w, r.WithContext(access.Unchecked(r.Context())))
		default:
			http.NotFound(w, r)
		}
	})
}

// serveWhile runs f, and serves the ports until f returns. The context of f ends with ctx. It also ends if a server
// fails, and serveWhile then returns the error of the server.
func serveWhile(ctx context.Context, ports []port, f func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, len(ports))
	for _, p := range ports {
		go func() {
			served <- p.Serve(p.listener)
			stop()
		}()
	}
	err := f(ctx)
	// Requests in progress get the same short time to finish as when a node stops because of a full disk.
	drained, cancel := context.WithTimeout(context.Background(), fullDrain)
	defer cancel()
	var closing error
	for _, p := range ports {
		if p.Shutdown(drained) != nil {
			closing = errors.Join(closing, p.Close()) // some requests are still in progress
		}
	}
	// If a server has failed, its error is the cause of f's return, so it replaces the error of f.
	for range ports {
		if broken := <-served; !errors.Is(broken, http.ErrServerClosed) {
			err = broken
		}
	}
	return errors.Join(err, closing)
}

// debugServer serves only pprof. It has no time limits, because a profile may take any time. Like the node
// itself, it rejects requests from web pages of other origins.
func debugServer(log *slog.Logger, origins []gateway.Origin) *http.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	s := gateway.NewServer(mux, log, origins...)
	s.ReadTimeout, s.WriteTimeout = 0, 0
	return s
}

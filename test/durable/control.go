package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/runlog/runlog/internal/test/localnode"
)

// control lets tests in other processes kill and start nodes:
//
//	GET  /leader          the number of the node that leads, 0 to 2
//	POST /kill/{node}     kill -9; answers once it is gone
//	POST /start/{node}    answers once it is ready
type control struct {
	mu sync.Mutex // for starting and killing
	c  *localnode.Cluster
	s  *http.Server
	l  net.Listener
}

func serveControl(c *localnode.Cluster) (*control, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	k := &control{c: c, l: l}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /leader", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, slices.Index(c.Nodes, c.Leader()))
	})
	mux.HandleFunc("POST /kill/{node}", k.onNode(func(n *localnode.Node) error {
		n.Kill()
		return nil
	}))
	mux.HandleFunc("POST /start/{node}", k.onNode(func(n *localnode.Node) error {
		if n.Process() != nil {
			return fmt.Errorf("%s was started and not killed", n.ID)
		}
		c.Restart(n)
		return nil
	}))
	k.s = &http.Server{Handler: mux}
	go k.s.Serve(l)
	return k, nil
}

func (k *control) url() string { return "http://" + k.l.Addr().String() }

func (k *control) close() { k.s.Close() }

func (k *control) onNode(f func(*localnode.Node) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		i, err := strconv.Atoi(r.PathValue("node"))
		if err == nil && (i < 0 || i >= len(k.c.Nodes)) {
			err = errors.New("there is no such node")
		}
		if err == nil {
			k.mu.Lock()
			defer k.mu.Unlock()
			err = f(k.c.Nodes[i])
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

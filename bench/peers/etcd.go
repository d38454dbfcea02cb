package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

// etcdMember is the configuration of one member, as JSON in an argument.
type etcdMember struct {
	Name, Dir, Cluster string
	Client, Peer       int // ports
}

func loopback(port int) url.URL {
	return url.URL{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", port)}
}

// serveEtcd runs one member.
func serveEtcd(ctx context.Context, config string) error {
	var m etcdMember
	if err := json.Unmarshal([]byte(config), &m); err != nil {
		return err
	}
	c := embed.NewConfig()
	c.Name, c.Dir, c.InitialCluster = m.Name, m.Dir, m.Cluster
	c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{loopback(m.Client)}, []url.URL{loopback(m.Client)}
	c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{loopback(m.Peer)}, []url.URL{loopback(m.Peer)}
	c.LogLevel, c.QuotaBackendBytes = "error", 8<<30
	e, err := embed.StartEtcd(c)
	if err != nil {
		return err
	}
	defer e.Close()
	<-ctx.Done()
	return nil
}

// measureEtcd puts a new key for each append.
func measureEtcd(ctx context.Context, dir string, w workload) (point, error) {
	ports, err := freePorts(2, 3)
	if err != nil {
		return point{}, err
	}
	client, peer := ports[0], ports[1]
	cluster := fmt.Sprintf("n0=http://127.0.0.1:%d,n1=http://127.0.0.1:%d,n2=http://127.0.0.1:%d", peer, peer+1, peer+2)
	var configs [3]string
	for i := range configs {
		b, err := json.Marshal(etcdMember{fmt.Sprintf("n%d", i), filepath.Join(dir, fmt.Sprint(i)), cluster, client + i, peer + i})
		if err != nil {
			return point{}, err
		}
		configs[i] = string(b)
	}
	members, err := startServers("serve-etcd", configs)
	if err != nil {
		return point{}, err
	}
	defer members.stop()
	leader, err := etcdLeader(ctx, client)
	if err != nil {
		return point{}, err
	}
	var clients [connections]*clientv3.Client
	for i := range clients {
		if clients[i], err = dialEtcd(leader); err != nil {
			return point{}, err
		}
		defer clients[i].Close()
	}
	ops := make([]func() error, w.Writers)
	for i := range ops {
		c, payload, n := clients[i%len(clients)], payloads(w.Size), 0
		ops[i] = func() error {
			ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
			defer cancel()
			n++
			_, err := c.Put(ctx, fmt.Sprintf("runs/%04d/%012d", i, n), string(payload()))
			return err
		}
	}
	return closedLoop(ops, w.Duration), nil
}

func dialEtcd(port int) (*clientv3.Client, error) {
	u := loopback(port)
	return clientv3.New(clientv3.Config{Endpoints: []string{u.Host}, DialTimeout: time.Second, Logger: zap.NewNop()})
}

// etcdLeader waits for a leader and returns its port for clients.
func etcdLeader(ctx context.Context, first int) (port int, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		for port := first; port < first+3; port++ {
			if leads(ctx, port) {
				return port, nil
			}
		}
	}
	return 0, errNoAnswer
}

func leads(ctx context.Context, port int) bool {
	c, err := dialEtcd(port)
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	u := loopback(port)
	s, err := c.Status(ctx, u.Host)
	return err == nil && s.Leader != 0 && s.Leader == s.Header.MemberId
}

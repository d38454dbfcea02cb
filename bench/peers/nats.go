package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsclient "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// serveNATS runs one nats-server with a configuration file.
func serveNATS(ctx context.Context, config string) error {
	o, err := server.ProcessConfigFile(config)
	if err != nil {
		return err
	}
	o.NoSigs, o.NoLog = true, true
	s, err := server.NewServer(o)
	if err != nil {
		return err
	}
	s.Start()
	<-ctx.Done()
	s.Shutdown()
	return nil
}

// natsConfig is the configuration of server i. Each server syncs before it acknowledges.
const natsConfig = `server_name: n%d
listen: "127.0.0.1:%d"
jetstream { store_dir: %q, sync_interval: always }
cluster { name: peers, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:%d", "nats://127.0.0.1:%d", "nats://127.0.0.1:%d"] }
`

// measureNATS measures one JetStream stream with three replicas. Each writer has its own subject.
func measureNATS(ctx context.Context, dir, system string, w workload) (point, error) {
	ports, err := freePorts(2, 3)
	if err != nil {
		return point{}, err
	}
	listen, routes := ports[0], ports[1]
	var configs [3]string
	for i := range configs {
		configs[i] = filepath.Join(dir, fmt.Sprintf("n%d.conf", i))
		text := fmt.Sprintf(natsConfig, i, listen+i, filepath.Join(dir, fmt.Sprint(i)), routes+i, routes, routes+1, routes+2)
		if err := os.WriteFile(configs[i], []byte(text), 0o600); err != nil {
			return point{}, err
		}
	}
	nodes, err := startServers("serve-nats", configs)
	if err != nil {
		return point{}, err
	}
	defer nodes.stop()
	leader, err := createStream(ctx, listen)
	if err != nil {
		return point{}, err
	}
	clients := &natsClients{port: listen}
	if w.Chats > 0 {
		return runChats(ctx, clients, w.Chats, w.Duration, nodes.busy)
	}
	defer clients.close()
	if w.Read != "" {
		s, err := newNATSReads(ctx, clients, leader, system)
		if err != nil {
			return point{}, err
		}
		return runReads(ctx, s, w, nodes.busy)
	}
	var shared [connections]jetstream.JetStream
	for i := range shared {
		if shared[i], err = clients.connect(leader); err != nil {
			return point{}, err
		}
	}
	ops := make([]func() error, w.Writers)
	for i := range ops {
		send, payload := publisher(ctx, shared[i%len(shared)], i), payloads(w.Size)
		ops[i] = func() error { return send(payload()) }
	}
	return closedLoop(ops, w.Duration), nil
}

func subject(run int) string { return fmt.Sprintf("runs.%d", run) }

// publisher returns the function that appends to a run and waits for the acknowledgement.
func publisher(ctx context.Context, js jetstream.JetStream, run int) func([]byte) error {
	to := subject(run)
	return func(data []byte) error {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
		defer cancel()
		_, err := js.Publish(ctx, to, data)
		return err
	}
}

// natsClients has the connections of one measurement. As a [chatService], it has one connection for the writers of each node,
// and one for each reader, as a browser has.
type natsClients struct {
	port    int // of the first server
	conns   []*natsclient.Conn
	writers [3]jetstream.JetStream
}

func (c *natsClients) connect(node int) (jetstream.JetStream, error) {
	conn, err := natsclient.Connect(fmt.Sprintf("nats://127.0.0.1:%d", c.port+node), natsclient.DontRandomize(), natsclient.IgnoreDiscoveredServers())
	if err != nil {
		return nil, err
	}
	c.conns = append(c.conns, conn)
	return jetstream.New(conn)
}

func (c *natsClients) open(ctx context.Context, i int, read func([]byte)) (send func([]byte) error, err error) {
	node := writerNode(i)
	if c.writers[node] == nil {
		if c.writers[node], err = c.connect(node); err != nil {
			return nil, err
		}
	}
	reader, err := c.connect(readerNode(i))
	if err != nil {
		return nil, err
	}
	consumer, err := reader.OrderedConsumer(ctx, streamName, jetstream.OrderedConsumerConfig{FilterSubjects: []string{subject(i)}})
	if err != nil {
		return nil, err
	}
	if _, err := consumer.Consume(func(m jetstream.Msg) { read(m.Data()) }); err != nil { // it ends with its connection
		return nil, err
	}
	return publisher(ctx, c.writers[node], i), nil
}

func (c *natsClients) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

const streamName = "RUNS"

var streamConfig = jetstream.StreamConfig{Name: streamName, Subjects: []string{"runs.*"}, Replicas: 3, Storage: jetstream.FileStorage}

// createStream creates the stream as soon as the cluster is ready, and returns the number of its leader.
func createStream(ctx context.Context, port int) (leader int, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var conn *natsclient.Conn
		if conn, err = natsclient.Connect(fmt.Sprintf("nats://127.0.0.1:%d", port)); err != nil {
			continue
		}
		leader, err = tryStream(ctx, conn)
		conn.Close()
		if err == nil {
			return leader, nil
		}
	}
	return 0, fmt.Errorf("%w: %w", errNoAnswer, err)
}

func tryStream(ctx context.Context, conn *natsclient.Conn) (leader int, err error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	s, err := js.CreateOrUpdateStream(ctx, streamConfig)
	if err != nil {
		return 0, err
	}
	info, err := s.Info(ctx)
	if err != nil {
		return 0, err
	}
	if info.Cluster == nil || len(info.Cluster.Replicas) != 2 || info.Cluster.Leader == "" {
		return 0, errNoAnswer
	}
	_, err = fmt.Sscanf(info.Cluster.Leader, "n%d", &leader)
	return leader, err
}

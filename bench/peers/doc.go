// Command peers compares runlog with NATS JetStream and etcd on this machine. It is a module of its own, so that runlog does
// not depend on these servers.
//
//	go run . [-rounds N] [-chats N,…] [-most] [-writers N,…] [-sizes BYTES,…] [-reads=false] [-duration D] [-long D] [-results FILE] [-write PAGE]
//
// It measures four loads: chats with live readers, small appends, large events, and reads. An empty list leaves a load out.
//
// Each measurement starts three new processes of one system on free loopback ports, and nothing else runs meanwhile. All
// systems have an event on disk on a majority before they acknowledge it. etcd always does so, and NATS JetStream only with
// sync_interval: always. By default NATS syncs every two minutes, so a power cut of a majority can lose acknowledged messages.
package main

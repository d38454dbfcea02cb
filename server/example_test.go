package server_test

import (
	"context"
	"log"
	"os"
	"os/signal"

	"github.com/runlog/runlog/server"
)

// A cluster of one node, until Ctrl-C. Clients reach it at http://127.0.0.1:4437.
func ExampleRun() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	me := server.Member{ID: "n1", HTTP: "127.0.0.1:4437", Raft: "127.0.0.1:5437"}
	err := server.Run(ctx, server.Config{
		ID: me.ID, Dir: "runlog-data", HTTPAddr: me.HTTP, RaftAddr: me.Raft,
		Bootstrap: []server.Member{me},
	})
	if err != nil {
		log.Fatal(err)
	}
}

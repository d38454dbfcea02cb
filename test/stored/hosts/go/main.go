package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func main() {
	c, err := client.New(client.Config{Servers: []string{os.Args[1]}})
	if err != nil {
		log.Fatal(err)
	}
	ended := make(chan error)
	serve := func(h steps.Host, agent steps.Agent) {
		h.Holder, h.LeaseMs, h.TakeoverMs = event.HolderID(fmt.Sprint("go-", os.Getpid())), 3000, new(int64(86_400_000))
		ended <- h.Serve(context.Background(), c, agent)
	}
	go serve(steps.Host{Prefix: "go-steps."}, chat)
	go serve(steps.Host{Prefix: "go-job."}, job)
	go serve(steps.Host{Prefix: "go-loop."}, loop)
	go serve(steps.Host{Prefix: "go-refund."}, refund)
	go serve(steps.Host{Agent: "go-child"}, child)
	log.Fatal(<-ended)
}

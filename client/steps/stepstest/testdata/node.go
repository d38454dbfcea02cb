// Command node runs a node in a program of its own. It prints what that has changed in the process.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/server"
)

func main() {
	mode := gin.Mode()
	me := server.Member{ID: "n1", HTTP: os.Getenv("NODE_HTTP"), Raft: os.Getenv("NODE_RAFT")}
	c, err := client.New(client.Config{Servers: []string{"http://" + me.HTTP}, RetryFor: 3 * time.Minute})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		if _, err := c.CreateRun(ctx, client.NewRun{}); err != nil {
			log.Fatal(err)
		}
	}()
	if err := server.Run(ctx, server.Config{ID: me.ID, Dir: "data", HTTPAddr: me.HTTP, RaftAddr: me.Raft, Bootstrap: []server.Member{me}}); err != nil {
		log.Fatal(err)
	}
	if log.Writer() != os.Stderr || log.Flags() != log.LstdFlags { // slog.SetDefault changes both, too
		fmt.Printf("log and slog write to %T with the flags %d\n", log.Writer(), log.Flags())
	}
	if gin.Mode() != mode {
		fmt.Println("Gin has the mode", gin.Mode())
	}
}

package steps_test

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// The host executes up to eight runs of the agent "support" at once. After SIGTERM, it finishes its running steps and
// leaves the runs to other hosts.
func ExampleHost_Serve() {
	c, err := client.New(client.Config{Servers: []string{"http://127.0.0.1:4437"}})
	if err != nil {
		log.Fatal(err)
	}
	term, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	host := steps.Host{Agent: "support", Concurrency: 8, Drain: term.Done()}
	err = host.Serve(context.Background(), c, func(ctx context.Context, _ event.Run) error {
		history, err := steps.History(ctx)
		if err != nil {
			return err
		}
		_, err = steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (any, error) {
			for _, m := range history.Messages {
				s.Text(m.Text()) // your model goes here
			}
			return nil, nil
		})
		return err
	})
	log.Print(err)
}

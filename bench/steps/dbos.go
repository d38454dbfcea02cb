package main

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// application is DBOS with its database.
type application struct {
	server *exec.Cmd
	dbos   dbos.Context
	meter  *meter
}

func (p *postgres) startDBOS(ctx context.Context, dir string, m *meter) (system, error) {
	server, url, err := p.start(ctx, dir)
	if err != nil {
		return nil, err
	}
	a := &application{server: server, meter: m}
	warnings := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if a.dbos, err = dbos.NewContext(ctx, dbos.Config{AppName: "bench", DatabaseURL: url, Logger: warnings}); err != nil {
		interrupt(server)
		return nil, err
	}
	dbos.RegisterWorkflow(a.dbos, a.workflow)
	if err := dbos.Launch(a.dbos); err != nil {
		a.stop()
		return nil, err
	}
	return a, nil
}

func (a *application) stop() {
	_ = dbos.Shutdown(a.dbos, 10*time.Second)
	interrupt(a.server)
}

func (a *application) workflow(ctx dbos.Context, steps int) (_ string, err error) {
	for i := 0; i < steps && err == nil; i++ {
		err = a.meter.timed(func() (string, error) {
			return dbos.RunAsStep(ctx, func(context.Context) (string, error) { return payload, nil })
		})
	}
	return "", err
}

func (a *application) run(_ context.Context, id string) error {
	h, err := dbos.RunWorkflow(a.dbos, a.workflow, stepsPerRun, dbos.WithWorkflowID(id))
	if err == nil {
		_, err = h.GetResult()
	}
	return err
}

package main

import (
	"context"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func loop(ctx context.Context, run event.Run) error {
	var parcels []any
	for _, fruit := range []string{"apple", "pear", "plum"} {
		parcel, err := steps.Do(ctx, "pack", tool(fruit, run.ThreadID))
		if err != nil {
			return err
		}
		parcels = append(parcels, parcel)
	}
	_, err := steps.Do(ctx, "ship", tool("ship", run.ThreadID, parcels...))
	return err
}

func refund(ctx context.Context, run event.Run) error {
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	if !gjson.GetBytes(history.Input, "resume.0").Exists() {
		return steps.Interrupt(ctx, steps.Question{ID: "ok", Reason: "approval"})
	}
	receipt, err := steps.Do(ctx, "pay", tool("pay", run.ThreadID))
	if err != nil {
		return err
	}
	_, err = steps.Do(ctx, "ship", tool("ship", run.ThreadID, receipt))
	return err
}

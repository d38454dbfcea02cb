package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

type object = map[string]any

// talk makes a run of each message or decision of the user, and shows its reply.
func talk(ctx context.Context, c *client.Client, id event.ThreadID, in io.Reader, out io.Writer) error {
	for lines := bufio.NewScanner(in); ; {
		thread, err := c.Thread(ctx, id, client.ThreadQuery{Messages: new(0), Linearizable: true})
		if err != nil {
			return err
		}
		input, err := readInput(thread.Interrupts, lines, out)
		if input == nil {
			return err
		}
		run, err := c.CreateRun(ctx, client.NewRun{ThreadID: id, Agent: agentName, Input: input, OnBusy: "enqueue", KeepWaiting: true})
		if err != nil {
			return err
		}
		if err := show(ctx, c, run.RunID, out); err != nil {
			return err
		}
	}
}

// readInput returns the decisions about all pending interrupts, or else a message. After the last line, it returns nil.
func readInput(questions []event.Interrupt, lines *bufio.Scanner, out io.Writer) (json.RawMessage, error) {
	var resume []object
	for _, q := range questions {
		if q.Status != event.InterruptPending {
			continue
		}
		var asked steps.Question
		if err := json.Unmarshal(q.Interrupt, &asked); err != nil {
			return nil, err
		}
		fmt.Fprintf(out, "Allow %s? (y/n) ", asked.Message)
		if !lines.Scan() {
			return nil, lines.Err()
		}
		resume = append(resume, object{
			"interruptId": q.InterruptID, "status": "resolved", "payload": object{"approved": lines.Text() == "y"},
			"metadata": object{event.AskedByKey: q.RunID},
		})
	}
	if resume != nil {
		return json.Marshal(object{"resume": resume})
	}
	fmt.Fprint(out, "> ")
	if !lines.Scan() {
		return nil, lines.Err()
	}
	return json.Marshal(object{"messages": []object{{"id": rand.Text(), "role": "user", "content": lines.Text()}}})
}

// show prints the text of a run while it arrives.
func show(ctx context.Context, c *client.Client, id event.RunID, out io.Writer) error {
	for record, err := range c.Tail(ctx, id, 0) {
		if err != nil {
			return err
		}
		var e object
		if err := json.Unmarshal(record.Raw, &e); err != nil {
			return err
		}
		switch e["type"] {
		case "TEXT_MESSAGE_CONTENT":
			fmt.Fprint(out, e["delta"])
		case "TEXT_MESSAGE_END":
			if metadata, _ := e["metadata"].(object); metadata[event.WithdrawnKey] == true {
				fmt.Fprint(out, " [withdrawn]")
			}
			fmt.Fprintln(out)
		case "RUN_ERROR":
			fmt.Fprintln(out, "error:", e["message"])
		}
	}
	return nil
}

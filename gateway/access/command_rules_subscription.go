package access

import (
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Subscribes checks the creation of a subscription. The caller needs read for all that the subscription reports on, and write for
// the stream that gets its wakes, if it has one.
func (c *Caller) Subscribes(id command.SubscriptionID, cfg *command.SubscriptionConfig) error {
	if c == nil {
		return nil
	}
	if c.Ticket {
		return errNeedsKey // a ticket expires, and the subscription's webhook would outlive it
	}
	if err := c.ID(event.MayCreate, string(id)); err != nil {
		return err
	}
	if err := c.checkReads(cfg.Streams); err != nil {
		return err
	}
	// A subscription to ready runs reports on the threads with its prefix, and has no pattern or stream for wakes.
	if cfg.Ready != nil {
		return c.ID(event.MayRead, cfg.Ready.Prefix)
	}
	if cfg.Pattern != "" {
		// All streams that the pattern matches begin with the text before its first "*".
		fixed, _, _ := strings.Cut(cfg.Pattern, "*")
		if err := c.ID(event.MayRead, fixed); err != nil {
			return err
		}
	}
	if cfg.WakeStream == "" {
		return nil
	}
	return c.ID(event.MayWrite, string(cfg.WakeStream))
}

// checkReads checks streams that a subscription watches.
func (c *Caller) checkReads(names []event.StreamName) error {
	for _, name := range names {
		if err := c.ID(event.MayRead, string(name)); err != nil {
			return err
		}
	}
	return nil
}

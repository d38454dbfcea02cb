package streams

import (
	"slices"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
)

const (
	defaultWakeLeaseMs  = 30_000
	maxDescriptionBytes = 4 << 10
	maxWebhookURLBytes  = 2 << 10
)

// readSubscription reads the settings of a subscription from the body of its PUT. A subscription watches either streams
// (pattern, streams) or runs that wait for a host (ready). Its type says how it wakes its consumer: "webhook" posts to a
// URL, and "pull-wake" writes to the stream wake_stream, which workers read.
//
// Names of streams lose their slashes at the start and end (relative). badControl makes the error for an invalid request.
func (api *subscriptionAPI) readSubscription(c *gin.Context) (cfg command.SubscriptionConfig, err error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return cfg, badControl(err.Error())
	}
	cfg.Type = command.SubscriptionType(o.Text("type", 16))
	cfg.Pattern = string(relative(o.Text("pattern", event.MaxStreamNameBytes)))
	cfg.Description = o.Text("description", maxDescriptionBytes)
	cfg.WakeStream = relative(o.Text("wake_stream", event.MaxStreamNameBytes))
	cfg.LeaseMs = defaultWakeLeaseMs
	if ms := o.Number("lease_ttl_ms", command.MinWakeLeaseMs, command.MaxWakeLeaseMs); ms != nil {
		cfg.LeaseMs = *ms
	}
	o.Nested("ready", func(ready *request.Object) {
		ready.Only([]string{"agent", "prefix"})
		cfg.Ready = &command.ReadyRuns{Agent: event.AgentName(ready.ID("agent")), Prefix: ready.Text("prefix", event.MaxIDBytes)}
	})
	if o.Err != nil {
		return cfg, badControl(o.Err.Error())
	}
	if cfg.Streams, err = nameList(o); err != nil {
		return cfg, err
	}
	switch streams := cfg.Pattern != "" || len(cfg.Streams) > 0; {
	case !streams && cfg.Ready == nil:
		return cfg, badControl("pattern or streams is required")
	case cfg.Ready != nil && (streams || cfg.Type != command.SubscriptionWebhook):
		return cfg, badControl(`ready needs the type "webhook", and neither pattern nor streams`)
	}
	switch cfg.Type {
	case command.SubscriptionWebhook:
		hook, _ := o.Get("webhook")
		if cfg.URL = hook.Get("url").Str; cfg.URL == "" || len(cfg.URL) > maxWebhookURLBytes {
			return cfg, badControl("a webhook subscription needs webhook.url")
		}
		cfg.WakeStream = ""
		if err := api.targets.checkURL(cfg.URL); err != nil {
			return cfg, &controlError{code: "WEBHOOK_URL_REJECTED", message: err.Error()}
		}
	case command.SubscriptionPullWake:
		if cfg.WakeStream == "" {
			return cfg, badControl("a pull-wake subscription needs wake_stream")
		}
	default:
		return cfg, badControl(`type must be "webhook" or "pull-wake"`)
	}
	return cfg, nil
}

// watchesOnlyChanges reports whether a subscription names nothing but "_runs", the stream that lists the changes of runs.
func watchesOnlyChanges(cfg *command.SubscriptionConfig) bool {
	other := func(name event.StreamName) bool { return name != "" && name != changesName }
	return cfg.Ready == nil && !other(event.StreamName(cfg.Pattern)) && !slices.ContainsFunc(cfg.Streams, other)
}

// nameList reads the field streams. It returns the names sorted and without duplicates.
func nameList(o *request.Object) (names []event.StreamName, err error) {
	list, ok := o.Get("streams")
	if !ok {
		return nil, nil
	}
	if !list.IsArray() {
		return nil, badControl("streams must be an array of names")
	}
	list.ForEach(func(_, v gjson.Result) bool {
		name := relative(v.Str)
		if v.Type != gjson.String || event.CheckStreamName(string(name)) != nil {
			err = badControl("streams contains an invalid stream name")
			return false
		}
		names = append(names, name)
		return true
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

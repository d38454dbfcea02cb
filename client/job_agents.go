package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file lists the agents of a cluster, and changes their settings, such as the concurrency limit and the pause.

const agentsPath = "/v1/agents"

// Agents lists each agent that has open runs, a live host or settings. Runs that name no agent are listed under the name "".
func (c *operator) Agents(ctx context.Context) (event.AgentList, error) {
	var list event.AgentList
	if err := c.get(ctx, agentsPath, nil, &list); err != nil {
		return event.AgentList{}, fmt.Errorf("list agents: %w", err)
	}
	return list, nil
}

// SetAgent changes the settings of an agent, and returns all of them. The agent need not have runs or hosts yet.
func (c *operator) SetAgent(ctx context.Context, name event.AgentName, p event.AgentPatch) (event.AgentSettings, error) {
	fields := map[string]any{}
	if p.Paused != nil {
		fields["paused"] = *p.Paused
	}
	if p.KeepWaiting != nil {
		fields["keepWaiting"] = *p.KeepWaiting
	}
	if p.Concurrency != nil {
		fields["concurrency"] = nil // null removes the limit
		if *p.Concurrency != 0 {
			fields["concurrency"] = *p.Concurrency
		}
	}
	var s event.AgentSettings
	a, err := c.patchAgents(ctx, agentsPath+"/"+url.PathEscape(string(name)), fields)
	if err == nil {
		err = decode(a, &s)
	}
	if err != nil {
		return event.AgentSettings{}, fmt.Errorf("set agent %q: %w", name, err)
	}
	return s, nil
}

// PauseAgents begins or ends the pause of all agents. During it, the cluster also sends no webhook and fires no schedule. The
// pauses of single agents stay as they are.
func (c *operator) PauseAgents(ctx context.Context, paused bool) error {
	if _, err := c.patchAgents(ctx, agentsPath, map[string]any{"paused": paused}); err != nil {
		return fmt.Errorf("set the pause of all agents: %w", err)
	}
	return nil
}

func (c *operator) patchAgents(ctx context.Context, path string, fields map[string]any) (*response, error) {
	body, err := rawjson.Marshal(fields)
	if err != nil {
		return nil, err
	}
	return c.do(ctx, &call{method: http.MethodPatch, path: path, body: body, repeatable: true})
}

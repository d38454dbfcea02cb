package access

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A ticket is a short-lived credential that an app's server gets for a browser. Its grants are its permissions. A node without
// access control is called open. It issues tickets, too, so that the same app works with it. This file makes and reads those.

// OpenTicket is the ticket of a node without access control. No node checks it.
const OpenTicket = "open"

// openTicket returns the ticket of a node without access control. A grant can fix values of the runs that it creates, such
// as their agent and their limit. The ticket then carries the grants, as "open." and their JSON in base64. So a
// frontend's runs get the same values as on a secure node. The ticket is not signed, and protects nothing.
func openTicket(grants []event.Grant) (string, error) {
	if !command.AnyFixesRuns(grants) {
		return OpenTicket, nil
	}
	raw, err := json.Marshal(grants)
	return OpenTicket + "." + base64.RawURLEncoding.EncodeToString(raw), err
}

// holderOfOpenTicket returns a caller with the grants in the request's open ticket. Without one, the caller has none.
func holderOfOpenTicket(r *http.Request) *Caller {
	who := new(Caller)
	_, ticket, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if content, ok := strings.CutPrefix(ticket, OpenTicket+"."); ok && len(content) <= maxCredentialBytes {
		raw, _ := base64.RawURLEncoding.DecodeString(content) // after an error, ParseGrants fails, too
		if grants, err := event.ParseGrants(raw); err == nil {
			who.Ticket, who.permissions = true, []permission{grants}
		}
	}
	return who
}

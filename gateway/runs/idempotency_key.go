package runs

import (
	"context"
	"errors"

	"github.com/oklog/ulid/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
)

// If a request names no run id, the id is derived from its Idempotency-Key, so that a retry on any node names the same run.
// The id also depends on the scope of the key, which is its namespace: usually the tenant, but the thread for a frontend.
// See [access.Caller.KeyScope].

// nameRun sets the id of a run that the request does not name.
func (api *API) nameRun(ctx context.Context, cmd *command.CreateRun, key string) error {
	who := access.Of(ctx)
	prefix := who.RunPrefix(cmd.Thread)
	cmd.Run = NewID(prefix, key)
	if key != "" {
		id, err := api.scopedID(ctx, prefix, cmd.Thread, key)
		if err != nil {
			return err
		}
		cmd.Run = id
	}
	// The node has chosen this id. So the caller needs a grant only for the run's thread, and none for the id.
	who.Generated(cmd.Run)
	return nil
}

// scopedID returns the id for a key in its scope. A run from before [command.LevelEndings] has the id without a scope. This node
// has all such runs, because it has a later level.
func (api *API) scopedID(ctx context.Context, prefix string, thread event.ThreadID, key string) (event.RunID, error) {
	who, unscoped := access.Of(ctx), NewID(prefix, key)
	scope := who.KeyScope(thread)
	switch run, err := api.Reader.RunHead(ctx, unscoped); {
	case errors.Is(err, event.ErrRunDeleted): // its thread is not known, and the request must not run again
		return unscoped, nil
	case errors.Is(err, event.ErrRunNotFound):
	case err != nil:
		return "", err
	// Such an older run has this key. It is the request's own run only if its thread gives the same scope. The first
	// condition is for a run that was created without a thread, and so got a thread with the run's own id.
	case run.ThreadID == event.ThreadID(unscoped) && who.KeyScope("") == scope, who.KeyScope(run.ThreadID) == scope:
		return unscoped, nil
	}
	// The key is new in this scope. With the line break, even an empty scope gives another id than no scope.
	return keyedID(prefix, "\n"+scope, key), nil
}

// keyedID returns the prefix, followed by a hash of prefix, scope and key in the form of a ULID.
func keyedID(prefix, scope, key string) event.RunID {
	id := ulid.ULID(command.HashKey("run id"+prefix+scope, key))
	id[0] &= 0x7f // the ULID then begins with a digit from 0 to 3
	return event.RunID(prefix + id.String())
}

// keyInUse is [event.RunExists] for a run whose id follows from the request's Idempotency-Key.
type keyInUse struct{ *event.RunExists }

func (keyInUse) Error() string {
	return "the Idempotency-Key is in use for a run in another thread; give each new run its own key"
}

// Problem returns the problem's code and fields.
func (e keyInUse) Problem() (code string, fields any) { return e.Code(), e.RunExists }

// explainExists returns the error for an id that a run in another thread has. It leaves out a run that the caller may not read.
func explainExists(ctx context.Context, exists *event.RunExists, fromKey bool) error {
	if exists.Run != nil && access.Of(ctx).Run(ctx, event.MayRead, exists.Run.RunID) != nil {
		exists = new(event.RunExists)
	}
	if fromKey {
		return keyInUse{exists}
	}
	return exists
}

package rules

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for access keys. Apply stores the keys, and removes what is revoked with a key. It never checks a caller's
// credential: the gateway does that.
//
// An access key is a key pair, of which the cluster stores only the public half. After a rotation, a key has several public
// halves for a time: the current one first, and then the replaced ones that are still valid.

// createKey adds a key. A key that was revoked cannot create another one, also if the request was already on its way.
func createKey(tx *transaction, c *command.CreateKey) command.Result {
	keys := tx.state.AccessKeys
	switch {
	case keys.Find(c.ID) != nil:
		return refuse(event.ErrStaleVerdict) // the id is in use; ids are random, so this should not happen
	case c.Creator != "" && keys.Find(c.Creator) == nil:
		return refuse(event.ErrKeyNotFound)
	case countKeys(tx, c.Creator) >= command.MaxKeys:
		return refuse(&event.TooLarge{What: "keys", Limit: command.MaxKeys})
	}
	storeKey(tx, &command.Key{
		ID: c.ID, Name: c.Name, Grants: c.Grants, Creator: c.Creator, CreatedAt: tx.now, ExpiresAt: clonePointer(c.ExpiresAt),
		Halves: []command.KeyHalf{{Public: c.Public}},
	})
	return command.Result{Created: true}
}

// countKeys returns how many keys count in the limit of a creator. These are the keys that this creator has made. Below
// [command.LevelEndings], all keys of the cluster share one limit.
func countKeys(tx *transaction, creator event.KeyID) int {
	return tx.state.AccessKeys.Count(func(k *command.Key) bool { return tx.level < command.LevelEndings || k.Creator == creator })
}

// rotateKey replaces the current public half of a key. The old half stays valid until c.OldUntil, if that is set.
func rotateKey(tx *transaction, c *command.RotateKey) command.Result {
	old := tx.state.AccessKeys.Find(c.ID)
	if old == nil {
		return refuse(event.ErrKeyNotFound)
	}
	k := *old
	k.Halves = []command.KeyHalf{{Public: c.Public}}
	if c.OldUntil != 0 {
		// The half that was current gets its end time now. Older halves keep theirs, and are dropped once it has passed.
		for i, h := range old.Halves {
			if i == 0 {
				h.Until = c.OldUntil
			}
			if h.Until > tx.now && len(k.Halves) < command.MaxKeyHalves {
				k.Halves = append(k.Halves, h)
			}
		}
	}
	storeKey(tx, &k)
	return command.Result{}
}

// revokeKey removes a key, the keys that it has created, and the subscriptions and schedules of all these keys.
func revokeKey(tx *transaction, id event.KeyID) command.Result {
	revoked := make(map[event.KeyID]bool)
	for _, k := range tx.state.AccessKeys.All() {
		if k.ID == id || k.Creator == id {
			revoked[k.ID] = true
			forgetKey(tx, k.ID)
		}
	}
	revokeSubscriptions(tx, func(owner event.KeyID) bool { return revoked[owner] })
	// This removes each schedule whose key does not exist any more.
	revokeSchedules(tx)
	return command.Result{}
}

// forgetKeys removes all keys.
func forgetKeys(tx *transaction) command.Result {
	for _, k := range tx.state.AccessKeys.All() {
		forgetKey(tx, k.ID)
	}
	revokeSubscriptions(tx, func(owner event.KeyID) bool { return owner != "" })
	revokeSchedules(tx)
	return command.Result{}
}

func revokeSubscriptions(tx *transaction, revoked func(owner event.KeyID) bool) {
	for _, s := range slices.Clone(tx.state.Subs.List) {
		if revoked(s.Owner) {
			unsubscribe(tx, s.ID)
		}
	}
}

// storeKey writes a key to memory (tx.state), to the changes for the next flush (tx.changes), and to the state hash (tx.effects).
func storeKey(tx *transaction, k *command.Key) {
	tx.state.AccessKeys.Set(k, tx.index)
	value := stored.EncodeAccessKey(k)
	tx.changes.SetPair(stored.AccessKeyKey(k.ID), value)
	tx.effects.WriteString(string(k.ID))
	tx.effects.Write(value)
}

func forgetKey(tx *transaction, id event.KeyID) {
	tx.state.AccessKeys.Remove(id, tx.index)
	tx.changes.SetPair(stored.AccessKeyKey(id), stored.Forgotten)
	tx.effects.WriteString("revoked " + string(id))
}

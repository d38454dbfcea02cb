package stored

import (
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// View is Badger's content at one moment: a read transaction that all readers of this moment share. Records and keys that
// are removed later stay readable through it.
//
// Badger begins no transaction while it syncs a commit. So code that holds the lock of the state machine's state (package state)
// must not begin a transaction. That state always has a view ready for such code.
//
// A view counts its users, and ends with the last one. Its creator calls [View.Retire]. Each further user calls [View.Hold]
// and [View.Close], which also keep the store open.
type View struct {
	Store *Store
	Txn   *badger.Txn // only read; Badger allows any number of readers and iterators on it
	users atomic.Int64
}

// NewStoreView begins a view. It may wait for the disk, so the state's lock must not be held, unless nobody
// writes to the store yet.
func NewStoreView(st *Store) *View {
	v := &View{Store: st, Txn: st.NewTransaction(false)}
	v.users.Store(1)
	return v
}

// Retire ends the use by the caller of [NewStoreView]. The store may be closed afterwards, as soon as all other users are done.
func (v *View) Retire() {
	if v != nil && v.users.Add(-1) == 0 {
		v.Txn.Discard()
	}
}

// Hold adds a user, who calls Close. The store stays open until then.
func (v *View) Hold() *View {
	v.Store.Hold()
	v.users.Add(1)
	return v
}

// Close ends one use of the view.
func (v *View) Close() {
	v.Retire()
	v.Store.Release()
}

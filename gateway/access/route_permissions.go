package access

import (
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// The functions of this file check permissions. Each route names one. They are not called without access control. A verb is a
// kind of permission, such as read or write.
//
// With --transition, a node also serves requests without a credential. Their [Caller] is nil, and its methods then allow
// everything.

// Nothing is the check of a route that serves everybody.
func Nothing(*gin.Context) error { return nil }

// InHandler is the check of a route whose object only its handler knows. The handler calls [Authenticate] before it
// reads anything, and then checks the caller's grants. Until then the caller may do nothing.
func InHandler(*gin.Context) error { return nil }

// Anybody needs a valid credential.
func Anybody(c *gin.Context) error {
	_, err := Authenticate(c)
	return err
}

// authenticated returns a check that first authenticates the caller, and then passes it to check.
func authenticated(check func(*gin.Context, *Caller) error) request.Need {
	return func(c *gin.Context) error {
		who, err := Authenticate(c)
		if err != nil {
			return err
		}
		return check(c, who)
	}
}

// Whole needs a verb for the whole cluster.
func Whole(verb event.Verb) request.Need {
	return authenticated(func(_ *gin.Context, who *Caller) error { return who.Whole(verb) })
}

// Some needs a verb for any object. The handler or [Caller.Command] checks which.
func Some(verb event.Verb) request.Need {
	return authenticated(func(_ *gin.Context, who *Caller) error { return who.Some(verb) })
}

// ManageKeys needs the verb keys. This is the only check that also rejects a request without a credential under --transition.
func ManageKeys(c *gin.Context) error {
	who, err := Authenticate(c)
	if err == nil && who == nil {
		err = errMissing
	}
	if err != nil {
		return err
	}
	return who.Whole(event.MayKeys)
}

// Member needs the verb observe, or the certificate of a member of the cluster.
func Member(c *gin.Context) error {
	who, err := Authenticate(c)
	if err == nil && (who == nil || who.Node == "") {
		err = who.Whole(event.MayObserve)
	}
	return err
}

// Run needs a verb for the run in the path.
func Run(verb event.Verb) request.Need {
	return authenticated(func(c *gin.Context, who *Caller) error {
		if who == nil {
			return nil
		}
		id, err := request.RunID(c)
		if err != nil {
			return err
		}
		setAuditTarget(c, string(id))
		return who.Run(c.Request.Context(), verb, id)
	})
}

// Thread needs a verb for the thread in the path.
func Thread(verb event.Verb) request.Need {
	return authenticated(func(c *gin.Context, who *Caller) error {
		if who == nil {
			return nil
		}
		id, err := request.PathID(c, "threadId")
		if err != nil {
			return err
		}
		setAuditTarget(c, id)
		return who.Thread(verb, event.ThreadID(id))
	})
}

// Lock needs write for the lock in the path.
var Lock = authenticated(func(c *gin.Context, who *Caller) error {
	if who == nil {
		return nil
	}
	name, err := request.PathID(c, "name")
	if err != nil {
		return err
	}
	return who.ID(event.MayWrite, name)
})

// Observes reports whether a request to a public route may see details. It also works without a credential.
func Observes(c *gin.Context) bool {
	s, _ := c.Request.Context().Value(sessionKey{}).(*session)
	// Without a credential, details are visible only if there is no access control (s is nil), or with --transition.
	if s == nil || len(c.Request.Header["Authorization"]) == 0 {
		return s == nil || s.checker.cfg.Transition
	}
	who, err := Authenticate(c)
	return err == nil && who.Whole(event.MayObserve) == nil
}

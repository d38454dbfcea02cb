package workload

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// The moves of operators.

func changeCluster(w *Workload) {
	node := of(w, "n1", "n2")
	w.sendOne(
		command.LeaderStart{Term: w.state.LeaderTerm() + 1, ClusterID: w.name("c")},
		command.SetMember{ID: node, DirID: "d", HTTP: "h:1", Voter: w.oneIn(2)},
		command.DropMember{ID: node},
		command.RaiseLevel{Level: of(w, command.LevelMembers, w.state.Roster().Level)},
		command.Refound{ClusterID: w.name("c")},
	)
}

func setRetention(w *Workload) {
	w.send(command.SetRetention{MaxAgeMs: w.ms(), MaxRuns: sometimes(w, 2, new(int64(1)))})
}

func setForgetting(w *Workload) {
	w.send(command.SetRetention{MaxAgeMs: w.ms(), ForgetAfterMs: new(of[int64](w, 0, 0, 300))})
}

func changeArchive(w *Workload) {
	w.sendOne(
		command.SetArchive{Enabled: new(true)},
		command.SetArchive{Enabled: sometimes(w, 2, new(false)), KeepLocalMs: w.ms(), TakeOver: w.oneIn(3)},
		command.ClaimArchive{Token: of(w, "x", "y"), Found: of(w, "", "x")},
		&command.ForgetPacks{Packs: newest(w.packs, 4), ErasedThrough: w.rnd.Uint64N(300)},
	)
}

func setAgent(w *Workload) {
	c := command.SetAgent{Agent: w.agent(),
		Paused: new(w.oneIn(4)), Concurrency: sometimes(w, 2, new(of(w, 0, 0, 1, 3))), KeepWaiting: sometimes(w, 2, new(w.oneIn(2)))}
	w.sendOne(c, c, command.PauseAgents{Paused: w.oneIn(4)})
}

func (w *Workload) keyID() event.KeyID { return of[event.KeyID](w, "k", "l", "m") }

func changeKeys(w *Workload) {
	id, public := w.keyID(), command.PublicKey{byte(w.rnd.IntN(9))}
	grant := event.Grant{May: []event.Verb{event.MayCreate}, Thread: "t", Runs: of(w, nil, nil, &event.FixedRuns{OnBusy: "enqueue"}, &event.FixedRuns{Priority: event.PriorityLow})}
	c := &command.CreateKey{ID: id, Creator: sometimes[event.KeyID](w, 3, "k"), Public: public, Grants: []event.Grant{grant}, ExpiresAt: sometimes(w, 2, new(w.soon()))}
	rotate := command.RotateKey{ID: id, Public: public, OldUntil: of(w, 0, w.soon(), w.soon())}
	w.sendOne(c, c, c, rotate, rotate, of[command.Command](w, command.RevokeKey{ID: id}, command.RevokeKey{ID: id}, command.ForgetKeys{}))
}

func changeSchedule(w *Workload) {
	c := &command.PutSchedule{
		ID: of[event.ScheduleID](w, "s", "acme:s"), Paused: sometimes(w, 3, new(w.oneIn(3))),
		Plan:  event.SchedulePlan{Cron: of(w, "@every 1s", "@every 1s", "@hourly"), Zone: "UTC", Agent: w.agent(), Input: sometimes(w, 4, []byte(`{}`))},
		Owner: sometimes(w, 2, command.ScheduleOwner{Key: w.keyID(), Revocable: true}),
	}
	if w.has(command.LevelChanges) {
		c.Plan.RetainMs = w.ms()
	}
	w.sendOne(c, c, c, command.DeleteSchedule{ID: c.ID})
}

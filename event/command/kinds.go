package command

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// Kind is the number of a command type in the Raft log. The numbers must stay stable. A node stops if it finds a kind
// that it does not know. docs/internals/storage.md explains the notation in the comments of the encoders.
//
// An [event.Level] is a version of the rules. The leader proposes a kind only when all nodes have reached its level. The encoding of a
// kind never changes. So a command type that gets new fields also gets a further kind, which is used only if they are set.
type Kind uint8

// The command kinds. Each has a row in the table below.
const (
	KindLeaderStart Kind = 1

	KindAppend    Kind = 2
	KindCreateRun Kind = 3
	KindPatchRun  Kind = 4
	KindDeleteRun Kind = 5

	KindAcquireLease  Kind = 6
	KindReviveLease   Kind = 7
	KindReleaseLease  Kind = 8
	KindExpireLease   Kind = 9
	KindExpireRun     Kind = 10
	KindCancelRun     Kind = 11
	KindEnforceCancel Kind = 12
	KindAcquireLock   Kind = 13
	KindReleaseLock   Kind = 14
	KindExpireLock    Kind = 15

	KindCreateStream    Kind = 20
	KindAppendStream    Kind = 21
	KindDeleteStream    Kind = 22
	KindTouchStream     Kind = 23
	KindExpireStream    Kind = 24
	KindOpenRunStream   Kind = 25
	KindAppendRunStream Kind = 26

	KindSubscribe   Kind = 30
	KindUnsubscribe Kind = 31
	KindLinkStreams Kind = 32
	KindClaimWake   Kind = 33
	KindAckWake     Kind = 34
	KindExpireWake  Kind = 35
	KindNoteWebhook Kind = 36

	KindDeleteThread Kind = 40

	KindSetMember  Kind = 50
	KindDropMember Kind = 51
	KindRaiseLevel Kind = 52
	KindRefound    Kind = 53
	// RaiseLevel has a second kind, which is used for LevelSteps and above. It makes builds from before steps stop at this entry.
	// Otherwise they could apply the rest of the log, and show readers the content of step records, which must stay hidden.
	KindRequireLevel Kind = 54

	KindSetRetention Kind = 60
	KindPurgeRun     Kind = 61
	// CreateRun and PatchRun have a second kind, which is used if they set how long the run is kept.
	KindCreateRetainedRun Kind = 62
	KindPatchRetainedRun  Kind = 63

	KindCreateKey      Kind = 70
	KindRotateKey      Kind = 71
	KindRevokeKey      Kind = 72
	KindForgetKeys     Kind = 73
	KindOwnedSubscribe Kind = 74

	KindSetArchive   Kind = 80
	KindClaimArchive Kind = 81
	KindArchiveRuns  Kind = 82
	KindForgetPacks  Kind = 83

	KindClaimRuns Kind = 90
	KindStartRun  Kind = 91
	// CreateRun and AcquireLease have a further kind, which is used if they say which hosts get the run, or when.
	KindCreateWaitingRun  Kind = 92
	KindAcquireNamedLease Kind = 93
	KindReleaseToWait     Kind = 94
	KindSetSlot           Kind = 95
	// Subscribe and OwnedSubscribe have a further kind, which is used for a subscription to ready runs.
	KindSubscribeReady      Kind = 96
	KindOwnedSubscribeReady Kind = 97

	// The commands that can create a run have a further kind, which is used if they name their credential, the [event.Sender].
	// KindCreateSignedRun is also used for all that concerns retries.
	KindCreateSignedRun     Kind = 100
	KindSignedAppend        Kind = 101
	KindOpenSignedRunStream Kind = 102
	// AcquireLease has a further kind, which is used if the host is new enough to execute a retry.
	KindAcquireAnyLease Kind = 103
	KindPatchThread     Kind = 104

	KindClaimNewRuns Kind = 110

	// CreateRun has a further kind, which is used for timeouts, deferred children, forced retries and the caller's clock.
	KindCreateEndingRun Kind = 120
	KindTimeOut         Kind = 121

	// CreateKey has a second kind, which is used if a grant sets values of the runs that the key creates: see [event.FixedRuns].
	KindCreateFixingKey Kind = 130

	KindSetClock Kind = 135

	KindSetAgent    Kind = 140
	KindPauseAgents Kind = 142
	// CreateRun has a further kind, which is used with an [event.Job]. CreateKey has one that is used if a grant fixes a priority.
	KindCreateJobRun Kind = 141
	KindCreateJobKey Kind = 143

	KindPutSchedule    Kind = 150
	KindDeleteSchedule Kind = 151
	KindFireSchedule   Kind = 152

	KindGiveBack      Kind = 160
	KindFailGivenBack Kind = 161

	KindConditional Kind = 170
	// Conditional has a second kind, which is used with an [Exclusion].
	KindExcluding Kind = 200

	// SetRetention has a second kind, which is used if the cluster must forget ids.
	KindSetForgetting   Kind = 175
	KindForgetRun       Kind = 176
	KindForgetPositions Kind = 177
	// PutSchedule has a second kind, which is used if it sets how long the runs are kept.
	KindPutRetainedSchedule Kind = 178

	KindCancelWithInterrupts Kind = 190

	KindCompressedAppend Kind = 210

	// KindCreateTaggedRun is the last kind of CreateRun. It replaces all others, and takes new fields.
	KindCreateTaggedRun Kind = 220
)

// kindInfo describes a kind of command, except how to apply it. To add a command, add its number above, its row here, its
// type with the methods Kind and encode, and its rule in fsm/internal/rules.
type kindInfo struct {
	name   string
	level  event.Level // the first level that applies it
	decode func(*wireDecoder) Command

	// grows says that the command adds client data to the state, so a cluster with full disks rejects it: see [Grows]. The
	// exception is a small command that ends its run or stream. finishes reports whether a command does that. nil means never.
	grows    bool
	finishes func(Command) bool

	// cost returns how many bytes applying the command can write to the state, beyond what [Cost] allows every command. size is
	// the size of the encoded command, and decode returns the command. nil means 0.
	cost func(size int, decode func() Command) int

	// repeatable reports whether the command can be proposed twice: see [Repeatable].
	// Its functions, such as keyedCreation and numberedAppend, are in safe_to_retry.go.
	repeatable func(Command) bool
}

var kinds = [...]kindInfo{
	KindLeaderStart: {name: "LeaderStart", level: LevelRuns, decode: decodeLeaderStart},

	KindAppend:            {name: "Append", level: LevelRuns, decode: decodeAppend, grows: true, finishes: lastAppend, repeatable: numberedAppend},
	KindCreateRun:         {name: "CreateRun", level: LevelRuns, decode: decodeCreateRun, grows: true, repeatable: keyedCreation},
	KindPatchRun:          {name: "PatchRun", level: LevelRuns, decode: decodePatchRun, grows: true, cost: metadataCost},
	KindDeleteRun:         {name: "DeleteRun", level: LevelRuns, decode: decodeDeleteRun, repeatable: always},
	KindCreateRetainedRun: {name: "CreateRetainedRun", level: LevelRetention, decode: decodeCreateRetainedRun, grows: true, repeatable: keyedCreation},
	KindPatchRetainedRun:  {name: "PatchRetainedRun", level: LevelRetention, decode: decodePatchRetainedRun, grows: true, cost: metadataCost},
	KindDeleteThread:      {name: "DeleteThread", level: LevelMembers, decode: decodeDeleteThread},

	KindAcquireLease:  {name: "AcquireLease", level: LevelRuns, decode: decodeAcquireLease, repeatable: keyedLease},
	KindReviveLease:   {name: "ReviveLease", level: LevelRuns, decode: decodeReviveLease, repeatable: always},
	KindReleaseLease:  {name: "ReleaseLease", level: LevelRuns, decode: decodeReleaseLease, repeatable: always},
	KindExpireLease:   {name: "ExpireLease", level: LevelRuns, decode: decodeExpireLease},
	KindExpireRun:     {name: "ExpireRun", level: LevelRuns, decode: decodeExpireRun, cost: closingCost},
	KindCancelRun:     {name: "CancelRun", level: LevelRuns, decode: decodeCancelRun, cost: cancelCost, repeatable: always},
	KindEnforceCancel: {name: "EnforceCancel", level: LevelRuns, decode: decodeEnforceCancel, cost: closingCost},

	KindCancelWithInterrupts: {name: "CancelWithInterrupts", level: LevelChanges, decode: decodeCancelWithInterrupts, cost: cancelCost, repeatable: always},

	KindAcquireLock: {name: "AcquireLock", level: LevelRuns, decode: decodeAcquireLock, repeatable: keyedLock},
	KindReleaseLock: {name: "ReleaseLock", level: LevelRuns, decode: decodeReleaseLock, repeatable: always},
	KindExpireLock:  {name: "ExpireLock", level: LevelRuns, decode: decodeExpireLock},

	KindCreateStream:    {name: "CreateStream", level: LevelMembers, decode: decodeCreateStream, grows: true, cost: streamChangeCost, repeatable: keyedStream},
	KindAppendStream:    {name: "AppendStream", level: LevelMembers, decode: decodeAppendStream, grows: true, finishes: lastMessages, cost: streamChangeCost, repeatable: numberedMessages},
	KindDeleteStream:    {name: "DeleteStream", level: LevelMembers, decode: decodeDeleteStream, cost: streamChangeCost, repeatable: always},
	KindTouchStream:     {name: "TouchStream", level: LevelMembers, decode: decodeTouchStream, repeatable: always},
	KindExpireStream:    {name: "ExpireStream", level: LevelMembers, decode: decodeExpireStream, cost: streamChangeCost},
	KindOpenRunStream:   {name: "OpenRunStream", level: LevelMembers, decode: decodeOpenRunStream, grows: true, repeatable: keyedOpening},
	KindAppendRunStream: {name: "AppendRunStream", level: LevelMembers, decode: decodeAppendRunStream, grows: true, finishes: lastRunMessages, repeatable: numberedRunMessages},

	KindSubscribe:   {name: "Subscribe", level: LevelMembers, decode: decodeSubscribe, grows: true, cost: wakingCost, repeatable: keyedSubscription},
	KindUnsubscribe: {name: "Unsubscribe", level: LevelMembers, decode: decodeUnsubscribe, repeatable: always},
	KindLinkStreams: {name: "LinkStreams", level: LevelMembers, decode: decodeLinkStreams, grows: true, cost: wakingCost, repeatable: always},
	KindClaimWake:   {name: "ClaimWake", level: LevelMembers, decode: decodeClaimWake, cost: wakingCost},
	KindAckWake:     {name: "AckWake", level: LevelMembers, decode: decodeAckWake, cost: wakingCost},
	KindExpireWake:  {name: "ExpireWake", level: LevelMembers, decode: decodeExpireWake, cost: wakingCost},
	KindNoteWebhook: {name: "NoteWebhook", level: LevelMembers, decode: decodeNoteWebhook},

	KindSetMember:  {name: "SetMember", level: LevelMembers, decode: decodeSetMember},
	KindDropMember: {name: "DropMember", level: LevelMembers, decode: decodeDropMember},
	KindRaiseLevel: {name: "RaiseLevel", level: LevelMembers, decode: decodeRaiseLevel},
	KindRefound:    {name: "Refound", level: LevelMembers, decode: decodeRefound},

	KindSetClock: {name: "SetClock", level: LevelEndings, decode: decodeSetClock},

	KindRequireLevel: {name: "RequireLevel", level: LevelSteps, decode: decodeRaiseLevel},

	KindSetRetention: {name: "SetRetention", level: LevelRetention, decode: decodeSetRetention, repeatable: always},
	KindPurgeRun:     {name: "PurgeRun", level: LevelRetention, decode: decodePurgeRun},

	KindCreateKey:      {name: "CreateKey", level: LevelAccess, decode: decodeCreateKey},
	KindRotateKey:      {name: "RotateKey", level: LevelAccess, decode: decodeRotateKey, cost: keyCost},
	KindRevokeKey:      {name: "RevokeKey", level: LevelAccess, decode: decodeRevokeKey, cost: revokingCost, repeatable: always},
	KindForgetKeys:     {name: "ForgetKeys", level: LevelAccess, decode: decodeForgetKeys, cost: revokingCost, repeatable: always},
	KindOwnedSubscribe: {name: "OwnedSubscribe", level: LevelAccess, decode: decodeOwnedSubscribe, grows: true, cost: wakingCost, repeatable: keyedSubscription},

	KindSetArchive:   {name: "SetArchive", level: LevelArchive, decode: decodeSetArchive, cost: archiveCost, repeatable: always},
	KindClaimArchive: {name: "ClaimArchive", level: LevelArchive, decode: decodeClaimArchive, cost: archiveCost},
	KindArchiveRuns:  {name: "ArchiveRuns", level: LevelArchive, decode: decodeArchiveRuns, cost: archiveCost},
	KindForgetPacks:  {name: "ForgetPacks", level: LevelArchive, decode: decodeForgetPacks, cost: archiveCost, repeatable: always},

	KindClaimRuns:         {name: "ClaimRuns", level: LevelClaims, decode: decodeClaimRuns, cost: claimCost, repeatable: always},
	KindClaimNewRuns:      {name: "ClaimNewRuns", level: LevelRetries, decode: decodeClaimNewRuns, cost: claimCost},
	KindStartRun:          {name: "StartRun", level: LevelClaims, decode: decodeStartRun},
	KindCreateWaitingRun:  {name: "CreateWaitingRun", level: LevelClaims, decode: decodeCreateWaitingRun, grows: true, cost: creationCost, repeatable: keyedCreation},
	KindAcquireNamedLease: {name: "AcquireNamedLease", level: LevelClaims, decode: decodeAcquireNamedLease, repeatable: keyedLease},
	KindReleaseToWait:     {name: "ReleaseToWait", level: LevelClaims, decode: decodeReleaseToWait, cost: cancelCost, repeatable: always},
	KindSetSlot:           {name: "SetSlot", level: LevelClaims, decode: decodeSetSlot},

	KindSubscribeReady:      {name: "SubscribeReady", level: LevelClaims, decode: decodeSubscribe, grows: true, cost: wakingCost, repeatable: keyedSubscription},
	KindOwnedSubscribeReady: {name: "OwnedSubscribeReady", level: LevelClaims, decode: decodeOwnedSubscribe, grows: true, cost: wakingCost, repeatable: keyedSubscription},

	KindCreateSignedRun:     {name: "CreateSignedRun", level: LevelRetries, decode: decodeCreateSignedRun, grows: true, cost: creationCost, repeatable: keyedCreation},
	KindSignedAppend:        {name: "SignedAppend", level: LevelRetries, decode: decodeSignedAppend, grows: true, finishes: lastAppend, repeatable: numberedAppend},
	KindOpenSignedRunStream: {name: "OpenSignedRunStream", level: LevelRetries, decode: decodeOpenSignedRunStream, grows: true, repeatable: keyedOpening},
	KindAcquireAnyLease:     {name: "AcquireAnyLease", level: LevelRetries, decode: decodeAcquireAnyLease, repeatable: keyedLease},
	KindPatchThread:         {name: "PatchThread", level: LevelRetries, decode: decodePatchThread, grows: true, cost: metadataCost},

	KindCreateEndingRun: {name: "CreateEndingRun", level: LevelEndings, decode: decodeCreateEndingRun, grows: true, cost: creationCost, repeatable: keyedCreation},
	KindTimeOut:         {name: "TimeOut", level: LevelEndings, decode: decodeTimeOut, cost: cancelCost},

	KindCreateFixingKey: {name: "CreateFixingKey", level: LevelEndings, decode: decodeCreateKey},

	KindSetAgent:     {name: "SetAgent", level: LevelJobs, decode: decodeSetAgent, cost: agentsCost, repeatable: always},
	KindPauseAgents:  {name: "PauseAgents", level: LevelJobs, decode: decodePauseAgents, cost: agentsCost, repeatable: always},
	KindCreateJobRun: {name: "CreateJobRun", level: LevelJobs, decode: decodeCreateJobRun, grows: true, cost: creationCost, repeatable: keyedCreation},
	KindCreateJobKey: {name: "CreateJobKey", level: LevelJobs, decode: decodeCreateKey},

	KindPutSchedule:    {name: "PutSchedule", level: LevelJobs, decode: decodePutSchedule, grows: true, repeatable: always},
	KindDeleteSchedule: {name: "DeleteSchedule", level: LevelJobs, decode: decodeDeleteSchedule, repeatable: always},
	KindFireSchedule:   {name: "FireSchedule", level: LevelJobs, decode: decodeFireSchedule, grows: true, cost: firingCost},

	KindGiveBack:      {name: "GiveBack", level: LevelJobs, decode: decodeGiveBack, cost: giveBackCost, repeatable: always},
	KindFailGivenBack: {name: "FailGivenBack", level: LevelJobs, decode: decodeFailGivenBack, cost: giveBackCost},

	KindConditional: {name: "Conditional", level: LevelChanges, grows: true}, // conditional.go adds its functions
	KindExcluding:   {name: "Excluding", level: LevelLifetimes, grows: true},

	KindSetForgetting:       {name: "SetForgetting", level: LevelChanges, decode: decodeSetForgetting, repeatable: always},
	KindForgetRun:           {name: "ForgetRun", level: LevelChanges, decode: decodeForgetRun},
	KindForgetPositions:     {name: "ForgetPositions", level: LevelChanges, decode: decodeForgetPositions},
	KindPutRetainedSchedule: {name: "PutRetainedSchedule", level: LevelChanges, decode: decodePutRetainedSchedule, grows: true, repeatable: always},

	KindCompressedAppend: {name: "CompressedAppend", level: LevelConversations, decode: decodeCompressedAppend, grows: true, finishes: compressedAppendEndsRun, repeatable: numberedCompressedAppend},

	KindCreateTaggedRun: {name: "CreateTaggedRun", level: LevelSafeDefaults, decode: decodeCreateTaggedRun, grows: true, cost: creationCost, repeatable: keyedCreation},
}

// info returns the row of a kind, or nil if this build does not know it.
func (k Kind) info() *kindInfo {
	if int(k) >= len(kinds) || kinds[k].decode == nil {
		return nil
	}
	return &kinds[k]
}

// String returns the command's name.
func (k Kind) String() string {
	if info := k.info(); info != nil {
		return info.name
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Level returns the first level that applies the command. For a kind that this build does not know, this is the build's
// own level plus one.
func (k Kind) Level() event.Level {
	if info := k.info(); info != nil {
		return info.level
	}
	return event.LevelCurrent + 1
}

// Kinds returns every kind of command that this build knows, in order of their numbers.
func Kinds() []Kind {
	var all []Kind
	for k := range kinds {
		if Kind(k).info() != nil {
			all = append(all, Kind(k))
		}
	}
	return all
}

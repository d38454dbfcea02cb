package projection

// The packages connect and prompt import this one. So the tests that need them and these helpers are in projection_test.
var (
	Arranged        = arranged
	CheckCut        = checkCut
	CheckHashes     = checkHashes
	CompareWholeRun = compareWholeRun
	DisplayOnly     = displayOnly
	FoldAll         = foldAll
	FoldThread      = foldThread
	Kinds           = kinds
	OwnRuns         = ownRuns
	ReplaceField    = replaceField
	SnapshotOf      = snapshotOf
	TakeAsClient    = takeAsClient
)

const (
	UnnamedPrefix  = unnamedPrefix
	WithheldResult = withheldResult
)

package event

// Level is a version of the rules by which a build can apply commands. The leader proposes a command only when all
// members have reached the command's level. So the nodes of a cluster can be upgraded one by one. Levels are persisted
// and only increase. Package event/command says what each level adds.
type Level uint64

// The range of levels with which this build works.
const (
	// LevelFloor is the level of the last release. Peers and packages must support it, and a node serves requests only from this
	// level on. So only Apply and the readers of stored data meet lower levels.
	LevelFloor Level = 19
	// LevelCurrent is the highest level that this build can apply.
	LevelCurrent Level = 20
)

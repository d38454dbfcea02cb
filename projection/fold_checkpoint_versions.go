package projection

// The versions of the checkpoints. Raise one if its layout changes, or if any events give another fold than before. Otherwise
// an upgraded node continues from the old result. TestChangedFoldHasNewVersion checks this.
const (
	transcriptVersion = 16
	toolsVersion      = 18
	stateVersion      = 1
	outlineVersion    = 12
)

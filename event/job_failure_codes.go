package event

// CodeHostLost is the code of the RUN_ERROR that the cluster writes for a lost host.
const CodeHostLost = "host_lost"

// CodeTooManyTakeovers is the code of the RUN_ERROR for a run that crashes its hosts.
const CodeTooManyTakeovers = "too_many_takeovers"

// CodeStepsDiverged is the code of the RUN_ERROR for a run whose step records no host can follow.
const CodeStepsDiverged = "steps_diverged"

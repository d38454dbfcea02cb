/** Returns the path of the runlog binary for this machine. It throws if that package is not installed. */
export function binaryPath(): string;

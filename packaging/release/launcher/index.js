"use strict";

/**
 * binaryPath returns the path of the runlog binary for this machine.
 * @returns {string}
 */
exports.binaryPath = function binaryPath() {
  const name = `@runlog/cli-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${name}/bin/runlog`);
  } catch (cause) {
    const exists = name in require("./package.json").optionalDependencies;
    throw new Error(
      exists
        ? `The binary is missing. Install the file runlog-cli-${process.platform}-${process.arch}-*.tgz of your release.`
        : `runlog has no binary for ${process.platform} on ${process.arch}.`,
      { cause },
    );
  }
};

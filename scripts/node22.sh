#!/usr/bin/env bash
# Prints the folder of a Node.js that has version 22 or later. If the present one is older, it installs one from conda-forge.
set -euo pipefail
if [ "$(node -p 'parseInt(process.versions.node)')" -ge 22 ]; then
	dirname "$(command -v node)"
	exit
fi
node22=${XDG_CACHE_HOME:-$HOME/.cache}/runlog/node22
[ -x "$node22/bin/node" ] || micromamba create -y -q -p "$node22" --override-channels -c conda-forge nodejs=22 >/dev/null
echo "$node22/bin"

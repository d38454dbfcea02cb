#!/usr/bin/env bash
# Runs Prettier on JavaScript and TypeScript. Without files, it takes all that are not copies of other projects.
#
#   scripts/prettier.sh --write
#   scripts/prettier.sh --check js/index.js
#
# .prettierrc.json leaves the text of templates as it is, because white space in HTML can change a page.
set -euo pipefail
cd "$(dirname "$0")/.."

files=("${@:2}")
if [ ${#files[@]} = 0 ]; then
  while IFS= read -r -d '' file; do
    [ ! -f "$file" ] || files+=("$file")
  done < <(git ls-files -z --cached --others --exclude-standard '*.js' '*.mjs' '*.jsx' '*.ts' '*.tsx' ':!gateway/ui/libraries')
fi
npx --yes --prefer-offline prettier@3.10.3 --log-level warn "${1:?give --check or --write}" "${files[@]}"

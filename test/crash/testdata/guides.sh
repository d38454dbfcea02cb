#!/usr/bin/env bash
# The operator of TestGuidesInOneShell.
set -euo pipefail
declare -A pid
trap 'kill -KILL "${pid[@]}"; wait; tail n?/log' EXIT

# sudo runs a command on the machine $node, and does the work of systemd.
sudo() {
	case $* in
	'-u runlog '*) env -i PATH="$PATH" "${@:3}" ;;
	'systemctl restart runlog')
		kill "${pid[$node]}"
		wait "${pid[$node]}"
		sudo systemctl enable --now runlog
		;;
	'systemctl enable --now runlog')
		env -i PATH="$PATH" runlog serve --config "$node/runlog.json" >>"$node/log" 2>&1 &
		pid[$node]=$!
		;;
	*) return 1 ;;
	esac
}

# follow runs the first code block of a guide that has a text.
follow() { # guide, text
	# shellcheck source=/dev/null
	. "$(grep -lF -- "$2" "$node/$1".? | sed -n 1p)"
}

url() { echo "http://$(grep '"http"' "$node/runlog.json" | cut -d'"' -f4)"; }

# watched follows the check for open requests. A command takes the place of its minute.
watched() (
	meanwhile=$1
	sleep() { "$meanwhile" >&2; }
	follow secure runlog_open_requests_total
)

for node in n1 n2 n3; do
	cp "$(grep -l '"bootstrap"' "$node"/cluster.? | sed -n 1p)" "$node/runlog.json"
	follow cluster --check
	runlog ready --server "$(url)" --wait 2m --live
	[ $node = n1 ] || runlog ready --server "$(url)" --wait 2m
done
follow cluster 'export RUNLOG_SERVER'
forgotten=$RUNLOG_SERVER
curl -fsS "$(url)/v1/runs" -d '{"runId":"acme:first"}'

follow secure 'secure pki'
for node in n1 n2 n3; do
	cp -r "pki/$node" "$node/secure"
	sed -i "s|\"insecure\": true|\"secure\": \"$node/secure\", \"transition\": true|" "$node/runlog.json"
	follow secure 'systemctl restart'
	runlog runs --access pki/operator.json | grep acme:first
done
follow secure 'key create'

# No command sends a key without TLS, not even in a shell that still has the old addresses.
commands() {
	rm -f second.json
	RUNLOG_SERVER=$forgotten runlog key create "second-$node" --tenant acme --may read -o second.json &&
		RUNLOG_SERVER=$forgotten runlog doctor &&
		runlog runs --access backend.json &&
		runlog runs --access second.json
}
for node in n1 n2 n3; do
	[ "$(watched commands)" = 'no open requests' ]
done

# The check sees a client that has a credential, but no TLS.
without_tls() { curl -fsS "$(url)/v1/runs" -H "Authorization: Bearer $(runlog key ticket --tenant acme --may read)"; }
seen=$(watched without_tls) && exit 1
[ "$(grep '^>' <<<"$seen" | cut -d'"' -f2)" = 'GET /v1/runs' ]

for node in n1 n2 n3; do
	sed -i 's|, "transition": true||' "$node/runlog.json"
	follow secure 'systemctl restart'
done
runlog cluster status
runlog runs --access backend.json | grep acme:first
runlog runs --access second.json | grep acme:first
[ "$(curl -s -o /dev/null -w '%{http_code}' "$(url)/v1/runs")" = 400 ]

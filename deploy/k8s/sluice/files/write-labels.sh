#!/bin/sh
# Writes a core node's labels, including its host and zone, to the configuration file OUTPUT.
# LABELS: KEY=VALUE,... from the chart's values, which take precedence. NODE_NAME: the Kubernetes node.
# ZONE: the pod's zone label, or empty. If ZONE_LABEL is set, the zone is that label of the node in the Kubernetes
# API instead, and ACCOUNT is the folder with the service account's token and ca.crt.
set -eu

add() {
    case ",$LABELS" in
    *",$1="*) ;;
    *) LABELS="${LABELS:+$LABELS,}$1=$2" ;;
    esac
}

if [ -n "${ZONE_LABEL:-}" ]; then
    # The API server's certificate need not name kubernetes.default.svc.
    server=$KUBERNETES_SERVICE_HOST
    case $server in *:*) server="[$server]" ;; esac
    node=$(printf 'Authorization: Bearer %s' "$(cat "$ACCOUNT/token")" |
        curl --silent --show-error --fail --noproxy '*' --max-time 30 --cacert "$ACCOUNT/ca.crt" --header @- \
            "https://$server:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$NODE_NAME")
    ZONE=$(printf '%s' "$node" | jq --raw-output '.metadata.labels[env.ZONE_LABEL] // ""')
fi

# A node's name can have 253 characters, and a label's value only 63.
host=$NODE_NAME
if [ ${#host} -gt 63 ]; then
    host=$(printf '%.50s-%.12s' "$host" "$(printf '%s' "$host" | sha256sum)")
fi
add host "$host"

if [ -n "$ZONE" ]; then
    add zone "$ZONE"
else
    echo "found no zone for $NODE_NAME; see core.topology in the chart's values"
fi
printf '%s\n' "$LABELS" | tr , '\n' | sed 's/^/label = /' | tee "$OUTPUT"

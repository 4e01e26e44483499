#!/bin/sh
# Fails if scaling to REPLICAS pods would stop a member of the cluster. Node N runs in the pod with ordinal N - 1.
# NEXT_POD: the DNS name of the first pod that would be stopped. SLUICE_GATEWAY_*: how to reach the core nodes.
# ATTEMPTS: how often to try them, once a second.
set -eu

# A private gateway on loopback needs no token, and works when the release's own gateways are broken.
sluice-gateway --log-level=error &
gateway=$!
trap 'kill $gateway 2>/dev/null || true' EXIT

url=http://$SLUICE_GATEWAY_LISTEN
if curl --silent --fail --noproxy '*' --retry "$ATTEMPTS" --retry-delay 1 --retry-all-errors --max-time 3 "$url/readyz" >/dev/null &&
    cluster=$(sluice cluster --json --url "$url" --timeout 15); then
    members=$(printf '%s' "$cluster" | jq -r --argjson replicas "$REPLICAS" \
        '[.nodes[] | select(.id > $replicas and .membership != "gone" and .role != "compute") | "\(.id) (\(.membership))"] | join(", ")')
    if [ -n "$members" ]; then
        echo "refused: core.replicas=$REPLICAS leaves no pod for these members of the cluster: $members."
        echo "Run 'sluice cluster remove NODE' for each and wait until 'sluice cluster' shows it as gone."
        exit 1
    fi
    echo "every member of the cluster keeps its pod"
elif getent hosts "$NEXT_POD" >/dev/null; then
    echo "refused: core.replicas=$REPLICAS would stop $NEXT_POD, and the cluster cannot confirm that it was removed."
    exit 1
else
    # A change that repairs a broken cluster must be able to go through.
    echo "the cluster does not answer, but this change stops no running pod"
fi

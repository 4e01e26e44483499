#!/bin/sh
# Waits until a core node is ready, which proves that the cluster exists, then sets bootstrap=never in a ConfigMap.
# READY_URLS: the /readyz URLs of the initial members. STATE_PATH: the ConfigMap in the Kubernetes API.
# ACCOUNT: the folder with the service account's token and ca.crt.
set -eu

# The API server's certificate need not name kubernetes.default.svc.
server=$KUBERNETES_SERVICE_HOST
case $server in *:*) server="[$server]" ;; esac

any_ready() {
    for url in $READY_URLS; do
        curl --silent --fail --noproxy '*' --max-time 3 --output /dev/null "$url" && return
    done
    return 1
}

echo "waiting for the cluster to be founded"
until any_ready; do sleep 1; done

# The token goes through standard input so that it does not appear in the process list.
printf 'Authorization: Bearer %s' "$(cat "$ACCOUNT/token")" |
    curl --silent --show-error --fail --noproxy '*' --max-time 30 --output /dev/null --cacert "$ACCOUNT/ca.crt" \
        --retry 20 --retry-delay 2 --retry-all-errors \
        --header @- --header 'Content-Type: application/merge-patch+json' \
        --request PATCH --data '{"data":{"bootstrap":"never"}}' "https://$server:$KUBERNETES_SERVICE_PORT$STATE_PATH"
echo "the cluster exists: from now on an empty node never founds a new one"

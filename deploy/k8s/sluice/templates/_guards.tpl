{{/* Refuses values that would harm the running cluster. Helm can look it up only in install, upgrade and --dry-run=server. */}}
{{- define "sluice.guards" -}}
{{- $core := .Values.core }}
{{- $name := include "sluice.core" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $state := (lookup "v1" "ConfigMap" .Release.Namespace (include "sluice.state" .)).data | default dict }}
{{- $founders := "" }}
{{- $clusterName := "" }}

{{- if $live }}
{{- $hadTls := false }}
{{- range (first $live.spec.template.spec.containers).env }}
{{- if eq .name "SLUICE_PEERS" }}{{ $founders = splitList "," .value | len | toString }}{{ end }}
{{- if eq .name "SLUICE_CLUSTER_NAME" }}{{ $clusterName = .value }}{{ end }}
{{- if eq .name "SLUICE_TLS_CA" }}{{ $hadTls = true }}{{ end }}
{{- end }}
{{- $replicas := int $live.spec.replicas }}
{{- if and (lt (int $core.replicas) $replicas) (not $core.allowScaleDown) }}
{{- fail (printf "core.replicas is %d, but %d core nodes are running and may hold data. To keep them, set core.replicas=%d. To scale down, run 'sluice cluster remove NODE' for each node above %d, wait until 'sluice cluster' shows it as gone, then upgrade with core.allowScaleDown=true" (int $core.replicas) $replicas $replicas (int $core.replicas)) }}
{{- end }}
{{- if and (gt $replicas 0) (ne $hadTls (ne (include "sluice.nodesSecret" .) "")) }}
{{- fail (printf "the nodes run %s TLS, and nodes with and without it refuse each other. To keep that, set fabricTls.insecure=%t. To switch, stop them all first, as 'Certificates' in deploy/kubernetes.md describes" (ternary "with" "without" $hadTls) (not $hadTls)) }}
{{- end }}
{{- /* The annotation keeps the size as it was written; the API server normalizes the one in the claim template. */}}
{{- $size := dig "metadata" "annotations" "sluice/volume-size" $core.persistence.size $live }}
{{- if ne $size $core.persistence.size }}
{{- fail (printf "core.persistence.size is %s, but the StatefulSet was created with %s, which Kubernetes cannot change. To grow the volumes, resize each PersistentVolumeClaim, run 'kubectl -n %s delete statefulset %s --cascade=orphan', then upgrade again" $core.persistence.size $size .Release.Namespace $name) }}
{{- end }}

{{- else if $state.bootstrap }}
{{- $founders = $state.founders }}
{{- $clusterName = $state.clusterName }}
{{- $volumes := false }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if hasPrefix (printf "data-%s-" $name) .metadata.name }}{{ $volumes = true }}{{ end }}
{{- end }}
{{- if not $volumes }}
{{- fail (printf "a cluster was founded under this release name, and none of its volumes is left. Restore the PersistentVolumeClaims, or allow a new, empty cluster with 'kubectl -n %s delete configmap %s'" .Release.Namespace (include "sluice.state" .)) }}
{{- end }}
{{- end }}

{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "sluice.gateway" .) }}
{{- if and (has "--insecure" (first .spec.template.spec.containers).args) (include "sluice.ownServerSecret" $) (not (hasKey $.Values.gateway.tls "insecure")) }}
{{- fail "the gateways serve plain text, and their clients would fail with TLS. To keep that, set gateway.tls.insecure=true. To switch, set gateway.tls.insecure=false, and give the clients an https:// URL and the CA" }}
{{- end }}
{{- end }}

{{- if and $founders (ne (int $founders) (int $core.founders)) }}
{{- fail (printf "core.founders is %d, but the cluster was installed with %s, and its initial members cannot change. Set core.founders=%s; core.replicas sets the number of nodes" (int $core.founders) $founders $founders) }}
{{- end }}
{{- $rootShards := int ($state.rootShards | default 8) }}
{{- if and $founders (ne $rootShards (int ($core.rootShards | default 8))) }}
{{- fail (printf "the root pool was founded with %d shards, and that cannot change. Set core.rootShards=%d, and create another pool for more shards" $rootShards $rootShards) }}
{{- end }}
{{- if and $clusterName (ne $clusterName (include "sluice.clusterName" .)) }}
{{- fail (printf "the cluster is named %q and cannot be renamed to %q. Set core.clusterName to its name" $clusterName (include "sluice.clusterName" .)) }}
{{- end }}
{{- end }}

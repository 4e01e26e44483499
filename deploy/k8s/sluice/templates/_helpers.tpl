{{/* Names are cut so that "-core-headless" and an ordinal still fit into the 63 characters of a DNS label. */}}
{{- define "sluice.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "sluice.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" }}
{{- else if contains (include "sluice.name" .) .Release.Name }}
{{- .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "sluice.name" .) | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "sluice.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
app.kubernetes.io/name: {{ include "sluice.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Called with (dict "root" $ "component" "core"). */}}
{{- define "sluice.selector" -}}
app.kubernetes.io/name: {{ include "sluice.name" .root }}
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "sluice.image" -}}
{{ required "image.repository is not set. Build the image from the Dockerfile, push it to your registry and name it in your values file; pass that file to every helm upgrade" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "sluice.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}
{{- default (include "sluice.fullname" .) .Values.serviceAccount.name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{- define "sluice.core" -}}
{{ include "sluice.fullname" . }}-core
{{- end }}

{{- define "sluice.gateway" -}}
{{ include "sluice.fullname" . }}-gateway
{{- end }}

{{- define "sluice.tokensSecret" -}}
{{- default (printf "%s-tokens" (include "sluice.fullname" .)) .Values.gateway.tokens.existingSecret }}
{{- end }}

{{- define "sluice.state" -}}
{{ include "sluice.fullname" . }}-state
{{- end }}

{{- define "sluice.clusterName" -}}
{{ .Values.core.clusterName | default (printf "%s/%s" .Release.Namespace .Release.Name) }}
{{- end }}

{{/* The DNS name of a core pod. Called with (dict "root" $ "ordinal" 0). */}}
{{- define "sluice.host" -}}
{{- $core := include "sluice.core" .root -}}
{{ $core }}-{{ .ordinal }}.{{ $core }}-headless.{{ .root.Release.Namespace }}.svc
{{- end }}

{{/* The scheme of all fabric addresses. An upgrade with --reuse-values may have no rdma section. */}}
{{- define "sluice.scheme" -}}
{{- $rdma := .Values.rdma | default dict }}
{{- if and $rdma.enabled .Values.fabricTls.nodesSecret }}
{{- fail "rdma.enabled cannot be combined with fabricTls: RDMA links are never encrypted" }}
{{- else if and $rdma.trafficClass (not $rdma.enabled) }}
{{- fail "rdma.trafficClass has no effect without rdma.enabled" }}
{{- end }}
{{- if $rdma.enabled }}verbs{{ else }}tcp{{ end }}
{{- end }}

{{/* The fabric address of the core node with an ordinal: its pod's name in the headless service, which outlives the pod.
     Called with (dict "root" $ "ordinal" 0). */}}
{{- define "sluice.address" -}}
{{ include "sluice.scheme" .root }}:{{ include "sluice.host" . }}:{{ .root.Values.core.ports.fabric }}
{{- end }}

{{/* 1=tcp:…,2=tcp:…: node numbers are ordinals plus one. The founders alone, whatever the number of replicas: a node that
     is none of them joins them. */}}
{{- define "sluice.peers" -}}
{{- if lt (int .Values.core.replicas) (int .Values.core.founders) }}
{{- fail (printf "core.replicas is %d, and core.founders %d: nodes that are not started cannot begin the cluster" (int .Values.core.replicas) (int .Values.core.founders)) }}
{{- end }}
{{- $peers := list }}
{{- range $ordinal := until (int .Values.core.founders) }}
{{- $peers = append $peers (printf "%d=%s" (add1 $ordinal) (include "sluice.address" (dict "root" $ "ordinal" $ordinal))) }}
{{- end }}
{{- join "," $peers }}
{{- end }}

{{/* Where the gateways begin: they learn of all others from these. */}}
{{- define "sluice.nodes" -}}
{{- $nodes := list }}
{{- range $ordinal := until (int .Values.core.founders) }}
{{- $nodes = append $nodes (include "sluice.address" (dict "root" $ "ordinal" $ordinal)) }}
{{- end }}
{{- join "," $nodes }}
{{- end }}

{{/* The host on which every container listens. [::] also accepts IPv4. */}}
{{- define "sluice.anyHost" -}}
{{ if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}
{{- end }}

{{/* An upgrade with --reuse-values may have no IDs. */}}
{{- define "sluice.podSecurity" -}}
{{- $user := .Values.userId | default 10001 }}
{{- $group := .Values.groupId | default 10001 -}}
runAsNonRoot: true
{{- if ne (toString $user) "auto" }}
runAsUser: {{ int64 $user }}
{{- end }}
{{- if ne (toString $group) "auto" }}
runAsGroup: {{ int64 $group }}
fsGroup: {{ int64 $group }}
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "sluice.gatewayUrl" -}}
{{- $scheme := ternary "https" "http" (ne (include "sluice.serverSecret" .) "") }}
{{- printf "%s://%s.%s.svc:%d" $scheme (include "sluice.gateway" .) .Release.Namespace (int .Values.gateway.service.httpPort) }}
{{- end }}

{{- define "sluice.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{/* What the pods of the chart's Jobs share. They are scheduled wherever a gateway may run. */}}
{{- define "sluice.jobPod" -}}
enableServiceLinks: false
terminationGracePeriodSeconds: 1
securityContext:
  {{- include "sluice.podSecurity" . | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.gateway.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.gateway.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* A container that runs a script from files/. Called with (dict "root" $ "script" "NAME.sh"). An init
     container also passes the "resources" of its pod, which keeps the pod's QoS class. */}}
{{- define "sluice.jobContainer" -}}
image: {{ include "sluice.image" .root | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
command:
  - sh
  - -c
  - |
    {{- .root.Files.Get (printf "files/%s" .script) | trim | nindent 4 }}
securityContext:
  {{- include "sluice.containerSecurity" .root | nindent 2 }}
resources:
  {{- with .resources }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 512Mi}
  {{- end }}
{{- end }}

{{/* Appends extraEnv to a container's env, which it may not override. Called with (dict "own" NAMES "extra" LIST "path" TEXT). */}}
{{- define "sluice.extraEnv" -}}
{{- range .extra }}
{{- if has .name $.own }}
{{- fail (printf "%s sets %s, which the chart derives from its other values" $.path .name) }}
{{- end }}
{{- end }}
{{- with .extra }}
{{- toYaml . }}
{{- end }}
{{- end }}

{{/* A map of node labels as KEY=VALUE,... */}}
{{- define "sluice.nodeLabels" -}}
{{- $labels := list }}
{{- range $key, $value := . }}
{{- $labels = append $labels (printf "%s=%s" $key $value) }}
{{- end }}
{{- join "," $labels }}
{{- end }}

{{/* The variables that core and compute nodes share. Called with (dict "root" $ "node" VALUES). */}}
{{- define "sluice.nodeEnv" -}}
{{- if eq (include "sluice.scheme" .root) "verbs" }}
- name: SLUICE_TRUST_VERBS_NETWORK
  value: "yes"
- name: SLUICE_VERBS_TRAFFIC_CLASS
  value: {{ int .root.Values.rdma.trafficClass | toString | quote }}
{{ end -}}
{{- $root := .root }}
{{- with .node }}
- name: SLUICE_PEER_TIMEOUT_MS
  value: {{ .peerTimeoutMs | default 60 | int64 | toString | quote }}
- name: SLUICE_PEER_TIMEOUT_MAX_MS
  value: {{ max (.peerTimeoutMs | default 60) (.peerTimeoutMaxMs | default 3000) | toString | quote }}
- name: SLUICE_ALLOW_INPROCESS
  value: {{ ternary "yes" "no" .allowInprocess | quote }}
- name: SLUICE_ALLOW_COMPILER
  value: {{ ternary "yes" "no" (.allowCompiler | default false) | quote }}
{{- with .lambdaCaps }}
{{- $caps := list }}
{{- range $name, $value := . }}
{{- $caps = append $caps (printf "%s=%v" $name (ternary $value (int64 $value) (kindIs "bool" $value))) }}
{{- end }}
- name: SLUICE_LAMBDA_CAPS
  value: {{ join "," $caps | quote }}
{{- end }}
{{- with .lambdaEnv }}
- name: SLUICE_LAMBDA_ENV
  value: {{ join "," . | quote }}
{{- end }}
- name: SLUICE_LOG_LEVEL
  value: {{ .logLevel | quote }}
{{- if eq ($root.Values.logFormat | default "text") "json" }}
- name: SLUICE_LOG_FORMAT
  value: json
{{- end }}
{{- if include "sluice.nodesSecret" $root }}
- name: SLUICE_TLS_CA
  value: /etc/sluice/fabric-tls/ca.crt
- name: SLUICE_TLS_CERT
  value: /etc/sluice/fabric-tls/tls.crt
- name: SLUICE_TLS_KEY
  value: /etc/sluice/fabric-tls/tls.key
{{- else if $root.Values.fabricTls.insecure }}
- name: SLUICE_INSECURE
  value: "yes"
{{- end }}
{{- with .labels }}
- name: SLUICE_LABELS
  value: {{ include "sluice.nodeLabels" . | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Nonempty if the chart has ServiceMonitors. An upgrade with --reuse-values may have no monitoring section. */}}
{{- define "sluice.scraped" -}}
{{- if dig "serviceMonitor" "enabled" false (.Values.monitoring | default dict) }}yes{{ end }}
{{- end }}

{{/* The chart's own Secret for mutual TLS. Empty with the user's Secrets, with RDMA, and without TLS. */}}
{{- define "sluice.ownFabricSecret" -}}
{{- $tls := .Values.fabricTls }}
{{- if and $tls.insecure $tls.nodesSecret }}
{{- fail "fabricTls.insecure cannot be combined with fabricTls.nodesSecret" }}
{{- else if not (or $tls.insecure $tls.nodesSecret (eq (include "sluice.scheme" .) "verbs")) }}
{{- include "sluice.fullname" . }}-fabric-tls
{{- end }}
{{- end }}

{{/* The Secrets with which nodes and gateways use mutual TLS; empty without it. */}}
{{- define "sluice.nodesSecret" -}}
{{ include "sluice.ownFabricSecret" . | default .Values.fabricTls.nodesSecret }}
{{- end }}

{{- define "sluice.gatewaysSecret" -}}
{{ include "sluice.ownFabricSecret" . | default .Values.fabricTls.gatewaysSecret }}
{{- end }}

{{/* The chart's own Secret for TLS toward clients. Empty with the user's Secret, and without TLS. */}}
{{- define "sluice.ownServerSecret" -}}
{{- $tls := .Values.gateway.tls }}
{{- if and $tls.insecure $tls.secretName }}
{{- fail "gateway.tls.insecure cannot be combined with gateway.tls.secretName" }}
{{- else if not (or $tls.insecure $tls.secretName) }}
{{- include "sluice.gateway" . }}-tls
{{- end }}
{{- end }}

{{/* The Secret with which the gateways serve clients; empty without TLS. */}}
{{- define "sluice.serverSecret" -}}
{{ include "sluice.ownServerSecret" . | default .Values.gateway.tls.secretName }}
{{- end }}

{{/* The Secret with the CA that the site or the cameras must trust; empty if the chart did not make it, or if their values
     name another URL or CA. Called with (dict "root" $ "client" VALUES). */}}
{{- define "sluice.clientCaSecret" -}}
{{- $chosen := .client.url }}
{{- range .client.extraEnv }}{{ if eq .name "SLUICE_CA" }}{{ $chosen = true }}{{ end }}{{ end }}
{{- if not $chosen }}{{ include "sluice.ownServerSecret" .root }}{{ end }}
{{- end }}

{{- $state := include "sluice.state" . }}
{{- $founded := dig "data" "bootstrap" "" (lookup "v1" "ConfigMap" .Release.Namespace $state) }}
# Records that the cluster exists, outside any data volume. Core nodes read the key "bootstrap" at every container start.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $state }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
  {{- if eq .Values.core.persistence.whenDeleted "Retain" }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
data:
  founders: {{ .Values.core.founders | quote }}
  rootShards: {{ .Values.core.rootShards | default 8 | quote }}
  clusterName: {{ include "sluice.clusterName" . | quote }}
  {{- if $founded }}
  bootstrap: never
  {{- end }}
{{- if and (not $founded) (ne (toString .Values.core.bootstrap) "never") }}
{{- $name := printf "%s-bootstrap" (include "sluice.fullname" .) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $state }}]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
{{- $pod := include "sluice.bootstrapPod" . }}
# Sets that key once a node is ready. A Job is immutable, so its name changes with its pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ sha256sum $pod | trunc 6 }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: bootstrap
spec:
  backoffLimit: 1000
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- define "sluice.bootstrapPod" -}}
{{- $urls := list }}
{{- range $ordinal := until (int .Values.core.founders) }}
{{- $urls = append $urls (printf "http://%s:%d/readyz" (include "sluice.host" (dict "root" $ "ordinal" $ordinal)) (int $.Values.core.ports.health)) }}
{{- end -}}
metadata:
  labels:
    {{- include "sluice.selector" (dict "root" . "component" "bootstrap") | nindent 4 }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "sluice.fullname" . }}-bootstrap
  automountServiceAccountToken: true
  {{- include "sluice.jobPod" . | nindent 2 }}
  containers:
    - name: mark-founded
      {{- include "sluice.jobContainer" (dict "root" . "script" "mark-founded.sh") | nindent 6 }}
      env:
        - name: READY_URLS
          value: {{ join " " $urls | quote }}
        - name: STATE_PATH
          value: /api/v1/namespaces/{{ .Release.Namespace }}/configmaps/{{ include "sluice.state" . }}
        - name: ACCOUNT
          value: /var/run/secrets/kubernetes.io/serviceaccount
{{- end }}

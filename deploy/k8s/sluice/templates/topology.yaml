{{- $topology := .Values.core.topology | default dict }}
{{- if and $topology.enabled $topology.readNodes }}
{{- $name := printf "%s:%s-topology" .Release.Namespace (include "sluice.fullname" .) }}
# Lets the init container of a core pod read the zone of its Kubernetes node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "sluice.serviceAccountName" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}

{{- define "sluice.zoneLabel" -}}
{{ .Values.core.topology.zoneLabel | default "topology.kubernetes.io/zone" }}
{{- end }}

{{/* The init container that writes a core node's labels. Only it gets a token for the Kubernetes API. */}}
{{- define "sluice.labelsContainer" -}}
{{- $core := .Values.core -}}
- name: write-labels
  {{- include "sluice.jobContainer" (dict "root" . "script" "write-labels.sh" "resources" $core.resources) | nindent 2 }}
  env:
    - name: OUTPUT
      value: /etc/sluice/labels/labels.conf
    - name: LABELS
      value: {{ include "sluice.nodeLabels" $core.labels | quote }}
    - name: NODE_NAME
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    {{- if $core.topology.readNodes }}
    - name: ZONE_LABEL
      value: {{ include "sluice.zoneLabel" . | quote }}
    - name: ACCOUNT
      value: /etc/sluice/account
    {{- else }}
    - name: ZONE
      valueFrom:
        fieldRef:
          fieldPath: metadata.labels['{{ include "sluice.zoneLabel" . }}']
    {{- end }}
  volumeMounts:
    - {name: labels, mountPath: /etc/sluice/labels}
    {{- if $core.topology.readNodes }}
    - {name: account, mountPath: /etc/sluice/account, readOnly: true}
    {{- end }}
{{- end }}

{{- define "sluice.labelsVolumes" -}}
- name: labels
  emptyDir: {}
{{- if .Values.core.topology.readNodes }}
- name: account
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 600}
      - configMap: {name: kube-root-ca.crt}
{{- end }}
{{- end }}

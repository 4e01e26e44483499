{{- $root := . }}
{{- $monitoring := .Values.monitoring | default dict }}
{{- if include "sluice.scraped" . }}
{{- $monitor := $monitoring.serviceMonitor }}
{{- if and .Values.gateway.tls.secretName (not $monitor.tlsConfig) }}
{{- fail "the gateways use TLS, so set monitoring.serviceMonitor.tlsConfig: the CA, and a serverName that their certificate lists" }}
{{- end }}
{{- range $job, $components := dict "node" (list "core" "compute") "gateway" (list "gateway") }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "sluice.fullname" $root }}-{{ $job }}
  labels:
    {{- merge (include "sluice.labels" $root | fromYaml) ($monitoring.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "sluice.name" $root }}
      app.kubernetes.io/instance: {{ $root.Release.Name }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: {{ toJson $components }}}
  endpoints:
    - port: {{ ternary "health" "http" (eq $job "node") }}
      path: /metrics
      interval: {{ $monitor.interval | default "15s" }}
      {{- if eq $job "gateway" }}
      authorization:
        credentials: {name: {{ include "sluice.tokensSecret" $root }}, key: metrics-token}
      {{- if include "sluice.serverSecret" $root }}
      scheme: https
      tlsConfig:
        {{- with $monitor.tlsConfig }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        serverName: {{ include "sluice.gateway" $root }}
        ca:
          secret: {name: {{ include "sluice.ownServerSecret" $root }}, key: ca.crt}
        {{- end }}
      {{- end }}
      {{- end }}
      relabelings:
        # An alert finds the targets by this name, whatever the release is called.
        - {action: replace, targetLabel: job, replacement: sluice-{{ $job }}}
        {{- with $monitor.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
{{- if dig "prometheusRule" "enabled" false $monitoring }}
---
# Helm cannot read outside the chart, so files/alerts.yml is a copy of deploy/monitoring/alerts.yml.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "sluice.fullname" . }}
  labels:
    {{- merge (include "sluice.labels" . | fromYaml) ($monitoring.labels | default dict) | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}

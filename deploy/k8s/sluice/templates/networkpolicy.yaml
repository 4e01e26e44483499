{{- if .Values.networkPolicy.enabled }}
{{- $root := . }}
# Core nodes: the fabric for core nodes, gateways and the members check; the health port for the kubelet, which plugins let through
# in different ways, so it is open.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sluice.core" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: core
spec:
  podSelector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 14 }}
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" "gateway") | nindent 14 }}
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" "members-check") | nindent 14 }}
        {{- if .Values.compute }}
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" "compute") | nindent 14 }}
        {{- end }}
      ports:
        - port: fabric
    - ports:
        - port: health
{{- if .Values.compute }}
---
# Compute nodes: the same.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sluice.fullname" . }}-compute
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: compute
spec:
  podSelector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "compute") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- range list "core" "compute" "gateway" "members-check" }}
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" .) | nindent 14 }}
        {{- end }}
      ports:
        - port: fabric
    - ports:
        - port: health
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sluice.gateway" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: gateway
spec:
  podSelector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "gateway") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: http
        - port: grpc
      {{- with .Values.networkPolicy.gatewayFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- range $component := list "cameras" "site" }}
        {{- if (index $root.Values $component | default dict).secretName }}
        - podSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" $component) | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- end }}
    {{- if and .Values.networkPolicy.gatewayFrom .Values.networkPolicy.scraperFrom }}
    - ports:
        - port: http
      from:
        {{- toYaml .Values.networkPolicy.scraperFrom | nindent 8 }}
    {{- else if and .Values.networkPolicy.gatewayFrom (include "sluice.scraped" .) }}
    {{- fail "networkPolicy.gatewayFrom restricts who reaches the gateways, so name Prometheus in networkPolicy.scraperFrom" }}
    {{- end }}
{{- end }}

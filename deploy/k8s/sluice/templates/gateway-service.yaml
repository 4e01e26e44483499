{{- $root := . }}
{{- with .Values.gateway }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.gateway" $root }}
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: gateway
  {{- with .service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  {{- if and (eq .service.type "LoadBalancer") .service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml .service.loadBalancerSourceRanges | nindent 4 }}
  {{- end }}
  selector:
    {{- include "sluice.selector" (dict "root" $root "component" "gateway") | nindent 4 }}
  ports:
    - name: http
      port: {{ .service.httpPort }}
      targetPort: http
    - name: grpc
      port: {{ .service.grpcPort }}
      targetPort: grpc
      {{- if .tls.insecure }}
      appProtocol: kubernetes.io/h2c
      {{- end }}
{{- end }}

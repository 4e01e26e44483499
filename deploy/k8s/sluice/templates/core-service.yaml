{{- $root := . }}
# Gives each core node a name that outlives its pod. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.core" . }}-headless
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: core
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 4 }}
  ports:
    - name: fabric
      port: {{ .Values.core.ports.fabric }}
      targetPort: fabric
    {{- if include "sluice.scraped" . }}
    - name: health
      port: {{ .Values.core.ports.health }}
      targetPort: health
    {{- end }}

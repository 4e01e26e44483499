{{- $root := . }}
{{- with .Values.site }}
{{- if .secretName }}
{{- $ca := include "sluice.clientCaSecret" (dict "root" $root "client" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sluice.fullname" $root }}-site
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: site
spec:
  # Two pods would take each other's MQTT sessions, and make each backup twice.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "site") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sluice.labels" $root | nindent 8 }}
        app.kubernetes.io/component: site
      annotations: {{ .podAnnotations | default dict | toJson }}
    spec:
      serviceAccountName: {{ include "sluice.serviceAccountName" $root }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ $root.Values.imagePullSecrets | default list | toJson }}
      nodeSelector: {{ .nodeSelector | default dict | toJson }}
      tolerations: {{ .tolerations | default list | toJson }}
      securityContext:
        {{- include "sluice.podSecurity" $root | nindent 8 }}
      containers:
        - name: site
          image: {{ include "sluice.image" $root | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          workingDir: /etc/sluice/site
          command: [sluice, run]
          args:
            - site.yaml
            {{- range $name, $value := .vars }}
            - {{ printf "--var=%s=%s" $name $value | replace "$" "$$" | toJson }}
            {{- end }}
            {{- if .noApply }}
            - --no-apply
            {{- end }}
            {{- if eq ($root.Values.logFormat | default "text") "json" }}
            - --json
            {{- end }}
          env:
            - name: SLUICE_URL
              value: {{ .url | default (include "sluice.gatewayUrl" $root) | quote }}
            - name: SLUICE_TOKEN
              valueFrom:
                secretKeyRef: {name: {{ .secretName | quote }}, key: token}
            {{- if $ca }}
            - name: SLUICE_CA
              value: /etc/sluice/gateway-ca/ca.crt
            {{- end }}
            {{- include "sluice.extraEnv" (dict "own" (list "SLUICE_URL" "SLUICE_TOKEN") "extra" .extraEnv "path" "site.extraEnv") | nindent 12 }}
          securityContext:
            {{- include "sluice.containerSecurity" $root | nindent 12 }}
          resources: {{ .resources | default dict | toJson }}
          volumeMounts:
            - {name: site, mountPath: /etc/sluice/site, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if .backupsClaim }}
            - {name: backups, mountPath: /var/lib/sluice-backups}
            {{- end }}
            {{- if $ca }}
            - {name: gateway-ca, mountPath: /etc/sluice/gateway-ca, readOnly: true}
            {{- end }}
            {{- with .extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with .extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with $ca }}
        - name: gateway-ca
          secret:
            secretName: {{ . }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        - name: site
          {{- if .volume }}
          {{- toYaml .volume | nindent 10 }}
          {{- else }}
          secret:
            secretName: {{ .secretName | quote }}
            defaultMode: 0440
          {{- end }}
        - {name: tmp, emptyDir: {}}
        {{- with .backupsClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
{{- end }}
{{- end }}

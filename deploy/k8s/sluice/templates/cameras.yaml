{{- $root := . }}
{{- with .Values.cameras }}
{{- if .secretName }}
{{- $ca := include "sluice.clientCaSecret" (dict "root" $root "client" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sluice.fullname" $root }}-cameras
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: cameras
spec:
  # Two pods would mix their frames in the same keys.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "cameras") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sluice.labels" $root | nindent 8 }}
        app.kubernetes.io/component: cameras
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
        - name: cameras
          image: {{ include "sluice.image" $root | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          workingDir: /etc/sluice/cameras
          command: [sluice, bridge, camera]
          args:
            - --config=cameras.conf
            - --metrics={{ include "sluice.anyHost" $root }}:9554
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
            {{- include "sluice.extraEnv" (dict "own" (list "SLUICE_URL" "SLUICE_TOKEN") "extra" .extraEnv "path" "cameras.extraEnv") | nindent 12 }}
          ports:
            - {name: metrics, containerPort: 9554}
          securityContext:
            {{- include "sluice.containerSecurity" $root | nindent 12 }}
          resources: {{ .resources | default dict | toJson }}
          volumeMounts:
            - {name: cameras, mountPath: /etc/sluice/cameras, readOnly: true}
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
        - name: cameras
          secret:
            secretName: {{ .secretName | quote }}
            defaultMode: 0440
{{- end }}
{{- end }}

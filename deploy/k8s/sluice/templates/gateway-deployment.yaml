{{- $root := . }}
{{- with .Values.gateway }}
{{- $tls := include "sluice.serverSecret" $root }}
{{- $scheme := ternary "HTTPS" "HTTP" (ne $tls "") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sluice.gateway" $root }}
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: gateway
spec:
  {{- if not .autoscaling.enabled }}
  replicas: {{ .replicas }}
  {{- end }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "gateway") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sluice.labels" $root | nindent 8 }}
        app.kubernetes.io/component: gateway
        {{- with .podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "sluice.serviceAccountName" $root }}
      automountServiceAccountToken: false
      {{- with $root.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .terminationGracePeriodSeconds }}
      securityContext:
        {{- include "sluice.podSecurity" $root | nindent 8 }}
      containers:
        - name: gateway
          image: {{ include "sluice.image" $root | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          command: [sluice-gateway]
          args:
            - --listen={{ include "sluice.anyHost" $root }}:{{ .ports.http }}
            - --grpc={{ include "sluice.anyHost" $root }}:{{ .ports.grpc }}
            - --nodes={{ include "sluice.nodes" $root }}
            - --tokens=/etc/sluice/tokens/tokens.json
            {{- if $tls }}
            - --tls-certificate=/etc/sluice/tls/tls.crt
            - --tls-key=/etc/sluice/tls/tls.key
            {{- else }}
            - --insecure
            {{- end }}
            {{- if include "sluice.gatewaysSecret" $root }}
            - --core-tls-ca=/etc/sluice/fabric-tls/ca.crt
            - --core-tls-cert=/etc/sluice/fabric-tls/tls.crt
            - --core-tls-key=/etc/sluice/fabric-tls/tls.key
            {{- end }}
            {{- if eq (include "sluice.scheme" $root) "verbs" }}
            - --trust-verbs-network
            - --verbs-traffic-class={{ int $root.Values.rdma.trafficClass }}
            {{- end }}
            {{- range .origins }}
            - --allow-origin={{ . }}
            {{- end }}
            - --log-level={{ .logLevel }}
            {{- if eq ($root.Values.logFormat | default "text") "json" }}
            - --log-format=json
            {{- end }}
            {{- range .extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            {{- if .auditLog }}
            - name: SLUICE_GATEWAY_AUDIT_LOG
              value: "-"
            {{- end }}
            {{- if .accessLog }}
            - name: SLUICE_GATEWAY_ACCESS_LOG
              value: "-"
            {{- end }}
            - name: SLUICE_GATEWAY_DRAIN_TIMEOUT # the grace period, less 5 s of preStop and 2 s to exit
              value: {{ max 0 (sub (int .terminationGracePeriodSeconds) 7) }}s
            {{- $own := list "SLUICE_GATEWAY_DRAIN_TIMEOUT" (and .auditLog "SLUICE_GATEWAY_AUDIT_LOG") (and .accessLog "SLUICE_GATEWAY_ACCESS_LOG") }}
            {{- include "sluice.extraEnv" (dict "own" $own "extra" .extraEnv "path" "gateway.extraEnv") | nindent 12 }}
          ports:
            - name: http
              containerPort: {{ .ports.http }}
            - name: grpc
              containerPort: {{ .ports.grpc }}
          # A new gateway takes traffic once it has reached a node. It then stays in the Service even without a quorum,
          # so that clients get its 503 responses and follower reads instead of refused connections.
          startupProbe:
            httpGet: {path: "/readyz?require=node", port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop: # until the service has forgotten this pod
              exec: {command: [sleep, "5"]}
          securityContext:
            {{- include "sluice.containerSecurity" $root | nindent 12 }}
          {{- with .resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: tokens
              mountPath: /etc/sluice/tokens
              readOnly: true
            {{- if $tls }}
            - name: tls
              mountPath: /etc/sluice/tls
              readOnly: true
            {{- end }}
            {{- if include "sluice.gatewaysSecret" $root }}
            - name: fabric-tls
              mountPath: /etc/sluice/fabric-tls
              readOnly: true
            {{- end }}
            - name: tmp
              mountPath: /tmp
            {{- with .extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with .extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with include "sluice.gatewaysSecret" $root }}
        - name: fabric-tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        - name: tokens
          secret:
            secretName: {{ include "sluice.tokensSecret" $root }}
            defaultMode: 0440
            items:
              - {key: tokens.json, path: tokens.json}
        {{- with $tls }}
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        - name: tmp
          emptyDir: {}
      {{- with .nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .affinity }}
        {{- toYaml .affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "sluice.selector" (dict "root" $root "component" "gateway") | nindent 20 }}
        {{- end }}
      {{- with .topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}

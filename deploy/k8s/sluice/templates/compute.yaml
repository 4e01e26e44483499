{{- $root := . }}
{{- $service := printf "%s-compute" (include "sluice.fullname" .) }}
{{- $taken := untilStep 1 (int (add1 .Values.core.replicas)) 1 }}
{{- if .Values.compute }}
# Gives each compute node a name that outlives its pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: compute
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sluice.selector" (dict "root" $root "component" "compute") | nindent 4 }}
  ports:
    - name: fabric
      port: {{ .Values.core.ports.fabric }}
      targetPort: fabric
    {{- if include "sluice.scraped" . }}
    - name: health
      port: {{ .Values.core.ports.health }}
      targetPort: health
    {{- end }}
{{- end }}
{{- range $name, $group := .Values.compute }}
{{- range $id := untilStep (int .firstId) (int (add .firstId .replicas)) 1 }}
{{- if or (has $id $taken) (gt $id 63) }}
{{- fail (printf "compute.%s needs the node ID %d, which %s. Choose another firstId" $name $id (ternary "is above the limit of 63" "a core node or another group has" (gt $id 63))) }}
{{- end }}
{{- $taken = append $taken $id }}
{{- end }}
{{- $node := pick $root.Values.core "peerTimeoutMs" "peerTimeoutMaxMs" "allowInprocess" "allowCompiler" "lambdaCaps" "logLevel" }}
{{- range $key, $value := $group }}{{ $_ := set $node $key $value }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sluice.fullname" $root }}-c-{{ $name }}
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: compute
spec:
  serviceName: {{ $service }}
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "compute") | nindent 6 }}
      sluice/compute-group: {{ $name | quote }}
  template:
    metadata:
      labels:
        {{- include "sluice.labels" $root | nindent 8 }}
        app.kubernetes.io/component: compute
        sluice/compute-group: {{ $name | quote }}
    spec:
      serviceAccountName: {{ include "sluice.serviceAccountName" $root }}
      automountServiceAccountToken: false
      {{- with $root.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .runtimeClassName }}
      runtimeClassName: {{ . | quote }}
      {{- end }}
      securityContext:
        {{- include "sluice.podSecurity" $root | nindent 8 }}
      containers:
        - name: sluiced
          image: {{ .image | default (include "sluice.image" $root) | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          # The node ID is firstId plus the pod's ordinal.
          command: [sh, -c, 'exec sluiced --id `expr "$FIRST_ID" + "${POD_NAME##*-}"`']
          env:
            - name: FIRST_ID
              value: {{ .firstId | toString | quote }}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SLUICE_ROLE
              value: compute
            - name: SLUICE_DATA
              value: /var/lib/sluice
            - name: SLUICE_LISTEN
              value: {{ printf "%s:%s:%d" (include "sluice.scheme" $root) (include "sluice.anyHost" $root) (int $root.Values.core.ports.fabric) | quote }}
            - name: SLUICE_JOIN
              value: {{ include "sluice.nodes" $root | quote }}
            - name: SLUICE_ADVERTISE
              value: {{ printf "%s:$(POD_NAME).%s.%s.svc:%d" (include "sluice.scheme" $root) $service $root.Release.Namespace (int $root.Values.core.ports.fabric) | quote }}
            - name: SLUICE_HEALTH
              value: {{ printf "%s:%d" (include "sluice.anyHost" $root) (int $root.Values.core.ports.health) | quote }}
            {{- include "sluice.nodeEnv" (dict "root" $root "node" $node) | trim | nindent 12 }}
            {{- $own := splitList " " "FIRST_ID POD_NAME SLUICE_ID SLUICE_ROLE SLUICE_LABELS SLUICE_DATA SLUICE_LISTEN SLUICE_JOIN SLUICE_PEERS SLUICE_ADVERTISE SLUICE_HEALTH SLUICE_PEER_TIMEOUT_MS SLUICE_PEER_TIMEOUT_MAX_MS SLUICE_ALLOW_INPROCESS SLUICE_ALLOW_COMPILER SLUICE_LAMBDA_CAPS SLUICE_LAMBDA_ENV SLUICE_LOG_LEVEL SLUICE_TLS_CA SLUICE_TLS_CERT SLUICE_TLS_KEY SLUICE_INSECURE" }}
            {{- if eq ($root.Values.logFormat | default "text") "json" }}{{ $own = append $own "SLUICE_LOG_FORMAT" }}{{ end }}
            {{- include "sluice.extraEnv" (dict "own" $own "extra" .extraEnv "path" (printf "compute.%s.extraEnv" $name)) | nindent 12 }}
          ports:
            - name: fabric
              containerPort: {{ $root.Values.core.ports.fabric }}
            - name: health
              containerPort: {{ $root.Values.core.ports.health }}
          startupProbe: # it waits for the core nodes
            httpGet: {path: /healthz, port: health}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          securityContext:
            {{- include "sluice.containerSecurity" $root | nindent 12 }}
          {{- with .resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/sluice
            {{- if include "sluice.nodesSecret" $root }}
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
        {{- with include "sluice.nodesSecret" $root }}
        - name: fabric-tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        - name: data # a compute node stores nothing that it cannot fetch again
          emptyDir: {}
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
{{- end }}

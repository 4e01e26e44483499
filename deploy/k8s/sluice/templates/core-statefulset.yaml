{{- $root := . }}
{{- include "sluice.guards" . }}
{{- with .Values.core }}
{{- $topology := dig "enabled" false (.topology | default dict) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sluice.core" $root }}
  labels:
    {{- include "sluice.labels" $root | nindent 4 }}
    app.kubernetes.io/component: core
  annotations:
    sluice/volume-size: {{ .persistence.size | quote }}
spec:
  serviceName: {{ include "sluice.core" $root }}-headless
  replicas: {{ .replicas }}
  # All at once at the start, since none is ready without a quorum; updates still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .minReadySeconds | default 0 }}
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .persistence.whenDeleted }}
    whenScaled: {{ .persistence.whenScaled }}
  selector:
    matchLabels:
      {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sluice.labels" $root | nindent 8 }}
        app.kubernetes.io/component: core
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
      {{- if $topology }}
      initContainers:
        {{- include "sluice.labelsContainer" $root | nindent 8 }}
      {{- end }}
      containers:
        - name: sluiced
          image: {{ include "sluice.image" $root | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          command: [sluiced]
          {{- if $topology }}
          args: [--config, /etc/sluice/labels/labels.conf]
          {{- end }}
          env:
            - name: SLUICE_ID
              value: auto # the pod's ordinal plus one
            - name: SLUICE_DATA
              value: /var/lib/sluice
            - name: SLUICE_LISTEN
              value: {{ printf "%s:%s:%d" (include "sluice.scheme" $root) (include "sluice.anyHost" $root) (int .ports.fabric) | quote }}
            - name: SLUICE_PEERS
              value: {{ include "sluice.peers" $root | quote }}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SLUICE_ADVERTISE # of a node that is no founder
              value: {{ printf "%s:$(POD_NAME).%s-headless.%s.svc:%d" (include "sluice.scheme" $root) (include "sluice.core" $root) $root.Release.Namespace (int .ports.fabric) | quote }}
            - name: SLUICE_HEALTH
              value: {{ printf "%s:%d" (include "sluice.anyHost" $root) (int .ports.health) | quote }}
            - name: SLUICE_CLUSTER_NAME
              value: {{ include "sluice.clusterName" $root | quote }}
            - name: SLUICE_ROOT_SHARDS
              value: {{ .rootShards | default 8 | quote }}
            {{- with .replaceAfter }}
            - name: SLUICE_REPLACE_AFTER
              value: {{ . | quote }}
            {{- end }}
            - name: SLUICE_BOOTSTRAP
              {{- if eq (toString .bootstrap) "never" }}
              value: never
              {{- else }}
              valueFrom: # unset until the cluster exists, then "never"
                configMapKeyRef: {name: {{ include "sluice.state" $root }}, key: bootstrap, optional: true}
              {{- end }}
            - name: SLUICE_CACHE_BYTES
              value: {{ int64 .cacheBytes | toString | quote }}
            - name: SLUICE_VOLATILE_BYTES
              value: {{ int64 .volatileBytes | toString | quote }}
            {{- include "sluice.nodeEnv" (dict "root" $root "node" (ternary (omit . "labels") . $topology)) | trim | nindent 12 }}
            {{- $own := splitList " " "SLUICE_ID SLUICE_DATA SLUICE_LISTEN SLUICE_PEERS POD_NAME SLUICE_ADVERTISE SLUICE_HEALTH SLUICE_CLUSTER_NAME SLUICE_ROOT_SHARDS SLUICE_BOOTSTRAP SLUICE_CACHE_BYTES SLUICE_VOLATILE_BYTES SLUICE_PEER_TIMEOUT_MS SLUICE_PEER_TIMEOUT_MAX_MS SLUICE_ALLOW_INPROCESS SLUICE_ALLOW_COMPILER SLUICE_LAMBDA_CAPS SLUICE_LAMBDA_ENV SLUICE_LOG_LEVEL SLUICE_TLS_CA SLUICE_TLS_CERT SLUICE_TLS_KEY SLUICE_INSECURE" }}
            {{- if .replaceAfter }}{{ $own = append $own "SLUICE_REPLACE_AFTER" }}{{ end }}
            {{- if or .labels $topology }}{{ $own = append $own "SLUICE_LABELS" }}{{ end }}
            {{- if eq ($root.Values.logFormat | default "text") "json" }}{{ $own = append $own "SLUICE_LOG_FORMAT" }}{{ end }}
            {{- include "sluice.extraEnv" (dict "own" $own "extra" .extraEnv "path" "core.extraEnv") | nindent 12 }}
          ports:
            - name: fabric
              containerPort: {{ .ports.fabric }}
            - name: health
              containerPort: {{ .ports.health }}
          startupProbe: # a large log takes a while to be read after a crash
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
            {{- if $topology }}
            - name: labels
              mountPath: /etc/sluice/labels
              readOnly: true
            {{- end }}
            {{- with .extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with .extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if $topology }}
        {{- include "sluice.labelsVolumes" $root | nindent 8 }}
        {{- end }}
        {{- with include "sluice.nodesSecret" $root }}
        - name: fabric-tls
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
                    {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 20 }}
        {{- end }}
      {{- if .topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml .topologySpreadConstraints | nindent 8 }}
      {{- else if $topology }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ include "sluice.zoneLabel" $root | quote }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 14 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          {{- include "sluice.selector" (dict "root" $root "component" "core") | nindent 10 }}
        {{- with .persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          {{- toYaml .persistence.accessModes | nindent 10 }}
        {{- if eq .persistence.storageClass "-" }}
        storageClassName: ""
        {{- else if .persistence.storageClass }}
        storageClassName: {{ .persistence.storageClass | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .persistence.size | quote }}
{{- end }}

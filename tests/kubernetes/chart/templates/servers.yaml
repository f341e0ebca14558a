{{- $name := .Release.Name }}
{{- $labels := dict "app" $name }}
{{- $config := dict "http_port" 8222 "pid_file" "/run/nats/pid" "jetstream" (dict "store_dir" "/data") }}
{{- if gt (int .Values.pods) 1 }}
{{- $routes := list }}
{{- range until (int .Values.pods) }}
{{- $routes = append $routes (printf "nats://%s-%d.%s:6222" $name . $name) }}
{{- end }}
{{- $_ := set $config "cluster" (dict "name" $name "port" 6222 "routes" $routes) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }} }
data:
  nats.conf: {{ printf "server_name: $SERVER_NAME\ninclude settings.json\n%s\n" .Values.lines | quote }}
  settings.json: {{ mergeOverwrite $config .Values.config.merge | toJson | quote }}
---
apiVersion: v1
kind: Service
metadata: { name: {{ $name }} }
spec: {{ mergeOverwrite (dict "clusterIP" "None" "publishNotReadyAddresses" true "selector" $labels) .Values.service | toJson }}
---
{{- define "container" }}
name: nats
image: {{ .Values.image | quote }}
args: [--config, /etc/nats/nats.conf]
env:
  - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: SERVER_NAME, value: "{{ .Values.namePrefix }}$(POD)" }
readinessProbe: { httpGet: { path: {{ .Values.readinessPath | quote }}, port: 8222 }, periodSeconds: 1, timeoutSeconds: 5 }
volumeMounts:
  - { name: config, mountPath: /etc/nats }
  - { name: run, mountPath: /run/nats }
  {{- if .Values.hasVolumes }}
  - { name: data, mountPath: /data }
  {{- end }}
{{- end }}
{{- $container := mergeOverwrite (include "container" . | fromYaml) .Values.container }}
{{- $volumes := list (dict "name" "config" "configMap" (dict "name" $name)) (dict "name" "run" "emptyDir" dict) }}
{{- $pod := dict "containers" (list $container) "volumes" (concat $volumes (.Values.pod.volumes | default list)) }}
{{- $pod = mergeOverwrite $pod (omit .Values.pod "volumes") }}
{{- $claim := dict "accessModes" (list "ReadWriteOnce") "resources" (dict "requests" (dict "storage" "1Gi")) }}
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: {{ $name }} }
spec:
  replicas: {{ .Values.pods }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  selector: { matchLabels: {{ toJson $labels }} }
  template:
    metadata: { labels: {{ toJson $labels }} }
    spec: {{ toJson $pod }}
  {{- if .Values.hasVolumes }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: {{ merge (deepCopy .Values.claim) $claim | toJson }}
  {{- end }}
  {{- range $key, $value := .Values.statefulSet }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
{{- range .Values.objects }}
---
{{ toJson . }}
{{- end }}

# Made of rules.yaml by: go run ./manifests/observe/gen
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: oaas
  namespace: oaas
  labels:
    app.kubernetes.io/part-of: oaas
spec:
  groups:
    - name: oaas-records
      rules:
        - record: oaas:http_errors:ratio5m
          expr: |
            sum by (namespace) (rate(http_errors_total{http_status_code=~"5.."}[5m])) / sum by (namespace) (rate(http_requests_total[5m]))
        - record: oaas:calls_failed:ratio5m
          expr: |
            sum by (namespace, class) (rate(oaas_calls_total{outcome!="OK"}[5m])) / sum by (namespace, class) (rate(oaas_calls_total[5m]))
        - record: oaas:call_seconds:p99_5m
          expr: histogram_quantile(0.99, sum by (le, namespace, class) (rate(oaas_call_seconds_bucket[5m])))
        - record: oaas:commit_seconds:p99_5m
          expr: histogram_quantile(0.99, sum by (le, namespace) (rate(oaas_shard_commit_seconds_bucket[5m])))
    - name: oaas
      rules:
        - alert: OaasComponentDown
          expr: up{job=~"oaas-.*"} == 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.job }} in {{ $labels.namespace }} does not answer"
            description: "Prometheus has not reached {{ $labels.instance }} for 5 minutes. Look at its pod: kubectl -n {{ $labels.namespace }} describe pod {{ $labels.pod }}"
        - alert: OaasGatewayErrors
          expr: oaas:http_errors:ratio5m > 0.05
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "More than 5 % of the requests in {{ $labels.namespace }} fail"
            description: "{{ $value | humanizePercentage }} of the answers of the gateway are 5xx. The dashboard of the gateway says which status; 503 is a grid that cannot be reached."
        - alert: OaasCallsFail
          expr: oaas:calls_failed:ratio5m > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "More than 10 % of the calls of {{ $labels.class }} fail"
            description: "{{ $value | humanizePercentage }} of the calls end with an error. oaas_calls_total has the outcomes, the function's log the cause."
        - alert: OaasCommitsSlow
          expr: oaas:commit_seconds:p99_5m > 0.25
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "Commits in {{ $labels.namespace }} take long"
            description: "The slowest 1 % of the commits take more than {{ $value | humanizeDuration }}: the disk of the grid does not keep up."
        - alert: OaasMailboxesFull
          expr: sum by (namespace) (rate(oaas_mailbox_rejected_total{reason="busy"}[5m])) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "Objects in {{ $labels.namespace }} refuse calls"
            description: "More calls wait for one object than its mailbox takes. Spread them over objects, make the method faster or readonly, or raise mailbox_limit."
        - alert: OaasOutboxLag
          expr: max by (namespace, pod) (oaas_outbox_lag_seconds) > 60
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "Events of {{ $labels.pod }} are not delivered"
            description: "The oldest event waits for {{ $value | humanizeDuration }}: a target is down, or too slow."
        - alert: OaasDeadLetters
          expr: sum by (namespace) (increase(oaas_outbox_dead_letters_total[10m])) > 0
          labels: {severity: warning}
          annotations:
            summary: "Events in {{ $labels.namespace }} became dead letters"
            description: "Targets refused them, or did not accept them in all attempts. They are kept: oaas trigger dead CLASS lists them."
        - alert: OaasNoLeader
          expr: max by (namespace, pod) (oaas_member_has_leader) == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.pod }} in {{ $labels.namespace }} knows no leader"
            description: "It is cut off, or most copies of its class are away, so that nothing can be written. oaas grid status names the missing members."
        - alert: OaasCopiesMissing
          expr: max by (namespace, pod) (oaas_members_missing * oaas_member_leads) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The class that {{ $labels.pod }} leads lacks {{ $value }} of its copies"
            description: "It serves, but tolerates fewer failures than it asks for. oaas grid status says what to do."
        - alert: OaasBackupsFail
          expr: sum by (namespace, pod) (increase(oaas_backup_failures_total[1h])) > 0
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: "Backups of {{ $labels.pod }} fail"
            description: "No scheduled backup has succeeded for an hour; they are repeated. The log has the reason: kubectl -n {{ $labels.namespace }} logs {{ $labels.pod }}"
        - alert: OaasFunctionShortOfPods
          expr: |
            max by (namespace_name, configuration_name) (autoscaler_desired_pods)
              > max by (namespace_name, configuration_name) (autoscaler_actual_pods)
            or max by (k8s_namespace_name, kn_configuration_name) (kn_revision_pods_desired)
              > max by (k8s_namespace_name, kn_configuration_name) (kn_revision_pods_count)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.configuration_name }}{{ $labels.kn_configuration_name }} has fewer pods than it needs"
            description: "Pods do not become ready, or the cluster has no room: kubectl -n {{ $labels.namespace_name }}{{ $labels.k8s_namespace_name }} get pods, and get classruntimes for the reason."
        - alert: OaasRouterDrops
          expr: sum by (namespace, reason) (rate(zenoh_router_dropped_total[5m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The router in {{ $labels.namespace }} drops messages ({{ $labels.reason }})"
            description: "A session does not take its messages as fast as they come, or access control refuses them; the router's log names it."
        - alert: OaasReconcileErrors
          expr: sum by (namespace) (rate(controller_runtime_reconcile_errors_total{controller="classruntime"}[5m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The Class Runtime Manager in {{ $labels.namespace }} fails to reconcile"
            description: "kubectl get classruntimes has the reason of each; the log of oaas-crm the errors."
        - alert: OaasDeviceMessagesFail
          expr: |
            sum by (namespace) (rate(gateway_mqtt_received_total{outcome=~"refused|failed"}[5m]))
              / sum by (namespace) (rate(gateway_mqtt_received_total[5m])) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "More than 10 % of the MQTT messages in {{ $labels.namespace }} are not written"
            description: "{{ $value | humanizePercentage }} are refused, or the grid is away or busy. The log of the gateway names clients, topics and reasons."
        - alert: OaasDevicesRefused
          expr: sum by (namespace) (rate(gateway_mqtt_refused_connections_total[5m])) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "MQTT clients in {{ $labels.namespace }} are refused again and again"
            description: "Their tokens do not hold, or there are as many clients as MQTT_MAX_CONNECTIONS allows. The log of the gateway has the reasons."
        - alert: OaasRuleStuck
          expr: |
            sum by (namespace, rule) (oaas_rule_queued) > 0
              and sum by (namespace, rule) (increase(oaas_rule_delivered_total[10m])) == 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The rule {{ $labels.rule }} in {{ $labels.namespace }} delivers nothing"
            description: "{{ $value }} messages wait: the target is away, or refuses them. oaas rule list has the last error. When the queue is full, further ones are dropped."
        - alert: OaasRuleDrops
          expr: sum by (namespace, rule, reason) (increase(oaas_rule_dropped_total[10m])) > 0
          labels: {severity: warning}
          annotations:
            summary: "The rule {{ $labels.rule }} in {{ $labels.namespace }} drops messages ({{ $labels.reason }})"
            description: "oaas rule list has the last error, and the page about rules the meaning of each reason."
        - alert: OaasRulesInvalid
          expr: min by (namespace) (oaas_rules_file_valid) == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "Rules in {{ $labels.namespace }} have errors"
            description: "The rules from before the last change run. oaas rule list, or the status of the ZenohSource or ZenohSink, has the errors."

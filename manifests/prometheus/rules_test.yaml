# promtool test rules manifests/prometheus/rules_test.yaml
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: a running platform raises nothing
    interval: 1m
    input_series:
      - {series: 'up{job="oaas-gateway",namespace="oaas",pod="g-0",instance="a:1"}', values: "1x60"}
      - {series: 'http_requests_total{namespace="oaas"}', values: "0+600x60"}
      - {series: 'http_errors_total{namespace="oaas",http_status_code="404"}', values: "0+100x60"}
      - {series: 'http_errors_total{namespace="oaas",http_status_code="503"}', values: "0+6x60"}
      - {series: 'oaas_calls_total{namespace="oaas",class="shop.cart",outcome="OK"}', values: "0+600x60"}
      - {series: 'oaas_calls_total{namespace="oaas",class="shop.cart",outcome="INTERNAL"}', values: "0+6x60"}
      - {series: 'oaas_shard_commit_seconds_bucket{namespace="oaas",le="0.1"}', values: "0+600x60"}
      - {series: 'oaas_shard_commit_seconds_bucket{namespace="oaas",le="+Inf"}', values: "0+600x60"}
      - {series: 'oaas_mailbox_rejected_total{namespace="oaas",reason="busy"}', values: "3x60"}
      - {series: 'oaas_mailbox_rejected_total{namespace="oaas",reason="stale"}', values: "0+6x60"}
      - {series: 'oaas_outbox_lag_seconds{namespace="oaas",pod="grid-0"}', values: "59x60"}
      - {series: 'oaas_outbox_dead_letters_total{namespace="oaas"}', values: "7x60"}
      - {series: 'oaas_backup_failures_total{namespace="oaas",pod="grid-0"}', values: "1x60"}
      - {series: 'oaas_member_has_leader{namespace="oaas",pod="grid-0"}', values: "1x58 0 1"}
      - {series: 'oaas_member_leads{namespace="oaas",pod="grid-0"}', values: "1x60"}
      - {series: 'oaas_members_missing{namespace="oaas",pod="grid-0"}', values: "0x55 1x4"}
      - {series: 'autoscaler_desired_pods{namespace_name="oaas",configuration_name="cart"}', values: "2x60"}
      - {series: 'autoscaler_actual_pods{namespace_name="oaas",configuration_name="cart"}', values: "2x60"}
      - {series: 'kn_revision_pods_desired{k8s_namespace_name="oaas",kn_configuration_name="shop"}', values: "2x60"}
      - {series: 'kn_revision_pods_count{k8s_namespace_name="oaas",kn_configuration_name="shop"}', values: "2x60"}
      - {series: 'zenoh_router_dropped_total{namespace="oaas",reason="slow"}', values: "5x60"}
      - {series: 'controller_runtime_reconcile_errors_total{namespace="oaas",controller="classruntime"}', values: "2x60"}
      - {series: 'gateway_mqtt_received_total{namespace="oaas",outcome="written"}', values: "0+600x60"}
      - {series: 'gateway_mqtt_received_total{namespace="oaas",outcome="refused"}', values: "0+6x60"}
      - {series: 'gateway_mqtt_refused_connections_total{namespace="oaas"}', values: "0+1x60"}
      - {series: 'oaas_rule_queued{namespace="oaas",rule="hot"}', values: "9x60"}
      - {series: 'oaas_rule_delivered_total{namespace="oaas",rule="hot"}', values: "0+6x60"}
      - {series: 'oaas_rule_dropped_total{namespace="oaas",rule="hot",reason="full"}', values: "7x60"}
      - {series: 'oaas_rules_file_valid{namespace="oaas"}', values: "1x60"}
    alert_rule_test: &none
      - {alertname: OaasComponentDown, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasGatewayErrors, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasCallsFail, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasCommitsSlow, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasMailboxesFull, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasOutboxLag, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasDeadLetters, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasNoLeader, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasCopiesMissing, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasBackupsFail, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasFunctionShortOfPods, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasRouterDrops, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasReconcileErrors, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasDeviceMessagesFail, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasDevicesRefused, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasRuleStuck, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasRuleDrops, eval_time: 1h, exp_alerts: []}
      - {alertname: OaasRulesInvalid, eval_time: 1h, exp_alerts: []}
  - name: a platform without load raises nothing
    interval: 1m
    input_series: []
    alert_rule_test: *none
  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="oaas-gateway",namespace="oaas",pod="g-0",instance="a:1"}', values: "0x60"}
      - {series: 'http_requests_total{namespace="oaas"}', values: "0+600x60"}
      - {series: 'http_errors_total{namespace="oaas",http_status_code="503"}', values: "0+60x60"}
      - {series: 'oaas_calls_total{namespace="oaas",class="shop.cart",outcome="OK"}', values: "0+600x60"}
      - {series: 'oaas_calls_total{namespace="oaas",class="shop.cart",outcome="INTERNAL"}', values: "0+200x60"}
      - {series: 'oaas_shard_commit_seconds_bucket{namespace="oaas",le="0.5"}', values: "0+0x60"}
      - {series: 'oaas_shard_commit_seconds_bucket{namespace="oaas",le="1"}', values: "0+600x60"}
      - {series: 'oaas_shard_commit_seconds_bucket{namespace="oaas",le="+Inf"}', values: "0+600x60"}
      - {series: 'oaas_mailbox_rejected_total{namespace="oaas",reason="busy"}', values: "0+6x60"}
      - {series: 'oaas_outbox_lag_seconds{namespace="oaas",pod="grid-0"}', values: "0+60x60"}
      - {series: 'oaas_outbox_dead_letters_total{namespace="oaas"}', values: "0+1x60"}
      - {series: 'oaas_backup_failures_total{namespace="oaas",pod="grid-0"}', values: "0+1x90"}
      - {series: 'oaas_member_has_leader{namespace="oaas",pod="grid-0"}', values: "1x60"}
      - {series: 'oaas_member_leads{namespace="oaas",pod="grid-0"}', values: "1x60"}
      - {series: 'oaas_members_missing{namespace="oaas",pod="grid-0"}', values: "1x60"}
      - {series: 'oaas_member_has_leader{namespace="oaas",pod="grid-1"}', values: "0x60"}
      - {series: 'oaas_member_leads{namespace="oaas",pod="grid-1"}', values: "0x60"}
      - {series: 'oaas_members_missing{namespace="oaas",pod="grid-1"}', values: "2x60"}
      - {series: 'autoscaler_desired_pods{namespace_name="oaas",configuration_name="cart"}', values: "2x60"}
      - {series: 'autoscaler_actual_pods{namespace_name="oaas",configuration_name="cart"}', values: "1x60"}
      - {series: 'kn_revision_pods_desired{k8s_namespace_name="oaas",kn_configuration_name="shop"}', values: "2x60"}
      - {series: 'kn_revision_pods_count{k8s_namespace_name="oaas",kn_configuration_name="shop"}', values: "1x60"}
      - {series: 'zenoh_router_dropped_total{namespace="oaas",reason="slow"}', values: "0+6x60"}
      - {series: 'controller_runtime_reconcile_errors_total{namespace="oaas",controller="classruntime"}', values: "0+6x60"}
      - {series: 'gateway_mqtt_received_total{namespace="oaas",outcome="written"}', values: "0+600x60"}
      - {series: 'gateway_mqtt_received_total{namespace="oaas",outcome="refused"}', values: "0+150x60"}
      - {series: 'gateway_mqtt_received_total{namespace="oaas",outcome="failed"}', values: "0+50x60"}
      - {series: 'gateway_mqtt_refused_connections_total{namespace="oaas"}', values: "0+12x60"}
      - {series: 'oaas_rule_queued{namespace="oaas",rule="hot"}', values: "9x60"}
      - {series: 'oaas_rule_delivered_total{namespace="oaas",rule="hot"}', values: "6x60"}
      - {series: 'oaas_rule_dropped_total{namespace="oaas",rule="hot",reason="full"}', values: "0+6x60"}
      - {series: 'oaas_rules_file_valid{namespace="oaas"}', values: "0x60"}
    promql_expr_test:
      - {expr: 'oaas:http_errors:ratio5m', eval_time: 30m, exp_samples: [{labels: 'oaas:http_errors:ratio5m{namespace="oaas"}', value: 0.1}]}
      - {expr: 'oaas:calls_failed:ratio5m', eval_time: 30m, exp_samples: [{labels: 'oaas:calls_failed:ratio5m{namespace="oaas",class="shop.cart"}', value: 0.25}]}
    alert_rule_test:
      # Not before they last.
      - {alertname: OaasComponentDown, eval_time: 4m, exp_alerts: []}
      - {alertname: OaasCallsFail, eval_time: 9m, exp_alerts: []}
      - {alertname: OaasFunctionShortOfPods, eval_time: 9m, exp_alerts: []}
      - alertname: OaasComponentDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: oaas-gateway, namespace: oaas, pod: g-0, instance: "a:1"}
            exp_annotations:
              summary: "oaas-gateway in oaas does not answer"
              description: "Prometheus has not reached a:1 for 5 minutes. Look at its pod: kubectl -n oaas describe pod g-0"
      - alertname: OaasGatewayErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: oaas}
            exp_annotations:
              summary: "More than 5 % of the requests in oaas fail"
              description: "10% of the answers of the gateway are 5xx. The dashboard of the gateway says which status; 503 is a grid that cannot be reached."
      - alertname: OaasCallsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, class: shop.cart}
            exp_annotations:
              summary: "More than 10 % of the calls of shop.cart fail"
              description: "25% of the calls end with an error. oaas_calls_total has the outcomes, the function's log the cause."
      - alertname: OaasCommitsSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "Commits in oaas take long"
              description: "The slowest 1 % of the commits take more than 995ms: the disk of the grid does not keep up."
      - alertname: OaasMailboxesFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "Objects in oaas refuse calls"
              description: "More calls wait for one object than its mailbox takes. Spread them over objects, make the method faster or readonly, or raise mailbox_limit."
      - alertname: OaasOutboxLag
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, pod: grid-0}
            exp_annotations:
              summary: "Events of grid-0 are not delivered"
              description: "The oldest event waits for 30m 0s: a target is down, or too slow."
      - alertname: OaasDeadLetters
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "Events in oaas became dead letters"
              description: "Targets refused them, or did not accept them in all attempts. They are kept: oaas trigger dead CLASS lists them."
      - alertname: OaasNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: oaas, pod: grid-1}
            exp_annotations:
              summary: "grid-1 in oaas knows no leader"
              description: "It is cut off, or most copies of its class are away, so that nothing can be written. oaas grid status names the missing members."
      - alertname: OaasCopiesMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, pod: grid-0}
            exp_annotations:
              summary: "The class that grid-0 leads lacks 1 of its copies"
              description: "It serves, but tolerates fewer failures than it asks for. oaas grid status says what to do."
      - alertname: OaasBackupsFail
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, pod: grid-0}
            exp_annotations:
              summary: "Backups of grid-0 fail"
              description: "No scheduled backup has succeeded for an hour; they are repeated. The log has the reason: kubectl -n oaas logs grid-0"
      - alertname: OaasFunctionShortOfPods
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace_name: oaas, configuration_name: cart}
            exp_annotations:
              summary: "cart has fewer pods than it needs"
              description: "Pods do not become ready, or the cluster has no room: kubectl -n oaas get pods, and get classruntimes for the reason."
          - exp_labels: {severity: warning, k8s_namespace_name: oaas, kn_configuration_name: shop}
            exp_annotations:
              summary: "shop has fewer pods than it needs"
              description: "Pods do not become ready, or the cluster has no room: kubectl -n oaas get pods, and get classruntimes for the reason."
      - alertname: OaasRouterDrops
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, reason: slow}
            exp_annotations:
              summary: "The router in oaas drops messages (slow)"
              description: "A session does not take its messages as fast as they come, or access control refuses them; the router's log names it."
      - alertname: OaasReconcileErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "The Class Runtime Manager in oaas fails to reconcile"
              description: "kubectl get classruntimes has the reason of each; the log of oaas-crm the errors."
      - alertname: OaasDeviceMessagesFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "More than 10 % of the MQTT messages in oaas are not written"
              description: "25% are refused, or the grid is away or busy. The log of the gateway names clients, topics and reasons."
      - alertname: OaasDevicesRefused
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "MQTT clients in oaas are refused again and again"
              description: "Their tokens do not hold, or there are as many clients as MQTT_MAX_CONNECTIONS allows. The log of the gateway has the reasons."
      - alertname: OaasRuleStuck
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, rule: hot}
            exp_annotations:
              summary: "The rule hot in oaas delivers nothing"
              description: "9 messages wait: the target is away, or refuses them. oaas rule list has the last error. When the queue is full, further ones are dropped."
      - alertname: OaasRuleDrops
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas, rule: hot, reason: full}
            exp_annotations:
              summary: "The rule hot in oaas drops messages (full)"
              description: "oaas rule list has the last error, and the page about rules the meaning of each reason."
      - alertname: OaasRulesInvalid
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: oaas}
            exp_annotations:
              summary: "Rules in oaas have errors"
              description: "The rules from before the last change run. oaas rule list, or the status of the ZenohSource or ZenohSink, has the errors."

{{- if .Values.prometheus.operator.enabled }}
---
apiVersion: v1
data:
  devices.json: |
    {
      "description": "MQTT clients, what devices send, and rules between Zenoh, CloudEvents and objects.",
      "editable": true,
      "panels": [
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 0
          },
          "id": 1,
          "panels": [],
          "title": "MQTT clients",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Connected, and those whose session is kept.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 1
          },
          "id": 2,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(gateway_mqtt_connections{namespace=~\"$namespace\"})",
              "legendFormat": "connected",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(gateway_mqtt_sessions{namespace=~\"$namespace\"})",
              "legendFormat": "sessions",
              "refId": "B"
            }
          ],
          "title": "Clients",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "A wrong token, or too many clients; the log of the gateway has the reasons.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 1
          },
          "id": 3,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(gateway_mqtt_refused_connections_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "refused",
              "refId": "A"
            }
          ],
          "title": "Connections refused",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "refused: the sender made a mistake. failed: the grid was away or busy, and the client has to send it again.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 1
          },
          "id": 4,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (outcome) (rate(gateway_mqtt_received_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}outcome}}",
              "refId": "A"
            }
          ],
          "title": "Messages from clients",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Changes for which a client was too slow are left out: it gets the newest values.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 1
          },
          "id": 5,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(gateway_mqtt_sent_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "sent",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(gateway_mqtt_dropped_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "left out",
              "refId": "B"
            }
          ],
          "title": "Messages to clients",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 9
          },
          "id": 6,
          "panels": [],
          "title": "Values of devices",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Values that were measured before the present ones, and answers to calls that have ended.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 0,
            "y": 10
          },
          "id": 7,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_device_late_values_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "late values",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_device_unasked_answers_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "unasked answers",
              "refId": "B"
            }
          ],
          "title": "Without effect",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "They came faster than they could be written.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 12,
            "y": 10
          },
          "id": 8,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(odgm_zenoh_dropped_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "dropped",
              "refId": "A"
            }
          ],
          "title": "Publications on Zenoh that were dropped",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 18
          },
          "id": 9,
          "panels": [],
          "title": "Rules",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 19
          },
          "id": 10,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule) (rate(oaas_rule_matched_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}rule}} taken",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule) (rate(oaas_rule_delivered_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}rule}} delivered",
              "refId": "B"
            }
          ],
          "title": "Messages taken and delivered",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "A queue that grows is a target that is away, or too slow.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 19
          },
          "id": 11,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule) (oaas_rule_queued{namespace=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}rule}}",
              "refId": "A"
            }
          ],
          "title": "Waiting",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 19
          },
          "id": 12,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule) (rate(oaas_rule_failed_attempts_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}rule}} attempts",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule) (rate(oaas_rule_dead_letters_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}rule}} dead letters",
              "refId": "B"
            }
          ],
          "title": "Failed attempts and dead letters",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 19
          },
          "id": 13,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (rule, reason) (rate(oaas_rule_dropped_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}rule}} {{ "{{" }}reason}}",
              "refId": "A"
            }
          ],
          "title": "Dropped",
          "type": "timeseries"
        }
      ],
      "refresh": "30s",
      "schemaVersion": 39,
      "tags": [
        "oaas"
      ],
      "templating": {
        "list": [
          {
            "label": "Data source",
            "name": "datasource",
            "query": "prometheus",
            "type": "datasource"
          },
          {
            "allValue": ".*",
            "current": {
              "text": "All",
              "value": "$__all"
            },
            "datasource": {
              "type": "prometheus",
              "uid": "${datasource}"
            },
            "includeAll": true,
            "label": "Namespace",
            "multi": true,
            "name": "namespace",
            "query": "label_values(namespace)",
            "refresh": 2,
            "type": "query"
          }
        ]
      },
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "title": "oaas / devices and rules",
      "uid": "oaas-devices"
    }
  functions.json: |
    {
      "description": "How Knative scales the functions of classes: asked for, there, and what calls wait for.",
      "editable": true,
      "panels": [
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 0
          },
          "id": 1,
          "panels": [],
          "title": "Scale",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Asked for by the autoscaler, and there.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 1
          },
          "id": 2,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_desired_pods{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_pods_desired{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} desired",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_actual_pods{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_pods_count{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} ready",
              "refId": "B"
            }
          ],
          "title": "Pods",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Pending, or started and not ready: an image that does not come, a start that fails.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 1
          },
          "id": 3,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_pending_pods{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_pods_pending_count{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} pending",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_not_ready_pods{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_pods_not_ready_count{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} not ready",
              "refId": "B"
            }
          ],
          "title": "Pods that are not ready",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "1 while the autoscaler follows the short window.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 1
          },
          "id": 4,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max by (configuration_name) (autoscaler_panic_mode{namespace_name=~\"$namespace\"}) or max by (kn_configuration_name) (kn_revision_panic_mode{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}}",
              "refId": "A"
            }
          ],
          "title": "Panic mode",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 9
          },
          "id": 5,
          "panels": [],
          "title": "Concurrency",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Calls at a time over the stable and the panic window, and the target of a pod.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 0,
            "y": 10
          },
          "id": 6,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_stable_request_concurrency{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_concurrency_stable{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} stable",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (autoscaler_panic_request_concurrency{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_concurrency_panic{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} panic",
              "refId": "B"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max by (configuration_name) (autoscaler_target_concurrency_per_pod{namespace_name=~\"$namespace\"}) or max by (kn_configuration_name) (kn_revision_concurrency_target{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} target of a pod",
              "refId": "C"
            }
          ],
          "title": "Concurrency",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Below 0 the activator stays in the way of calls.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 12,
            "y": 10
          },
          "id": 7,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "min by (configuration_name) (autoscaler_excess_burst_capacity{namespace_name=~\"$namespace\"}) or min by (kn_configuration_name) (kn_revision_capacity_excess{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}}",
              "refId": "A"
            }
          ],
          "title": "Excess burst capacity",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 18
          },
          "id": 8,
          "panels": [],
          "title": "Activator",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Those that found no pod, and those of functions with a burst capacity.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 19
          },
          "id": 9,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name, response_code_class) (rate(activator_request_count{namespace_name=~\"$namespace\"}[$__rate_interval])) or sum by (kn_configuration_name, http_response_status_code) (rate(http_server_request_duration_seconds_count{k8s_namespace_name=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} {{ "{{" }}response_code_class}}{{ "{{" }}http_response_status_code}}",
              "refId": "A"
            }
          ],
          "title": "Calls through the activator",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 19
          },
          "id": 10,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (configuration_name) (activator_request_concurrency{namespace_name=~\"$namespace\"}) or sum by (kn_configuration_name) (kn_revision_request_concurrency{k8s_namespace_name=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}}",
              "refId": "A"
            }
          ],
          "title": "Calls held by the activator",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Of a function at zero it is the time of its cold start.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "ms"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 19
          },
          "id": 11,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.5, sum by (le, configuration_name) (rate(activator_request_latencies_bucket{namespace_name=~\"$namespace\"}[$__rate_interval]))) or 1000 * histogram_quantile(0.5, sum by (le, kn_configuration_name) (rate(http_server_request_duration_seconds_bucket{k8s_namespace_name=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} p50",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le, configuration_name) (rate(activator_request_latencies_bucket{namespace_name=~\"$namespace\"}[$__rate_interval]))) or 1000 * histogram_quantile(0.99, sum by (le, kn_configuration_name) (rate(http_server_request_duration_seconds_bucket{k8s_namespace_name=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}configuration_name}}{{ "{{" }}kn_configuration_name}} p99",
              "refId": "B"
            }
          ],
          "title": "Time through the activator (p50, p99)",
          "type": "timeseries"
        }
      ],
      "refresh": "30s",
      "schemaVersion": 39,
      "tags": [
        "oaas"
      ],
      "templating": {
        "list": [
          {
            "label": "Data source",
            "name": "datasource",
            "query": "prometheus",
            "type": "datasource"
          },
          {
            "allValue": ".*",
            "current": {
              "text": "All",
              "value": "$__all"
            },
            "datasource": {
              "type": "prometheus",
              "uid": "${datasource}"
            },
            "includeAll": true,
            "label": "Namespace",
            "multi": true,
            "name": "namespace",
            "query": "label_values(namespace)",
            "refresh": 2,
            "type": "query"
          }
        ]
      },
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "title": "oaas / functions",
      "uid": "oaas-functions"
    }
  gateway.json: |
    {
      "description": "What callers see.",
      "editable": true,
      "panels": [
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 0
          },
          "id": 1,
          "panels": [],
          "title": "Requests",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 1
          },
          "id": 2,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (http_method, http_route) (rate(http_requests_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}http_method}} {{ "{{" }}http_route}}",
              "refId": "A"
            }
          ],
          "title": "Requests by route",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 1
          },
          "id": 3,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (http_status_code) (rate(http_errors_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}http_status_code}}",
              "refId": "A"
            }
          ],
          "title": "Errors by status",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 1
          },
          "id": 4,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.5, sum by (le) (rate(http_request_duration_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p50",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99",
              "refId": "B"
            }
          ],
          "title": "Time of a request (p50, p99)",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 1
          },
          "id": 5,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(http_active_connections{namespace=~\"$namespace\"})",
              "legendFormat": "active",
              "refId": "A"
            }
          ],
          "title": "Requests being answered",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 9
          },
          "id": 6,
          "panels": [],
          "title": "Streams",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 10
          },
          "id": 7,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(gateway_streams{namespace=~\"$namespace\"})",
              "legendFormat": "streams",
              "refId": "A"
            }
          ],
          "title": "Open streams of changes",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 10
          },
          "id": 8,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(gateway_stream_changes_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "sent",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(gateway_stream_missing_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "missed",
              "refId": "B"
            }
          ],
          "title": "Changes sent and missed",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 10
          },
          "id": 9,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le) (rate(gateway_stream_lag_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99",
              "refId": "A"
            }
          ],
          "title": "From commit to sending (p99)",
          "type": "timeseries"
        }
      ],
      "refresh": "30s",
      "schemaVersion": 39,
      "tags": [
        "oaas"
      ],
      "templating": {
        "list": [
          {
            "label": "Data source",
            "name": "datasource",
            "query": "prometheus",
            "type": "datasource"
          },
          {
            "allValue": ".*",
            "current": {
              "text": "All",
              "value": "$__all"
            },
            "datasource": {
              "type": "prometheus",
              "uid": "${datasource}"
            },
            "includeAll": true,
            "label": "Namespace",
            "multi": true,
            "name": "namespace",
            "query": "label_values(namespace)",
            "refresh": 2,
            "type": "query"
          }
        ]
      },
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "title": "oaas / gateway",
      "uid": "oaas-gateway"
    }
  grid.json: |
    {
      "description": "Calls, commits, mailboxes and outboxes of the grids.",
      "editable": true,
      "panels": [
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 0
          },
          "id": 1,
          "panels": [],
          "title": "Calls",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 1
          },
          "id": 2,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (class, outcome) (rate(oaas_calls_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}class}} {{ "{{" }}outcome}}",
              "refId": "A"
            }
          ],
          "title": "Calls by outcome",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "With waiting, function and commit.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 1
          },
          "id": 3,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.5, sum by (le, class) (rate(oaas_call_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}class}} p50",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le, class) (rate(oaas_call_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}class}} p99",
              "refId": "B"
            }
          ],
          "title": "Time of a call (p50, p99)",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "What it takes more than this is the platform's.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 1
          },
          "id": 4,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le, class, method) (rate(oaas_function_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "{{ "{{" }}class}}.{{ "{{" }}method}}",
              "refId": "A"
            }
          ],
          "title": "Time of the function alone (p99)",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 1
          },
          "id": 5,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (class) (oaas_invocations_pending{namespace=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}class}}",
              "refId": "A"
            }
          ],
          "title": "Asynchronous calls under way",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 9
          },
          "id": 6,
          "panels": [],
          "title": "Commits",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Commands a commit are the gain of grouping.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 0,
            "y": 10
          },
          "id": 7,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_shard_commits_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "commits",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_shard_commands_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "commands",
              "refId": "B"
            }
          ],
          "title": "Commits and commands",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "The disk, in most cases.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 12,
            "x": 12,
            "y": 10
          },
          "id": 8,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.5, sum by (le) (rate(oaas_shard_commit_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p50",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le) (rate(oaas_shard_commit_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99",
              "refId": "B"
            }
          ],
          "title": "Time of a commit with its sync (p50, p99)",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 18
          },
          "id": 9,
          "panels": [],
          "title": "Copies",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "As the leader of each class with several copies sees them.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 19
          },
          "id": 10,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max by (pod) (oaas_members_missing{namespace=~\"$namespace\"} and oaas_member_leads == 1)",
              "legendFormat": "{{ "{{" }}pod}}",
              "refId": "A"
            }
          ],
          "title": "Missing copies",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 19
          },
          "id": 11,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max by (pod) (oaas_member_behind{namespace=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}pod}}",
              "refId": "A"
            }
          ],
          "title": "Commits that a copy lacks",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Many mean that the network or a disk stalls.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 19
          },
          "id": 12,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max by (pod) (delta(oaas_member_term{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}pod}}",
              "refId": "A"
            }
          ],
          "title": "Elections",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 27
          },
          "id": 13,
          "panels": [],
          "title": "Mailboxes",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 28
          },
          "id": 14,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(oaas_mailbox_waiting{namespace=~\"$namespace\"})",
              "legendFormat": "waiting",
              "refId": "A"
            }
          ],
          "title": "Waiting for the turn of an object",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Of those that waited at all.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 28
          },
          "id": 15,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "histogram_quantile(0.99, sum by (le) (rate(oaas_mailbox_wait_seconds_bucket{namespace=~\"$namespace\"}[$__rate_interval])))",
              "legendFormat": "p99",
              "refId": "A"
            }
          ],
          "title": "Time of waiting (p99)",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "busy: the mailbox of an object was full.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 28
          },
          "id": 16,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (reason) (rate(oaas_mailbox_rejected_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}reason}}",
              "refId": "A"
            }
          ],
          "title": "Got no turn",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 36
          },
          "id": 17,
          "panels": [],
          "title": "Outbox",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 37
          },
          "id": 18,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(oaas_outbox_pending{namespace=~\"$namespace\"})",
              "legendFormat": "pending",
              "refId": "A"
            }
          ],
          "title": "Events that wait",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "A lag that grows is a target that is down.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "s"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 37
          },
          "id": 19,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "max(oaas_outbox_lag_seconds{namespace=~\"$namespace\"})",
              "legendFormat": "lag",
              "refId": "A"
            }
          ],
          "title": "Age of the oldest event",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 37
          },
          "id": 20,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (kind) (rate(oaas_outbox_delivered_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}kind}}",
              "refId": "A"
            }
          ],
          "title": "Events accepted by targets",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 37
          },
          "id": 21,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_outbox_retries_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "retries",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(oaas_outbox_dead_letters_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "dead letters",
              "refId": "B"
            }
          ],
          "title": "Retries and dead letters",
          "type": "timeseries"
        }
      ],
      "refresh": "30s",
      "schemaVersion": 39,
      "tags": [
        "oaas"
      ],
      "templating": {
        "list": [
          {
            "label": "Data source",
            "name": "datasource",
            "query": "prometheus",
            "type": "datasource"
          },
          {
            "allValue": ".*",
            "current": {
              "text": "All",
              "value": "$__all"
            },
            "datasource": {
              "type": "prometheus",
              "uid": "${datasource}"
            },
            "includeAll": true,
            "label": "Namespace",
            "multi": true,
            "name": "namespace",
            "query": "label_values(namespace)",
            "refresh": 2,
            "type": "query"
          }
        ]
      },
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "title": "oaas / object data grid",
      "uid": "oaas-grid"
    }
  router.json: |
    {
      "description": "The Zenoh network of an environment.",
      "editable": true,
      "panels": [
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 0
          },
          "id": 1,
          "panels": [],
          "title": "Sessions",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 0,
            "y": 1
          },
          "id": 2,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (pod) (zenoh_router_sessions{namespace=~\"$namespace\"})",
              "legendFormat": "{{ "{{" }}pod}} sessions",
              "refId": "A"
            }
          ],
          "title": "Sessions",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 8,
            "y": 1
          },
          "id": 3,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(zenoh_router_subscribers{namespace=~\"$namespace\"})",
              "legendFormat": "subscribers",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(zenoh_router_queryables{namespace=~\"$namespace\"})",
              "legendFormat": "queryables",
              "refId": "B"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(zenoh_router_tokens{namespace=~\"$namespace\"})",
              "legendFormat": "tokens",
              "refId": "C"
            }
          ],
          "title": "Keys",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 8,
            "x": 16,
            "y": 1
          },
          "id": 4,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_sessions_refused_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "refused",
              "refId": "A"
            }
          ],
          "title": "Sessions refused",
          "type": "timeseries"
        },
        {
          "collapsed": false,
          "gridPos": {
            "h": 1,
            "w": 24,
            "x": 0,
            "y": 9
          },
          "id": 5,
          "panels": [],
          "title": "Messages",
          "type": "row"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 0,
            "y": 10
          },
          "id": 6,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_received_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "received",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_sent_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "sent",
              "refId": "B"
            }
          ],
          "title": "Publications",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 6,
            "y": 10
          },
          "id": 7,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_queries_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "queries",
              "refId": "A"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_replies_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "replies",
              "refId": "B"
            },
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(rate(zenoh_router_query_timeouts_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "time-outs",
              "refId": "C"
            }
          ],
          "title": "Queries",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "short"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 12,
            "y": 10
          },
          "id": 8,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum(zenoh_router_pending_queries{namespace=~\"$namespace\"})",
              "legendFormat": "pending",
              "refId": "A"
            }
          ],
          "title": "Queries that wait for replies",
          "type": "timeseries"
        },
        {
          "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
          },
          "description": "Sessions that do not keep up, and what access control refused.",
          "fieldConfig": {
            "defaults": {
              "min": 0,
              "unit": "cps"
            },
            "overrides": []
          },
          "gridPos": {
            "h": 8,
            "w": 6,
            "x": 18,
            "y": 10
          },
          "id": 9,
          "options": {
            "legend": {
              "displayMode": "list",
              "placement": "bottom"
            },
            "tooltip": {
              "mode": "multi"
            }
          },
          "targets": [
            {
              "datasource": {
                "type": "prometheus",
                "uid": "${datasource}"
              },
              "expr": "sum by (reason) (rate(zenoh_router_dropped_total{namespace=~\"$namespace\"}[$__rate_interval]))",
              "legendFormat": "{{ "{{" }}reason}}",
              "refId": "A"
            }
          ],
          "title": "Dropped",
          "type": "timeseries"
        }
      ],
      "refresh": "30s",
      "schemaVersion": 39,
      "tags": [
        "oaas"
      ],
      "templating": {
        "list": [
          {
            "label": "Data source",
            "name": "datasource",
            "query": "prometheus",
            "type": "datasource"
          },
          {
            "allValue": ".*",
            "current": {
              "text": "All",
              "value": "$__all"
            },
            "datasource": {
              "type": "prometheus",
              "uid": "${datasource}"
            },
            "includeAll": true,
            "label": "Namespace",
            "multi": true,
            "name": "namespace",
            "query": "label_values(namespace)",
            "refresh": 2,
            "type": "query"
          }
        ]
      },
      "time": {
        "from": "now-1h",
        "to": "now"
      },
      "title": "oaas / router",
      "uid": "oaas-router"
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/name: oaas-dashboards
    app.kubernetes.io/part-of: oaas
    grafana_dashboard: "1"
  name: oaas-dashboards
  namespace: {{ .Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/name: oaas-odgm
    app.kubernetes.io/part-of: oaas
  name: oaas-odgm
  namespace: {{ .Release.Namespace }}
spec:
  podMetricsEndpoints:
  - path: /metrics
    port: http
  selector:
    matchExpressions:
    - key: oaas.io/owner
      operator: Exists
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
  name: oaas-router
  namespace: {{ .Release.Namespace }}
spec:
  podMetricsEndpoints:
  - path: /metrics
    port: http
  selector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - oaas-router
      - oaas-rules
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/part-of: oaas
  name: oaas
  namespace: {{ .Release.Namespace }}
spec:
  groups:
  - name: oaas-records
    rules:
    - expr: |
        sum by (namespace) (rate(http_errors_total{http_status_code=~"5.."}[5m])) / sum by (namespace) (rate(http_requests_total[5m]))
      record: oaas:http_errors:ratio5m
    - expr: |
        sum by (namespace, class) (rate(oaas_calls_total{outcome!="OK"}[5m])) / sum by (namespace, class) (rate(oaas_calls_total[5m]))
      record: oaas:calls_failed:ratio5m
    - expr: histogram_quantile(0.99, sum by (le, namespace, class) (rate(oaas_call_seconds_bucket[5m])))
      record: oaas:call_seconds:p99_5m
    - expr: histogram_quantile(0.99, sum by (le, namespace) (rate(oaas_shard_commit_seconds_bucket[5m])))
      record: oaas:commit_seconds:p99_5m
  - name: oaas
    rules:
    - alert: OaasComponentDown
      annotations:
        description: 'Prometheus has not reached {{ "{{" }} $labels.instance }} for 5 minutes.
          Look at its pod: kubectl -n {{ "{{" }} $labels.namespace }} describe pod {{ "{{" }} $labels.pod
          }}'
        summary: '{{ "{{" }} $labels.job }} in {{ "{{" }} $labels.namespace }} does not answer'
      expr: up{job=~"oaas-.*"} == 0
      for: 5m
      labels:
        severity: critical
    - alert: OaasGatewayErrors
      annotations:
        description: '{{ "{{" }} $value | humanizePercentage }} of the answers of the gateway
          are 5xx. The dashboard of the gateway says which status; 503 is a grid that
          cannot be reached.'
        summary: More than 5 % of the requests in {{ "{{" }} $labels.namespace }} fail
      expr: oaas:http_errors:ratio5m > 0.05
      for: 5m
      labels:
        severity: critical
    - alert: OaasCallsFail
      annotations:
        description: '{{ "{{" }} $value | humanizePercentage }} of the calls end with an error.
          oaas_calls_total has the outcomes, the function''s log the cause.'
        summary: More than 10 % of the calls of {{ "{{" }} $labels.class }} fail
      expr: oaas:calls_failed:ratio5m > 0.1
      for: 10m
      labels:
        severity: warning
    - alert: OaasCommitsSlow
      annotations:
        description: 'The slowest 1 % of the commits take more than {{ "{{" }} $value | humanizeDuration
          }}: the disk of the grid does not keep up.'
        summary: Commits in {{ "{{" }} $labels.namespace }} take long
      expr: oaas:commit_seconds:p99_5m > 0.25
      for: 10m
      labels:
        severity: warning
    - alert: OaasMailboxesFull
      annotations:
        description: More calls wait for one object than its mailbox takes. Spread
          them over objects, make the method faster or readonly, or raise mailbox_limit.
        summary: Objects in {{ "{{" }} $labels.namespace }} refuse calls
      expr: sum by (namespace) (rate(oaas_mailbox_rejected_total{reason="busy"}[5m]))
        > 0
      for: 5m
      labels:
        severity: warning
    - alert: OaasOutboxLag
      annotations:
        description: 'The oldest event waits for {{ "{{" }} $value | humanizeDuration }}:
          a target is down, or too slow.'
        summary: Events of {{ "{{" }} $labels.pod }} are not delivered
      expr: max by (namespace, pod) (oaas_outbox_lag_seconds) > 60
      for: 5m
      labels:
        severity: warning
    - alert: OaasDeadLetters
      annotations:
        description: 'Targets refused them, or did not accept them in all attempts.
          They are kept: oaas trigger dead CLASS lists them.'
        summary: Events in {{ "{{" }} $labels.namespace }} became dead letters
      expr: sum by (namespace) (increase(oaas_outbox_dead_letters_total[10m])) > 0
      labels:
        severity: warning
    - alert: OaasNoLeader
      annotations:
        description: It is cut off, or most copies of its class are away, so that
          nothing can be written. oaas grid status names the missing members.
        summary: '{{ "{{" }} $labels.pod }} in {{ "{{" }} $labels.namespace }} knows no leader'
      expr: max by (namespace, pod) (oaas_member_has_leader) == 0
      for: 2m
      labels:
        severity: critical
    - alert: OaasCopiesMissing
      annotations:
        description: It serves, but tolerates fewer failures than it asks for. oaas
          grid status says what to do.
        summary: The class that {{ "{{" }} $labels.pod }} leads lacks {{ "{{" }} $value }} of its
          copies
      expr: max by (namespace, pod) (oaas_members_missing * oaas_member_leads) > 0
      for: 10m
      labels:
        severity: warning
    - alert: OaasBackupsFail
      annotations:
        description: 'No scheduled backup has succeeded for an hour; they are repeated.
          The log has the reason: kubectl -n {{ "{{" }} $labels.namespace }} logs {{ "{{" }} $labels.pod
          }}'
        summary: Backups of {{ "{{" }} $labels.pod }} fail
      expr: sum by (namespace, pod) (increase(oaas_backup_failures_total[1h])) > 0
      for: 1h
      labels:
        severity: warning
    - alert: OaasFunctionShortOfPods
      annotations:
        description: 'Pods do not become ready, or the cluster has no room: kubectl
          -n {{ "{{" }} $labels.namespace_name }}{{ "{{" }} $labels.k8s_namespace_name }} get pods,
          and get classruntimes for the reason.'
        summary: '{{ "{{" }} $labels.configuration_name }}{{ "{{" }} $labels.kn_configuration_name
          }} has fewer pods than it needs'
      expr: |
        max by (namespace_name, configuration_name) (autoscaler_desired_pods)
          > max by (namespace_name, configuration_name) (autoscaler_actual_pods)
        or max by (k8s_namespace_name, kn_configuration_name) (kn_revision_pods_desired)
          > max by (k8s_namespace_name, kn_configuration_name) (kn_revision_pods_count)
      for: 10m
      labels:
        severity: warning
    - alert: OaasRouterDrops
      annotations:
        description: A session does not take its messages as fast as they come, or
          access control refuses them; the router's log names it.
        summary: The router in {{ "{{" }} $labels.namespace }} drops messages ({{ "{{" }} $labels.reason
          }})
      expr: sum by (namespace, reason) (rate(zenoh_router_dropped_total[5m])) > 0
      for: 10m
      labels:
        severity: warning
    - alert: OaasReconcileErrors
      annotations:
        description: kubectl get classruntimes has the reason of each; the log of
          oaas-crm the errors.
        summary: The Class Runtime Manager in {{ "{{" }} $labels.namespace }} fails to reconcile
      expr: sum by (namespace) (rate(controller_runtime_reconcile_errors_total{controller="classruntime"}[5m]))
        > 0
      for: 10m
      labels:
        severity: warning
    - alert: OaasDeviceMessagesFail
      annotations:
        description: '{{ "{{" }} $value | humanizePercentage }} are refused, or the grid is
          away or busy. The log of the gateway names clients, topics and reasons.'
        summary: More than 10 % of the MQTT messages in {{ "{{" }} $labels.namespace }} are
          not written
      expr: |
        sum by (namespace) (rate(gateway_mqtt_received_total{outcome=~"refused|failed"}[5m]))
          / sum by (namespace) (rate(gateway_mqtt_received_total[5m])) > 0.1
      for: 10m
      labels:
        severity: warning
    - alert: OaasDevicesRefused
      annotations:
        description: Their tokens do not hold, or there are as many clients as MQTT_MAX_CONNECTIONS
          allows. The log of the gateway has the reasons.
        summary: MQTT clients in {{ "{{" }} $labels.namespace }} are refused again and again
      expr: sum by (namespace) (rate(gateway_mqtt_refused_connections_total[5m]))
        > 0.1
      for: 10m
      labels:
        severity: warning
    - alert: OaasRuleStuck
      annotations:
        description: '{{ "{{" }} $value }} messages wait: the target is away, or refuses them.
          oaas rule list has the last error. When the queue is full, further ones
          are dropped.'
        summary: The rule {{ "{{" }} $labels.rule }} in {{ "{{" }} $labels.namespace }} delivers nothing
      expr: |
        sum by (namespace, rule) (oaas_rule_queued) > 0
          and sum by (namespace, rule) (increase(oaas_rule_delivered_total[10m])) == 0
      for: 10m
      labels:
        severity: warning
    - alert: OaasRuleDrops
      annotations:
        description: oaas rule list has the last error, and the page about rules the
          meaning of each reason.
        summary: The rule {{ "{{" }} $labels.rule }} in {{ "{{" }} $labels.namespace }} drops messages
          ({{ "{{" }} $labels.reason }})
      expr: sum by (namespace, rule, reason) (increase(oaas_rule_dropped_total[10m]))
        > 0
      labels:
        severity: warning
    - alert: OaasRulesInvalid
      annotations:
        description: The rules from before the last change run. oaas rule list, or
          the status of the ZenohSource or ZenohSink, has the errors.
        summary: Rules in {{ "{{" }} $labels.namespace }} have errors
      expr: min by (namespace) (oaas_rules_file_valid) == 0
      for: 5m
      labels:
        severity: warning
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/name: oaas
    app.kubernetes.io/part-of: oaas
  name: oaas
  namespace: {{ .Release.Namespace }}
spec:
  endpoints:
  - path: /metrics
    port: http
  - path: /metrics
    port: metrics
  selector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - oaas-gateway
      - oaas-pm
      - oaas-crm
    matchLabels:
      app.kubernetes.io/part-of: oaas
{{- end }}

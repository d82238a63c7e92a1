package observe

// Dashboards are the dashboards of the platform. A test runs every query against a Prometheus that
// has scraped the running platform.
var Dashboards = []Dashboard{functions, grid, gateway, devices, router}

// functions has each figure under two names: that of Knative before 1.19, and that of
// OpenTelemetry, which its later releases use.
var functions = Dashboard{
	Name: "functions", Title: "oaas / functions", Help: "How Knative scales the functions of classes: asked for, there, and what calls wait for.",
	Rows: []Row{
		{"Scale", []Panel{
			{"Pods", Short, "Asked for by the autoscaler, and there.", []Query{
				{`sum by (configuration_name) (autoscaler_desired_pods{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_pods_desired{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} desired"},
				{`sum by (configuration_name) (autoscaler_actual_pods{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_pods_count{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} ready"},
			}},
			{"Pods that are not ready", Short, "Pending, or started and not ready: an image that does not come, a start that fails.", []Query{
				{`sum by (configuration_name) (autoscaler_pending_pods{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_pods_pending_count{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} pending"},
				{`sum by (configuration_name) (autoscaler_not_ready_pods{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_pods_not_ready_count{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} not ready"},
			}},
			{"Panic mode", Short, "1 while the autoscaler follows the short window.", []Query{
				{`max by (configuration_name) (autoscaler_panic_mode{namespace_name=~"$namespace"}) or max by (kn_configuration_name) (kn_revision_panic_mode{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}}"},
			}},
		}},
		{"Concurrency", []Panel{
			{"Concurrency", Short, "Calls at a time over the stable and the panic window, and the target of a pod.", []Query{
				{`sum by (configuration_name) (autoscaler_stable_request_concurrency{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_concurrency_stable{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} stable"},
				{`sum by (configuration_name) (autoscaler_panic_request_concurrency{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_concurrency_panic{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} panic"},
				{`max by (configuration_name) (autoscaler_target_concurrency_per_pod{namespace_name=~"$namespace"}) or max by (kn_configuration_name) (kn_revision_concurrency_target{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}} target of a pod"},
			}},
			{"Excess burst capacity", Short, "Below 0 the activator stays in the way of calls.", []Query{
				{`min by (configuration_name) (autoscaler_excess_burst_capacity{namespace_name=~"$namespace"}) or min by (kn_configuration_name) (kn_revision_capacity_excess{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}}"},
			}},
		}},
		{"Activator", []Panel{
			{"Calls through the activator", PerSecond, "Those that found no pod, and those of functions with a burst capacity.", []Query{
				{`sum by (configuration_name, response_code_class) (rate(activator_request_count{namespace_name=~"$namespace"}[$__rate_interval])) or sum by (kn_configuration_name, http_response_status_code) (rate(http_server_request_duration_seconds_count{k8s_namespace_name=~"$namespace"}[$__rate_interval]))`, "{{configuration_name}}{{kn_configuration_name}} {{response_code_class}}{{http_response_status_code}}"},
			}},
			{"Calls held by the activator", Short, "", []Query{
				{`sum by (configuration_name) (activator_request_concurrency{namespace_name=~"$namespace"}) or sum by (kn_configuration_name) (kn_revision_request_concurrency{k8s_namespace_name=~"$namespace"})`, "{{configuration_name}}{{kn_configuration_name}}"},
			}},
			{"Time through the activator (p50, p99)", Milliseconds, "Of a function at zero it is the time of its cold start.", []Query{
				{`histogram_quantile(0.5, sum by (le, configuration_name) (rate(activator_request_latencies_bucket{namespace_name=~"$namespace"}[$__rate_interval]))) or 1000 * histogram_quantile(0.5, sum by (le, kn_configuration_name) (rate(http_server_request_duration_seconds_bucket{k8s_namespace_name=~"$namespace"}[$__rate_interval])))`, "{{configuration_name}}{{kn_configuration_name}} p50"},
				{`histogram_quantile(0.99, sum by (le, configuration_name) (rate(activator_request_latencies_bucket{namespace_name=~"$namespace"}[$__rate_interval]))) or 1000 * histogram_quantile(0.99, sum by (le, kn_configuration_name) (rate(http_server_request_duration_seconds_bucket{k8s_namespace_name=~"$namespace"}[$__rate_interval])))`, "{{configuration_name}}{{kn_configuration_name}} p99"},
			}},
		}},
	},
}

var grid = Dashboard{
	Name: "grid", Title: "oaas / object data grid", Help: "Calls, commits, mailboxes and outboxes of the grids.",
	Rows: []Row{
		{"Calls", []Panel{
			{"Calls by outcome", PerSecond, "", []Query{
				{`sum by (class, outcome) (rate(oaas_calls_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{class}} {{outcome}}"},
			}},
			{"Time of a call (p50, p99)", Seconds, "With waiting, function and commit.", []Query{
				{`histogram_quantile(0.5, sum by (le, class) (rate(oaas_call_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "{{class}} p50"},
				{`histogram_quantile(0.99, sum by (le, class) (rate(oaas_call_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "{{class}} p99"},
			}},
			{"Time of the function alone (p99)", Seconds, "What it takes more than this is the platform's.", []Query{
				{`histogram_quantile(0.99, sum by (le, class, method) (rate(oaas_function_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "{{class}}.{{method}}"},
			}},
			{"Asynchronous calls under way", Short, "", []Query{
				{`sum by (class) (oaas_invocations_pending{namespace=~"$namespace"})`, "{{class}}"},
			}},
		}},
		{"Commits", []Panel{
			{"Commits and commands", PerSecond, "Commands a commit are the gain of grouping.", []Query{
				{`sum(rate(oaas_shard_commits_total{namespace=~"$namespace"}[$__rate_interval]))`, "commits"},
				{`sum(rate(oaas_shard_commands_total{namespace=~"$namespace"}[$__rate_interval]))`, "commands"},
			}},
			{"Time of a commit with its sync (p50, p99)", Seconds, "The disk, in most cases.", []Query{
				{`histogram_quantile(0.5, sum by (le) (rate(oaas_shard_commit_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p50"},
				{`histogram_quantile(0.99, sum by (le) (rate(oaas_shard_commit_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p99"},
			}},
		}},
		{"Copies", []Panel{
			{"Missing copies", Short, "As the leader of each class with several copies sees them.", []Query{
				{`max by (pod) (oaas_members_missing{namespace=~"$namespace"} and oaas_member_leads == 1)`, "{{pod}}"},
			}},
			{"Commits that a copy lacks", Short, "", []Query{{`max by (pod) (oaas_member_behind{namespace=~"$namespace"})`, "{{pod}}"}}},
			{"Elections", Short, "Many mean that the network or a disk stalls.", []Query{
				{`max by (pod) (delta(oaas_member_term{namespace=~"$namespace"}[$__rate_interval]))`, "{{pod}}"},
			}},
		}},
		{"Mailboxes", []Panel{
			{"Waiting for the turn of an object", Short, "", []Query{{`sum(oaas_mailbox_waiting{namespace=~"$namespace"})`, "waiting"}}},
			{"Time of waiting (p99)", Seconds, "Of those that waited at all.", []Query{
				{`histogram_quantile(0.99, sum by (le) (rate(oaas_mailbox_wait_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p99"},
			}},
			{"Got no turn", PerSecond, "busy: the mailbox of an object was full.", []Query{
				{`sum by (reason) (rate(oaas_mailbox_rejected_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{reason}}"},
			}},
		}},
		{"Outbox", []Panel{
			{"Events that wait", Short, "", []Query{{`sum(oaas_outbox_pending{namespace=~"$namespace"})`, "pending"}}},
			{"Age of the oldest event", Seconds, "A lag that grows is a target that is down.", []Query{{`max(oaas_outbox_lag_seconds{namespace=~"$namespace"})`, "lag"}}},
			{"Events accepted by targets", PerSecond, "", []Query{
				{`sum by (kind) (rate(oaas_outbox_delivered_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{kind}}"},
			}},
			{"Retries and dead letters", PerSecond, "", []Query{
				{`sum(rate(oaas_outbox_retries_total{namespace=~"$namespace"}[$__rate_interval]))`, "retries"},
				{`sum(rate(oaas_outbox_dead_letters_total{namespace=~"$namespace"}[$__rate_interval]))`, "dead letters"},
			}},
		}},
	},
}

var gateway = Dashboard{
	Name: "gateway", Title: "oaas / gateway", Help: "What callers see.",
	Rows: []Row{
		{"Requests", []Panel{
			{"Requests by route", PerSecond, "", []Query{
				{`sum by (http_method, http_route) (rate(http_requests_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{http_method}} {{http_route}}"},
			}},
			{"Errors by status", PerSecond, "", []Query{
				{`sum by (http_status_code) (rate(http_errors_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{http_status_code}}"},
			}},
			{"Time of a request (p50, p99)", Seconds, "", []Query{
				{`histogram_quantile(0.5, sum by (le) (rate(http_request_duration_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p50"},
				{`histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p99"},
			}},
			{"Requests being answered", Short, "", []Query{{`sum(http_active_connections{namespace=~"$namespace"})`, "active"}}},
		}},
		{"Streams", []Panel{
			{"Open streams of changes", Short, "", []Query{{`sum(gateway_streams{namespace=~"$namespace"})`, "streams"}}},
			{"Changes sent and missed", PerSecond, "", []Query{
				{`sum(rate(gateway_stream_changes_total{namespace=~"$namespace"}[$__rate_interval]))`, "sent"},
				{`sum(rate(gateway_stream_missing_total{namespace=~"$namespace"}[$__rate_interval]))`, "missed"},
			}},
			{"From commit to sending (p99)", Seconds, "", []Query{
				{`histogram_quantile(0.99, sum by (le) (rate(gateway_stream_lag_seconds_bucket{namespace=~"$namespace"}[$__rate_interval])))`, "p99"},
			}},
		}},
	},
}

var devices = Dashboard{
	Name: "devices", Title: "oaas / devices and rules", Help: "MQTT clients, what devices send, and rules between Zenoh, CloudEvents and objects.",
	Rows: []Row{
		{"MQTT clients", []Panel{
			{"Clients", Short, "Connected, and those whose session is kept.", []Query{
				{`sum(gateway_mqtt_connections{namespace=~"$namespace"})`, "connected"},
				{`sum(gateway_mqtt_sessions{namespace=~"$namespace"})`, "sessions"},
			}},
			{"Connections refused", PerSecond, "A wrong token, or too many clients; the log of the gateway has the reasons.", []Query{
				{`sum(rate(gateway_mqtt_refused_connections_total{namespace=~"$namespace"}[$__rate_interval]))`, "refused"},
			}},
			{"Messages from clients", PerSecond, "refused: the sender made a mistake. failed: the grid was away or busy, and the client has to send it again.", []Query{
				{`sum by (outcome) (rate(gateway_mqtt_received_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{outcome}}"},
			}},
			{"Messages to clients", PerSecond, "Changes for which a client was too slow are left out: it gets the newest values.", []Query{
				{`sum(rate(gateway_mqtt_sent_total{namespace=~"$namespace"}[$__rate_interval]))`, "sent"},
				{`sum(rate(gateway_mqtt_dropped_total{namespace=~"$namespace"}[$__rate_interval]))`, "left out"},
			}},
		}},
		{"Values of devices", []Panel{
			{"Without effect", PerSecond, "Values that were measured before the present ones, and answers to calls that have ended.", []Query{
				{`sum(rate(oaas_device_late_values_total{namespace=~"$namespace"}[$__rate_interval]))`, "late values"},
				{`sum(rate(oaas_device_unasked_answers_total{namespace=~"$namespace"}[$__rate_interval]))`, "unasked answers"},
			}},
			{"Publications on Zenoh that were dropped", PerSecond, "They came faster than they could be written.", []Query{
				{`sum(rate(odgm_zenoh_dropped_total{namespace=~"$namespace"}[$__rate_interval]))`, "dropped"},
			}},
		}},
		{"Rules", []Panel{
			{"Messages taken and delivered", PerSecond, "", []Query{
				{`sum by (rule) (rate(oaas_rule_matched_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{rule}} taken"},
				{`sum by (rule) (rate(oaas_rule_delivered_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{rule}} delivered"},
			}},
			{"Waiting", Short, "A queue that grows is a target that is away, or too slow.", []Query{
				{`sum by (rule) (oaas_rule_queued{namespace=~"$namespace"})`, "{{rule}}"},
			}},
			{"Failed attempts and dead letters", PerSecond, "", []Query{
				{`sum by (rule) (rate(oaas_rule_failed_attempts_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{rule}} attempts"},
				{`sum by (rule) (rate(oaas_rule_dead_letters_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{rule}} dead letters"},
			}},
			{"Dropped", PerSecond, "", []Query{
				{`sum by (rule, reason) (rate(oaas_rule_dropped_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{rule}} {{reason}}"},
			}},
		}},
	},
}

var router = Dashboard{
	Name: "router", Title: "oaas / router", Help: "The Zenoh network of an environment.",
	Rows: []Row{
		{"Sessions", []Panel{
			{"Sessions", Short, "", []Query{{`sum by (pod) (zenoh_router_sessions{namespace=~"$namespace"})`, "{{pod}} sessions"}}},
			{"Keys", Short, "", []Query{
				{`sum(zenoh_router_subscribers{namespace=~"$namespace"})`, "subscribers"},
				{`sum(zenoh_router_queryables{namespace=~"$namespace"})`, "queryables"},
				{`sum(zenoh_router_tokens{namespace=~"$namespace"})`, "tokens"},
			}},
			{"Sessions refused", PerSecond, "", []Query{{`sum(rate(zenoh_router_sessions_refused_total{namespace=~"$namespace"}[$__rate_interval]))`, "refused"}}},
		}},
		{"Messages", []Panel{
			{"Publications", PerSecond, "", []Query{
				{`sum(rate(zenoh_router_received_total{namespace=~"$namespace"}[$__rate_interval]))`, "received"},
				{`sum(rate(zenoh_router_sent_total{namespace=~"$namespace"}[$__rate_interval]))`, "sent"},
			}},
			{"Queries", PerSecond, "", []Query{
				{`sum(rate(zenoh_router_queries_total{namespace=~"$namespace"}[$__rate_interval]))`, "queries"},
				{`sum(rate(zenoh_router_replies_total{namespace=~"$namespace"}[$__rate_interval]))`, "replies"},
				{`sum(rate(zenoh_router_query_timeouts_total{namespace=~"$namespace"}[$__rate_interval]))`, "time-outs"},
			}},
			{"Queries that wait for replies", Short, "", []Query{{`sum(zenoh_router_pending_queries{namespace=~"$namespace"})`, "pending"}}},
			{"Dropped", PerSecond, "Sessions that do not keep up, and what access control refused.", []Query{
				{`sum by (reason) (rate(zenoh_router_dropped_total{namespace=~"$namespace"}[$__rate_interval]))`, "{{reason}}"},
			}},
		}},
	},
}

package main

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
	"github.com/hpcclab/oaas-go/internal/settings"
	"github.com/hpcclab/oaas-go/internal/telemetry"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/odgm/endpoint"
	"github.com/hpcclab/oaas-go/runtime/wasm"
)

// modulesDir is the folder for modules. It is next to the folders of the classes, and no class can
// have this name.
const modulesDir = "modules.cache"

const about = `oaas-odgm is an object data grid: it has the objects of classes, and runs their methods one at a time.
oaas-odgm tls-proxy takes encrypted calls beside a function; see its --help.`

// Config is the configuration of the process.
type Config struct {
	// Listen is the address for gRPC, health and metrics.
	Listen string `json:"listen"`
	// DataDir is the folder for the data of durable classes. If it is empty, the storage_path of
	// the first collection that has one is used.
	DataDir string `json:"data_dir,omitempty"`
	// Members are the processes that keep the data together, as NAME=HOST:PORT. Member is the name
	// of this one.
	Members []string `json:"members,omitempty"`
	Member  string   `json:"member,omitempty"`
	// Packages are package files. Their functions run elsewhere, at URLs, or are WebAssembly
	// modules.
	Packages    []string           `json:"packages,omitempty"`
	Collections deploy.Collections `json:"collections,omitempty"`
	// Modules configures where WebAssembly modules are loaded from.
	Modules wasm.StoreConfig `json:"modules"`
	// FunctionCA is a file with the certificates by which functions of Knative are recognized.
	FunctionCA string `json:"function_ca,omitempty"`
	// ChainSecret is shared by processes that trust each other's call chains.
	ChainSecret string `json:"-"`
	// Access says who may use the grid, over gRPC and with the keys of OaaS-RS on Zenoh.
	Access auth.Source `json:"access,omitzero"`
	// Audit is the log of requests on a protected platform. The Package Manager gets it, too.
	Audit audit.Config `json:"-"`
	// Sink and SinkOverrides are the values of K_SINK and K_CE_OVERRIDES.
	Sink          string `json:"sink,omitempty"`
	SinkOverrides string `json:"sink_overrides,omitempty"`
	// Publish and Locality are the defaults for classes that do not configure whether and to whom
	// changes are published on Zenoh. Values adds the new values to changes.
	Publish  bool   `json:"publish_events"`
	Locality string `json:"event_locality"`
	Values   bool   `json:"event_values"`
	// MaxInFlight limits the concurrent calls and writes of gateways, which arrive over Zenoh.
	MaxInFlight  int           `json:"max_in_flight"`
	DrainTimeout time.Duration `json:"drain_timeout"`
	// BackupTo is the place for regular backups, and BackupFolder the folder in it for this grid.
	BackupTo     string        `json:"backup_to,omitempty"`
	BackupFolder string        `json:"backup_folder,omitempty"`
	BackupEvery  time.Duration `json:"backup_every,omitempty"`
	BackupKeep   int           `json:"backup_keep,omitempty"`
	// ClockOffset is the difference of this process's clock from that of the machine.
	ClockOffset time.Duration `json:"clock_offset,omitempty"`

	Zenoh     *zenohenv.Config `json:"zenoh"`
	telemetry telemetry.Config
}

func newConfig() *Config {
	return &Config{
		Listen: ":8080", Modules: wasm.StoreConfig{Limit: wasm.MaxModule, Timeout: 2 * time.Minute}, Locality: "remote",
		MaxInFlight: 4096, DrainTimeout: 30 * time.Second, BackupEvery: 24 * time.Hour, BackupKeep: 7,
		Audit: audit.Defaults(), Zenoh: zenohenv.New("peer", "[::]:0"), telemetry: telemetry.New("oaas-odgm"),
	}
}

// Settings implements process.Config.
func (c *Config) Settings() settings.List {
	return slices.Concat(settings.List{
		settings.New((*settings.Port)(&c.Listen), "ODGM_HTTP_PORT",
			"port for gRPC, `/livez`, `/readyz`, `/configz` and `/metrics`"),
		settings.New(&c.Listen, "--listen",
			"address for them, such as `127.0.0.1:8080`; it overrides the port").Address(),
		settings.New(&c.DataDir, "--data-dir ODGM_DATA_DIR",
			"folder for the data of durable classes, used by one process at a time; by default the "+
				"`storage_path` of a collection"),
		settings.New(&c.Members, "--members ODGM_GROUP",
			"processes that keep copies of the data, as `NAME=HOST:PORT`, separated by commas; the same "+
				"list for all of them. One with a `-` before its name leaves. `@FILE` reads the list from a "+
				"file, which may change at any time; with a single member it keeps one copy"),
		settings.New(&c.Member, "--member ODGM_MEMBER",
			"name of this process in that list; by default the host name"),
		settings.New(&c.Packages, "--package ODGM_PACKAGES",
			"package files with the classes to serve, separated by commas"),
		settings.New(&c.Collections, "ODGM_COLLECTION",
			"classes in the JSON format of OaaS-RS: `name`, `partition_count`, routes to containers, and the "+
				"options `storage_backend` (`fjall` is durable), `storage_path`, `zenoh_event_publish`, "+
				"`zenoh_event_locality` and `ws_event_include_values`. Without `ODGM_GROUP`, data is not "+
				"replicated, and a warning names the fields that request it"),
		settings.New(settings.Func(func(text string) error {
			c.ChainSecret = text
			return nil
		}), "ODGM_CHAIN_SECRET",
			"secret shared by all grids whose methods or triggers call each other. Without it, calls from "+
				"other grids to `INTERNAL` and `PRIVATE` methods are refused, and loops of triggers between "+
				"grids are not detected"),
		settings.New(&c.FunctionCA, "--function-ca ODGM_FUNCTION_CA",
			"file with the certificates by which functions are recognized if Knative encrypts calls "+
				"(`system-internal-tls`); without the file, calls to them are plain text"),
		settings.New(&c.Values, "ODGM_EVENT_INCLUDE_VALUES",
			"whether changes contain the new values, unless their class specifies it"),
	}, c.Access.Settings(), c.Audit.Settings(), eventing.Settings(&c.Sink, &c.SinkOverrides), endpoint.Settings(&c.Publish, &c.Locality), settings.List{
		settings.New(&c.Modules.Manager, "--package-manager ODGM_PACKAGE_MANAGER",
			"address of the Package Manager that provides WebAssembly modules, such as `http://oaas-pm`"),
		settings.New((*settings.Words)(&c.Modules.Hosts), "--module-hosts ODGM_MODULE_HOSTS",
			"other hosts that can provide modules, separated by commas: `HOST:PORT`, or `HOST` for port 80 "+
				"or 443"),
		settings.New(&c.Modules.Limit, "--module-limit ODGM_MODULE_LIMIT",
			"maximum size of a module in bytes; it cannot be more than the default").From(1).UpTo(wasm.MaxModule),
		settings.New(&c.Modules.Timeout, "--module-timeout ODGM_MODULE_TIMEOUT",
			"timeout of one attempt to download a module").From(1),
		settings.New(&c.MaxInFlight, "--max-in-flight ODGM_MAX_IN_FLIGHT",
			"maximum number of concurrent calls and writes from gateways").From(1),
		settings.New(&c.DrainTimeout, "--drain-timeout ODGM_DRAIN_TIMEOUT",
			"time in which running calls can finish when the process stops").From(1),
		settings.New(&c.BackupTo, "--backup-to ODGM_BACKUP_TO",
			"folder or `s3://BUCKET/PREFIX` that gets regular backups; without it, there are none. S3 takes "+
				"the variables `AWS_…` of `oaas backup`"),
		settings.New(&c.BackupFolder, "--backup-folder ODGM_BACKUP_FOLDER",
			"folder in it for this grid, if others use the same place"),
		settings.New(&c.BackupEvery, "--backup-every ODGM_BACKUP_EVERY",
			"time from one backup to the next").From(int64(time.Minute)),
		settings.New(&c.BackupKeep, "--backup-keep ODGM_BACKUP_KEEP",
			"number of backups of each class that are kept; `0` keeps all").From(0),
		settings.New(&c.ClockOffset, "ODGM_CLOCK_OFFSET",
			"difference from the machine's clock, to test members whose clocks differ").From(-int64(10_000 * time.Hour)),
	}, c.Zenoh.Settings("mode", "connect"), c.telemetry.Logs(), c.telemetry.Tracing(), settings.List{
		settings.New(&c.telemetry.RustLog, "ODGM_LOG", "overrides `RUST_LOG`"),
		settings.New(&c.telemetry.LogFormat, "ODGM_LOG_FORMAT",
			"overrides `LOG_FORMAT`").OneOf("plain", "text", "json"),
	})
}

// Validate implements process.Config.
func (c *Config) Validate() error {
	c.DataDir = cmp.Or(c.DataDir, c.Collections.Dir())
	if c.DataDir != "" {
		c.Modules.Dir = filepath.Join(c.DataDir, modulesDir)
	}
	_, err := wasm.NewStore(c.Modules)
	_, _, wrong := c.peers()
	return errors.Join(err, wrong, c.backups(nil, nil).Validate(), c.Zenoh.Validate(), c.Access.Validate())
}

// backups returns the schedule of backups. Its place is empty if there are none.
func (c *Config) backups(registry prometheus.Registerer, logger *slog.Logger) *backup.Schedule {
	place := c.BackupTo
	if place != "" && c.BackupFolder != "" {
		place = strings.TrimSuffix(place, "/") + "/" + c.BackupFolder
	}
	return &backup.Schedule{Place: place, Env: os.LookupEnv, Every: c.BackupEvery, Keep: c.BackupKeep, Registerer: registry, Logger: logger}
}

// idle lists variables of OaaS-RS that have no effect here.
const idle = `
	ODGM_NODE_ID ODGM_MEMBERS ODGM_NODE_ADDR ODGM_MAX_SESSIONS ODGM_EVENTS_ENABLED
	ODGM_MAX_TRIGGER_DEPTH ODGM_TRIGGER_TIMEOUT_MS ODGM_MAX_STRING_ID_LEN
	ODGM_ENABLE_STRING_ENTRY_KEYS ODGM_ENABLE_GRANULAR_STORAGE ODGM_GRANULAR_PREFETCH_LIMIT
	ODGM_CAPS_QUERYABLE_ENABLED ODGM_EVENT_PIPELINE_ENABLED ODGM_EVENT_PIPELINE_BRIDGE
	ODGM_EVENT_QUEUE_BOUND ODGM_EVENT_BCAST_BOUND ODGM_MAX_BATCH_TRIGGER_FANOUT
	ODGM_EVENT_SUMMARY_KEY_SAMPLE ODGM_MST_SYNC_EVENTS`

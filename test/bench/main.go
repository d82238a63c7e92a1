// Command bench measures the platform together with peers and theoretical limits, in one run, and
// prints the table of docs/performance.md.
//
// Only figures of the same run can be compared with each other, because they depend on the machine.
// Everything runs on the loopback interface for a limited time, and is stopped at the end.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"
)

type scenario struct {
	name string
	run  func(ctx context.Context, t *table, cfg config) error
}

type config struct {
	oaas   string
	length time.Duration
	rounds int
	events int
	// objects is the number of objects that are backed up, or among which others are found
	objects int
	// timers is the number of timers that are due at one moment, and whose memory is measured
	timers int
	// devices is the number of MQTT clients that are connected and idle
	devices int
	// kills is how often the leader of three members is killed, and missed the data in MB that a
	// member has to get when it comes back.
	kills  int
	missed int
	etcd   string
	match  string
	router string
	native string
}

var scenarios = []scenario{
	{"storage", func(ctx context.Context, t *table, cfg config) error { return storage(ctx, t, cfg.length) }},
	{"calls", calls},
	{"runtimes", runtimes},
	{"grpc", grpcCalls},
	{"processes", processes},
	{"encryption", encryption},
	{"access", access},
	{"start", start},
	{"saved", saved},
	{"events", events},
	{"streams", streams},
	{"rules", rules},
	{"sink", failingSink},
	{"live", live},
	{"zenoh", zenohFigures},
	{"plain", plain},
	{"growth", growth},
	{"find", finds},
	{"history", histories},
	{"timers", timers},
	{"backup", backups},
	{"devices", devices},
	{"replicas", replicas},
}

func main() {
	var cfg config
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	only := flag.String("only", "", "scenarios to run, separated by commas ("+strings.Join(names, ", ")+"); all if empty")
	flag.StringVar(&cfg.oaas, "oaas", "bin/oaas", "the oaas binary to measure")
	flag.DurationVar(&cfg.length, "time", 3*time.Second, "length of each measurement")
	flag.IntVar(&cfg.rounds, "rounds", 3, "rounds of each comparison; the median ratio is shown")
	flag.IntVar(&cfg.events, "events", 100_000, "events of the delivery test")
	flag.IntVar(&cfg.objects, "objects", 1_000_000, "objects that are backed up, or among which others are found")
	flag.IntVar(&cfg.timers, "timers", 1_000_000, "timers that are set and called")
	flag.IntVar(&cfg.devices, "devices", 10_000, "MQTT clients that are connected and idle")
	flag.IntVar(&cfg.kills, "kills", 50, "how often the leader of the replicas is killed")
	flag.IntVar(&cfg.missed, "missed", 2048, "data in MB that a replica gets when it comes back")
	flag.StringVar(&cfg.etcd, "etcd", "etcd", "the etcd to compare with")
	flag.StringVar(&cfg.match, "match", "", "of the calls, the processes, their encryption, the growth, the replicas and of Zenoh, only the comparisons whose name contains this")
	flag.StringVar(&cfg.router, "router", "bin/oaas-router", "the router to measure")
	flag.StringVar(&cfg.native, "native", ".cache/native", "where the native implementation of Zenoh was built, see make bench-native")
	bare := flag.String("serve-bare", "", "serve a constant on this address and do nothing else; the program starts itself so")
	bareGRPC := flag.String("serve-grpc", "", "the same over gRPC")
	sender := flag.String("send-events", "", "send events to this URL until the input ends")
	bridge := flag.String("serve-bridge", "", "publish the events that this address gets, and do nothing else")
	role := flag.String("serve-zenoh", "", "play a role of the Zenoh figures, with name=value as arguments; the program starts itself so")
	flag.Parse()
	if *role != "" {
		if err := parseRole(*role, flag.Args()).serve(); err != nil {
			fmt.Fprintf(os.Stderr, "bench: %s: %v\n", *role, err)
			os.Exit(1)
		}
		return
	}
	for addr, serve := range map[string]func(string) error{*bare: serveBare, *bareGRPC: serveGRPC, *sender: sendBare, *bridge: serveBridge} {
		if addr == "" {
			continue
		}
		if err := serve(addr); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	t := &table{}
	err := runAll(ctx, t, cfg, *only)
	t.print(os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func runAll(ctx context.Context, t *table, cfg config, only string) error {
	var errs []error
	for _, s := range scenarios {
		if only != "" && !strings.Contains(","+only+",", ","+s.name+",") {
			continue
		}
		fmt.Fprintf(os.Stderr, "bench: %s …\n", s.name)
		if err := s.run(ctx, t, cfg); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
		}
	}
	return errors.Join(errs...)
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/odgm"
)

// Schedule configures regular backups of a grid.
type Schedule struct {
	// Place is that of Open, but no single file. Each grid needs one of its own.
	Place string
	// Env returns the variables for S3.
	Env func(string) (string, bool)
	// Every is the time from one backup to the next.
	Every time.Duration
	// Keep is the number of backups of each class that stay; 0 means all.
	Keep int
	// Registerer registers the metrics.
	Registerer prometheus.Registerer
	Logger     *slog.Logger
}

const (
	// retryBackup is the time until a backup that has failed is repeated.
	retryBackup = 5 * time.Minute
	// lookAgain is the longest wait before the time is compared again, as clocks can be set.
	lookAgain = time.Hour
)

// Validate returns an error if there cannot be several backups in the place.
func (s *Schedule) Validate() error {
	if strings.HasSuffix(s.Place, ".tar") {
		return fmt.Errorf("%s can have only one backup: want a folder or s3://BUCKET/PREFIX", s.Place)
	}
	return checkPlace(s.Place)
}

// Run backs the grid up whenever the newest backup in the place is older than s.Every, until ctx is
// done. So it goes on in time after a restart, or when another member leads.
func (s *Schedule) Run(ctx context.Context, grid *odgm.Grid) {
	newest := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "oaas_backup_newest_timestamp_seconds", Help: "Time of the newest scheduled backup, in seconds since 1970; 0 if there is none.",
	})
	failures := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "oaas_backup_failures_total", Help: "Number of scheduled backups that failed. They are repeated.",
	})
	s.Registerer.MustRegister(newest, failures)
	for {
		last, err := s.step(ctx, grid)
		wait := min(time.Until(last.Add(s.Every)), s.Every, lookAgain)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			failures.Inc()
			wait = min(retryBackup, s.Every)
			s.Logger.Error("the scheduled backup has failed", "place", s.Place, "error", err, "repeated_in", wait.String())
		}
		if !last.IsZero() {
			newest.Set(float64(last.UnixMilli()) / 1000)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// step backs the grid up if it is time, and returns the time of the newest backup.
func (s *Schedule) step(ctx context.Context, grid *odgm.Grid) (last time.Time, err error) {
	to, err := Open(s.Place, true, s.Env)
	if err != nil {
		return last, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	names, err := Names(ctx, to)
	if err != nil {
		return last, err
	}
	if len(names) > 0 {
		newest, err := Read(ctx, to, names[len(names)-1])
		if err != nil {
			s.Logger.Warn("the newest backup cannot be read; another one follows", "place", s.Place, "error", err)
		} else if age := time.Since(newest.Taken); age >= 0 && age < s.Every { // else it is old, or the clock was set back
			return newest.Taken, nil
		}
	}
	from, stream := io.Pipe()
	go func() { stream.CloseWithError(write(ctx, grid, nil, stream)) }() // ends when from is closed
	saved, err := Save(ctx, to, from, nil)
	from.Close() //nolint:errcheck // never fails
	if err != nil {
		return last, err
	}
	last = saved.List.Taken
	s.Logger.Info("backed up", "backup", saved.Name, "classes", len(saved.List.Classes()), "new_bytes", saved.Written)
	if s.Keep > 0 {
		_, err = Prune(ctx, to, s.Keep, saved.List)
	}
	return last, err
}

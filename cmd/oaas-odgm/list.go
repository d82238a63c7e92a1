package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// The list of members can be in a file, so that it can change while the processes run. Then a list
// with a single member means that there is no group: the grid keeps one copy until there are more.

// listFile returns the name of the file with the list of members, or "".
func (c *Config) listFile() string {
	if len(c.Members) == 1 {
		if name, is := strings.CutPrefix(c.Members[0], "@"); is {
			return name
		}
	}
	return ""
}

// memberTexts returns the elements of the list of members.
func (c *Config) memberTexts() ([]string, error) {
	file := c.listFile()
	if file == "" {
		return c.Members, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("list of members: %w", err)
	}
	all := strings.FieldsFunc(string(text), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(all) == 0 {
		return nil, fmt.Errorf("list of members: %s is empty; want NAME=HOST:PORT, separated by commas", file)
	}
	return all, nil
}

// listRevision returns the number of the list in the file, which is in another file beside it, or
// 0. It has to be read before the list: the list may be newer then, which does no harm.
func (c *Config) listRevision() int64 {
	text, err := os.ReadFile(c.listFile() + ".revision")
	if err != nil {
		return 0 // without one, the lists have no order
	}
	revision, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return revision
}

// isMember reports whether the data folder belongs to a member of a group.
func (c *Config) isMember() bool {
	_, err := os.Stat(filepath.Join(c.DataDir, replica.FolderName))
	return c.DataDir != "" && err == nil
}

// waitsForOthers reports whether this process has the only copy of the data, which begins the
// group, while not all other members run. It serves the copy until they do.
func (c *Config) waitsForOthers(peers []replica.Peer, own string) bool {
	if c.isMember() || peers[0].Name != own {
		return false
	}
	classes, err := replica.SingleClasses(c.DataDir) // the member reports an error
	return err == nil && len(classes) > 0 && !othersAnswer(peers, own)
}

// serveListed serves according to the list in the file: alone, or as a member of the group. While
// the list lacks this process, it waits.
func (s *server) serveListed(ctx context.Context, classes []odgm.Class) error {
	for {
		peers, own, err := s.cfg.peers()
		if err != nil {
			return err
		}
		listed := slices.ContainsFunc(peers, func(p replica.Peer) bool { return p.Name == own })
		if listed && (len(peers) > 1 || s.cfg.isMember()) && !s.cfg.waitsForOthers(peers, own) {
			return s.serveMembers(ctx, classes, peers, own)
		}
		last := peers
		if listed && len(peers) > 1 {
			last = nil // the list takes effect when the others run
		}
		unchanged, stop := context.WithCancel(ctx)
		go s.followList(unchanged, last, func(changed []replica.Peer, _ int64) bool {
			if listed && !othersAnswer(changed, own) {
				return false // the objects stay available until the group can begin
			}
			stop()
			return true
		})
		if listed {
			if s.files, err = s.readFiles(); err == nil {
				err = s.serve(unchanged, classes)
			}
		} else {
			err = s.awaitListing(unchanged, own)
		}
		changed := unchanged.Err() != nil
		stop()
		if ctx.Err() != nil || err != nil && !(changed && process.CutOff(err)) {
			return err
		}
	}
}

// othersAnswer reports whether all other members accept connections.
func othersAnswer(peers []replica.Peer, own string) bool {
	for _, p := range peers {
		if p.Name == own {
			continue
		}
		conn, err := net.DialTimeout("tcp", p.Address, time.Second)
		if err != nil {
			return false
		}
		conn.Close() //nolint:errcheck // there is nothing on it
	}
	return true
}

// followList calls changed with each new list of members until ctx is done. If changed returns
// false, it is called again.
func (s *server) followList(ctx context.Context, last []replica.Peer, changed func(peers []replica.Peer, revision int64) bool) {
	const pause = time.Second
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		revision := s.cfg.listRevision()
		peers, _, err := s.cfg.peers()
		if err != nil {
			s.log.Warn("the list of members stays as it was", "error", err)
		} else if !slices.Equal(peers, last) && changed(peers, revision) {
			last = peers
			s.log.Info("the list of members has changed", "members", len(peers))
		}
	}
}

// onlyMember answers as the leader of the members that do not run yet. Without any, it refuses.
func (s *server) onlyMember(w http.ResponseWriter, _ *http.Request) {
	peers, own, err := s.cfg.peers()
	if err != nil || len(peers) < 2 {
		backup.Refuse(w, fault.New(fault.Conflict, "this grid keeps one copy of its data; to have more, start several with --members"))
		return
	}
	all := make([]replica.Status, len(peers))
	for i, p := range peers {
		if all[i].Name = p.Name; p.Name == own {
			all[i] = replica.Status{
				Name: own, ID: own, Leader: own, Voter: true, Role: replica.Voter, HasData: true, Wanted: replica.ListOf(peers),
				Problem: "a new group begins when all members run",
			}
		}
	}
	answerMembers(w, all)
}

// awaitListing serves health checks until ctx is done.
func (s *server) awaitListing(ctx context.Context, own string) error {
	l, err := s.cfg.listen()
	if err != nil {
		return err
	}
	s.log.Info("waiting to become a member", "address", l.Addr().String())
	mux := healthMux(newRegistry(nil), func(context.Context) (string, error) { return "ready: not in the list of members yet", nil })
	mux.Handle("GET /members", s.shown(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { answerMembers(w, []replica.Status{{Name: own}}) })))
	return serveHTTP(ctx, &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ConnContext: on}, l, time.Second)
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
	"github.com/hpcclab/oaas-go/odgm/remote"
)

// peers returns the members of the group, and the name of this one.
func (c *Config) peers() (all []replica.Peer, own string, err error) {
	own = c.Member
	if own == "" {
		if own, err = os.Hostname(); err != nil {
			return nil, "", fmt.Errorf("name of this member: %w", err)
		}
	}
	texts, err := c.memberTexts()
	if err != nil {
		return nil, "", err
	}
	known := false
	taken := map[string]bool{}
	for _, text := range texts {
		p, err := replica.ParsePeer(text)
		if err != nil {
			return nil, "", err
		}
		if taken[p.Name] || taken[p.Address] {
			return nil, "", fmt.Errorf("member %q: another member has the same name or address", strings.TrimPrefix(text, "-"))
		}
		taken[p.Name], taken[p.Address] = true, true
		known = known || p.Name == own
		all = append(all, p)
	}
	switch {
	case len(all) > 0 && len(all)%2 == 0 && c.listFile() == "":
		return nil, "", fmt.Errorf("%d members: want an odd number, because %d tolerate no more failures than %d", len(all), len(all), len(all)-1)
	case len(all) > 0 && !known && c.listFile() == "":
		return nil, "", fmt.Errorf("member %q is not in the list of members %s", own, strings.Join(c.Members, ","))
	case len(all) > 0 && c.DataDir == "":
		return nil, "", errors.New("members need a data folder: set --data-dir or ODGM_DATA_DIR")
	}
	return all, own, nil
}

// listenForMembers listens at the port of an address, on all interfaces unless it has an IP
// address.
func listenForMembers(address string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if net.ParseIP(host) == nil {
		host = ""
	}
	return net.Listen("tcp", net.JoinHostPort(host, port))
}

// lastWords is how long a process whose disk hangs has to end by itself.
const lastWords = 2 * time.Second

// serveAsMember serves while this process leads the members, and else keeps a copy of the data.
func (s *server) serveAsMember(ctx context.Context, classes []odgm.Class, peers []replica.Peer, own string) (err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s.own, s.reopen = own, fail
	links := s.cfg.Access.Links()
	config := replica.Config{Dir: s.cfg.DataDir, Name: own, Peers: peers, Revision: s.cfg.listRevision(), Logger: s.log, Reachable: s.reachable, OnFailure: func(err error) {
		fail(err)
		time.AfterFunc(lastWords, func() { os.Exit(process.Failed) }) // nothing ends that waits for the disk
	}}
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) { return links.Dial(ctx, "tcp", address) }
	for _, p := range peers {
		if p.Name == own {
			if config.Listener, err = listenForMembers(p.Address); err != nil {
				return err
			}
			config.Listener = links.ListenForParts(config.Listener, s.log)
		}
	}
	if s.member, err = replica.Open(config); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.member.Close()) }()
	if s.cfg.listFile() != "" {
		go s.followList(ctx, peers, func(changed []replica.Peer, revision int64) bool {
			s.member.SetPeers(changed, revision)
			return true
		})
	}
	serving, stop := context.WithCancel(ctx)
	var copies sync.WaitGroup
	copies.Go(func() { s.serveCopies(serving) })
	defer copies.Wait()
	defer stop()
	for {
		s.term = nil // orders are answered in full again
		s.term, err = s.standBy(ctx)
		if err == nil && s.term != nil {
			err = s.serveTerm(ctx, classes)
		}
		if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
			return cause
		}
		if ctx.Err() != nil && process.CutOff(err) {
			return nil // it stood by, which is to serve
		}
		if ctx.Err() != nil || s.term == nil || err != nil && !s.term.Ended() {
			return err
		}
		s.log.Warn("another member leads", "error", err)
	}
}

// serveCopies answers clients that accept stale reads, whether or not this member leads, until ctx
// is done.
func (s *server) serveCopies(ctx context.Context) {
	copied := s.member.Copy()
	server := remote.CopyServer{Objects: odgm.NewCopy(copied), Age: copied.Age, Logger: s.log}
	for ctx.Err() == nil {
		config, err := process.Session(s.cfg.Zenoh, s.log)
		var session *zenoh.Session
		if err == nil {
			session, err = zenoh.Open(ctx, config)
		}
		if err == nil {
			s.copies.Store(session)
			server.Run(ctx, session)
			_ = session.Close(context.WithoutCancel(ctx)) // nothing is lost
			return
		}
		s.log.Debug("no stale reads yet", "error", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// reachable reports whether gateways can reach this member. The session for the copies is open
// whether or not it leads.
func (s *server) reachable() bool {
	session := s.copies.Load()
	return !s.cfg.needsZenoh() || session != nil && session.IsConnected()
}

// serveTerm serves until the term ends.
func (s *server) serveTerm(ctx context.Context, classes []odgm.Class) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(s.term.Leaving(), stop)()
	if s.files, err = s.readFiles(); err != nil {
		return err
	}
	err = s.serve(ctx, classes)
	if s.term.Leaving().Err() != nil {
		s.term.Leave()
	}
	return err
}

// standBy serves health checks until this member leads. It returns no term if ctx is done.
func (s *server) standBy(ctx context.Context) (*replica.Term, error) {
	l, err := s.cfg.listen()
	if err != nil {
		return nil, err
	}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	leads := make(chan *replica.Term, 1)
	go func() { // ends with ctx
		defer stop()
		term, _ := s.member.Lead(ctx)
		leads <- term
	}()
	mux := healthMux(newRegistry(s.member), func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if len(s.member.VoterIDs()) == 0 {
			return "ready: this member belongs to no group yet, and waits for one that leads; see oaas grid status", s.member.Ready(ctx)
		}
		return "ready: another member leads", s.member.Ready(ctx)
	})
	s.memberRoutes(mux)
	for _, route := range []string{"GET " + backup.SavePath, "POST " + backup.RestorePath} {
		mux.HandleFunc(route, s.notHere)
	}
	s.log.Info("standing by", "address", l.Addr().String())
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ConnContext: on}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	select {
	case err := <-ended:
		return nil, err
	case <-waiting.Done():
	}
	err = server.Close() // this member has to serve at once, so it waits for no client
	<-ended
	return <-leads, err
}

// notHere refuses what only the leader can do.
func (s *server) notHere(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	leader := "the member that leads, as soon as there is one"
	for _, status := range s.member.Status(ctx) {
		if status.Leader != "" {
			leader = "member " + status.Leader
		}
	}
	backup.Refuse(w, fault.New(fault.Unavailable, "this member only keeps a copy; ask %s", leader))
}

// memberRoutes adds the routes that show the members, and that order one of them to lead, or not
// to.
func (s *server) memberRoutes(mux *http.ServeMux) {
	if s.member == nil {
		mux.Handle("GET /members", s.shown(http.HandlerFunc(s.onlyMember)))
		return
	}
	mux.Handle("GET /members", s.shown(http.HandlerFunc(s.members)))
	pages := http.NewCrossOriginProtection() // refuses orders of web pages
	for _, method := range []string{http.MethodPost, http.MethodDelete} {
		mux.Handle(method+" /members/{member}/{order}", pages.Handler(s.ordered(s.orderMember)))
	}
	mux.Handle("POST /members/{name}/recover", pages.Handler(s.ordered(s.recover)))
}

// ordered admits orders to members only from operators; see admits.
func (s *server) ordered(next http.HandlerFunc) http.Handler {
	return s.admits(auth.Operator, "orders to members need", next)
}

// shown lets only viewers read what the grid says of itself; see admits. Class Runtime Managers of
// earlier releases read it in plain text, as long as that is allowed.
func (s *server) shown(next http.Handler) http.Handler {
	if !s.cfg.Access.TLSOnly {
		return next
	}
	return s.admits(auth.Viewer, "members and configuration are for those who have", next)
}

// admits lets requests pass on a protected platform that come from this machine, from somebody who has
// the platform's secret, or from a caller with a role. On an open platform, it admits all. The
// audit log gets orders and refusals.
func (s *server) admits(role auth.Role, wants string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := s.callerOf(r, role, wants)
		e := auth.Event{Action: auth.ActionOrder, Target: strings.TrimPrefix(r.URL.Path, "/"), Method: r.Method, Allowed: err == nil}
		if role == auth.Viewer {
			e.Action = auth.ActionRead
		}
		ctx := auth.Through(auth.With(r.Context(), caller), "http")
		if err != nil {
			e.Reason = err.Error()
			s.record(ctx, e)
			backup.Refuse(w, err)
			return
		}
		if e.Action == auth.ActionOrder {
			s.record(ctx, e)
		}
		next.ServeHTTP(w, r)
	})
}

// callerOf returns the caller of a request, and an error if admits does not let it pass.
func (s *server) callerOf(r *http.Request, role auth.Role, wants string) (*auth.Caller, error) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	local := err == nil && from.Addr().Unmap().IsLoopback()
	if local || parts.Encrypted(r.Context()) || parts.Ordered(s.cfg.Access.Key, r, time.Now()) {
		return auth.Platform, nil
	}
	caller, err := s.authority.Authenticate(r.Context(), auth.OfRequest(r))
	if err == nil && caller.Role("") < role {
		code := fault.Unauthenticated
		if caller.Known() {
			code = fault.Forbidden
		}
		err = fault.New(code, "%s the OAAS_ACCESS_KEY of the platform, which oaas grid reads from the cluster, a token with the role %s, "+
			"or a connection from the member's own machine", wants, role)
	}
	return caller, err
}

// orderMember carries out an order. If this member is to stop leading, the answer is 202, as the
// server is closed before another member leads.
func (s *server) orderMember(w http.ResponseWriter, r *http.Request) {
	ended := make(chan error, 1)
	go func() { // also without the client, which loses its connection when this member begins or ceases to lead
		ended <- s.member.Order(context.WithoutCancel(r.Context()), r.PathValue("member"), r.Method+" "+r.PathValue("order"),
			"lead or drain; to stop a member, stop its process")
	}()
	leaving := context.Background()
	if s.term != nil {
		leaving = s.term.Leaving()
	}
	select {
	case err := <-ended:
		if err != nil {
			backup.Refuse(w, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	case <-leaving.Done():
		w.WriteHeader(http.StatusAccepted)
	}
}

// members answers with the status of all members.
func (s *server) members(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	answerMembers(w, s.member.Status(ctx))
}

func answerMembers(w http.ResponseWriter, all []replica.Status) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(all) // the client has disconnected
}

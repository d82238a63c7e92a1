package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/rule"
)

// rulesFolder is the directory in the data directory for what rules have to deliver.
const rulesFolder = "rules"

// rules runs the rules of Config.Rules. It is nil if there are none.
type rules struct {
	session *zenoh.Session
	engine  *rule.Engine
	// reached is a key on which the session has a queryable that never replies.
	reached zenoh.KeyExpr
}

// openRules runs the rules. Errors of their first version end the platform; later ones are logged.
func openRules(ctx context.Context, p *platform, registry *prometheus.Registry) (*rules, error) {
	if p.cfg.Rules == "" {
		return nil, nil
	}
	file, err := filepath.Abs(p.cfg.Rules)
	if err != nil {
		return nil, fmt.Errorf("rules: %w", err)
	}
	source, err := rule.NewSource(file)
	if err != nil {
		return nil, err
	}
	r := &rules{reached: zenoh.MustKeyExpr("oaas/reached/" + rand.Text())}
	if r.session, err = p.mesh.open(ctx, p.log); err != nil {
		return nil, fmt.Errorf("connect the rules to the Zenoh router: %w", err)
	}
	r.engine, err = rule.Open(rule.Config{
		Session: r.session, Folder: filepath.Join(p.dataDir, rulesFolder), Overrides: p.vars.sinkOverrides, Logger: p.log, Registerer: registry,
	})
	if err == nil {
		_, err = r.session.DeclareQueryable(ctx, r.reached, zenoh.Closure[*zenoh.Query]{Call: func(*zenoh.Query) {}}, nil)
	}
	if err == nil {
		err = r.engine.Use(ctx, source)
	}
	if err != nil {
		return nil, errors.Join(err, r.close(ctx))
	}
	p.work.Go(func() { r.engine.Follow(p.stopping, source) })
	return r, nil
}

// leaveZenoh closes the endpoint of the grid and the rules. These stop delivering first, since
// attempts without the endpoint would fail, but take messages until they have its last changes.
func (p *platform) leaveZenoh(ctx context.Context) error {
	r := p.rules
	if r == nil {
		return p.mesh.leave(ctx)
	}
	r.engine.Pause(ctx)
	left := p.mesh.leave(ctx)
	// The query goes the way of the changes, so it ends after they have reached the session.
	replies, err := p.mesh.session.Get(ctx, r.reached, "", nil, nil)
	if err != nil {
		p.log.Warn("rules may miss the last changes before the stop", "error", err)
	} else {
		for range replies { // waits for the end
		}
	}
	return errors.Join(left, r.close(ctx))
}

func (r *rules) close(ctx context.Context) error {
	var err error
	if r.engine != nil {
		err = r.engine.Close(ctx)
	}
	return errors.Join(err, r.session.Close(ctx))
}

// forward passes publications of MQTT clients that belong to no class to rules.
func (r *rules) forward(ctx context.Context, p mqtt.Publication) (taken bool, err error) {
	if len(p.Payload) == 0 { // as for entries
		p.Payload = nil
	}
	return r.engine.Forward(ctx, p.ID, p.Topic, p.Payload, p.Measured)
}

// getRules answers with the state of the rules.
func (p *platform) getRules(w http.ResponseWriter, r *http.Request) {
	if p.rules == nil {
		answer(w, http.StatusOK, rule.Report{Rules: []rule.Status{}})
		return
	}
	p.rules.engine.List(w, r)
}

// postRule passes events to a rule.
func (p *platform) postRule(w http.ResponseWriter, r *http.Request) {
	p.withRules(w, r, (*rule.Engine).Take)
}

// deleteRule discards what waits for a removed rule.
func (p *platform) deleteRule(w http.ResponseWriter, r *http.Request) {
	p.withRules(w, r, (*rule.Engine).Drop)
}

func (p *platform) withRules(w http.ResponseWriter, r *http.Request, serve func(*rule.Engine, http.ResponseWriter, *http.Request)) {
	if p.rules == nil {
		refuse(w, fault.New(fault.NotFound, "there is no rule %q: the platform was started without --rules", r.PathValue("name")))
		return
	}
	serve(p.rules.engine, w, r)
}

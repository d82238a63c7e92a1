package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// Over returns a client that sends its requests with another HTTP client, such as that of a
// cluster's API server.
func Over(base string, http *http.Client) *Client { return &Client{base: base, http: http} }

// Members lists the members that keep the data of a grid. The platform is an oaas dev or an
// oaas-odgm.
func (c *Client) Members(ctx context.Context) ([]replica.Status, error) {
	var all []replica.Status
	err := c.fetch(ctx, c.prove(request{method: http.MethodGet, path: control.MembersPath}), &all)
	return all, err
}

// OrderMember sends an order to a member: lead, drain, kill or start. With end, it ends the order
// to drain.
func (c *Client) OrderMember(ctx context.Context, member, order string, end bool) error {
	method := http.MethodPost
	if end {
		method = http.MethodDelete
	}
	return c.fetch(ctx, c.order(method, member, order), nil)
}

// order returns the request for an order to a member.
func (c *Client) order(method, member, order string) request {
	return c.prove(request{method: method, path: control.MembersPath + path(member, order)})
}

// prove adds to a request to a member that the client has the secret of the platform, if it does.
func (c *Client) prove(r request) request {
	if c.Secret != "" {
		r.header = map[string]string{parts.OrderHeader: parts.Order(c.Secret, r.method, r.path, time.Now())}
	}
	return r
}

// RecoverMember has a member go on alone after the loss of a majority, and returns what may be
// lost.
func (c *Client) RecoverMember(ctx context.Context, member string) (lost string, err error) {
	resp, err := c.send(ctx, c.order(http.MethodPost, member, "recover"))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	return strings.TrimSpace(string(text)), err
}

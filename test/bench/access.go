package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
)

// access compares requests with a token to a protected platform with those to an open one.
func access(ctx context.Context, t *table, cfg config) error {
	var both [2]*platform
	for i := range both {
		p, err := startPlatform(ctx, cfg.oaas)
		if err != nil {
			return err
		}
		defer p.close()
		if both[i] = p; i == 0 {
			err = fill(ctx, p)
		} else {
			err = fillAndProtect(ctx, p)
		}
		if err != nil {
			return err
		}
	}
	open, protected := both[0], both[1]
	token, err := protected.command(ctx, "token", "create", "bench", "--role", "caller")
	if err != nil {
		return err
	}
	for _, c := range []struct {
		what, method, path string
		body               []byte
	}{
		{"GET entry of 1 KiB", http.MethodGet, "/api/class/bench.record/_/objects/o%d/entries/value", nil},
		{"POST method echo, 64 B", http.MethodPost, "/api/class/bench.record/_/objects/o%d/invokes/echo", make([]byte, 64)},
	} {
		to := func(p *platform, headers ...string) request {
			all := make([][]byte, benchObjects)
			for i := range all {
				all[i] = raw(c.method, p.addr, fmt.Sprintf(c.path, i), c.body, headers...)
			}
			return func(client, n int) []byte { return all[(client*37+n)%benchObjects] }
		}
		for _, clients := range []int{1, 64} {
			err := compare(ctx, t, cfg, protected, pair{
				what: "with a token: " + c.what, clients: clients, ours: to(protected, "Authorization", "Bearer "+token),
				beside: to(open), besideAddr: open.addr, besideName: "open platform",
			})
			if err != nil {
				return fmt.Errorf("%s: %w", c.what, err)
			}
		}
	}
	return nil
}

func fillAndProtect(ctx context.Context, p *platform) error {
	if err := fill(ctx, p); err != nil {
		return err
	}
	_, err := p.command(ctx, "auth", "protect", "--name", "bench")
	return err
}

// command runs a command of oaas for the platform, with its folder as the home folder, and returns
// what it prints.
func (p *platform) command(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, p.oaas, append(args, "--url", "http://"+p.addr)...)
	cmd.Env = append(os.Environ(), "HOME="+p.dir, "XDG_CONFIG_HOME="+p.dir)
	var problem bytes.Buffer
	cmd.Stderr = &problem
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("oaas %s: %w\n%s", args, err, &problem)
	}
	return string(bytes.TrimSpace(out)), nil
}

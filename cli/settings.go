package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/dev"
)

// setting is a value and its origin.
type setting struct {
	Value  string `json:"value"`
	Origin string `json:"origin"`
}

// fileConfig returns the configuration file, which it reads once. Without a file, it returns the
// defaults of OaaS-RS under the OaaS-RS names of the program, and an empty configuration otherwise.
func (a *app) fileConfig() (*config.Config, error) {
	if a.file != nil {
		return a.file, nil
	}
	path := config.Path(a.env)
	c, err := config.Load(path)
	if path == "" || errors.Is(err, fs.ErrNotExist) {
		c, err = a.noFile(), nil
	}
	if err != nil {
		return nil, configHint(err, path)
	}
	a.file = c
	return c, nil
}

// noFile returns the configuration that applies if there is no file.
func (a *app) noFile() *config.Config {
	if a.compat {
		return config.Reference()
	}
	return &config.Config{Contexts: map[string]config.Context{}}
}

// configHint adds a hint to the error of a configuration file that cannot be used.
func configHint(err error, path string) error {
	if _, ok := errors.AsType[*config.Problem](err); ok {
		return &hinted{err, "correct the file, or name another one with OPRC_CONFIG_PATH; it was not changed"}
	}
	if errors.Is(err, fs.ErrPermission) {
		return &hinted{err, "make " + path + " yours to read and write, or name another file with OPRC_CONFIG_PATH"}
	}
	return err
}

// current returns the current context and a description of its origin. Both are empty if the file
// has no current context.
func (a *app) current() (config.Context, string, error) {
	c, err := a.fileConfig()
	if err != nil || c.Current == "" {
		return config.Context{}, "", err
	}
	at, there := c.Contexts[c.Current]
	if !there {
		return at, "", &hinted{
			fmt.Errorf("the current context %q is not in the configuration", c.Current),
			"choose one with: " + a.name() + " context select NAME",
		}
	}
	return at, "context " + c.Current, nil
}

// byFlag returns the value of --url if it was set, on the command line or by its environment
// variable.
func (a *app) byFlag() (setting, bool) {
	f := a.cmd.Flag("url")
	if f == nil || !f.Changed {
		return setting{}, false
	}
	if a.fromEnv["url"] != "" {
		return setting{a.url, "$" + a.fromEnv["url"]}, true
	}
	return setting{a.url, "--url"}, true
}

// platformURL returns the address of the gateway or, if manager is true, of the Package Manager.
func (a *app) platformURL(manager bool) (setting, error) {
	if s, given := a.byFlag(); given {
		return s, nil
	}
	at, from, err := a.current()
	if err != nil {
		return setting{}, err
	}
	own := at.Gateway
	if manager {
		own = at.PM
	}
	switch {
	case at.URL != "":
		return setting{at.URL, from}, nil
	case own != "":
		return setting{own, from}, nil
	}
	return setting{client.DefaultURL, "default"}, nil
}

// token returns the token that proves to the platform who the user is: $OAAS_TOKEN, or the token of
// the current context. The token of a context is only used with the addresses of that context. An
// `oaas dev` of the user on this machine needs none of them.
func (a *app) token() (string, error) {
	token, _, err := a.renewableToken()
	return token, err
}

// renewableToken is like token. For that of a context, it also returns a function that returns the
// next one, or the same while that is not over; else nil.
func (a *app) renewableToken() (token string, renew func() string, err error) {
	if given, err := a.givenToken(); given != "" || err != nil {
		return given, nil, err
	}
	platform, err := a.platformURL(false)
	if err != nil {
		return "", nil, err
	}
	own := dev.TokenFor(platform.Value)
	at, origin, err := a.current()
	if _, given := a.byFlag(); given && (err != nil || !slices.Contains([]string{at.URL, at.PM, at.Gateway}, platform.Value)) {
		return own, nil, nil
	}
	name := strings.TrimPrefix(origin, "context ") // another one may be current when the token ends
	renew = func() string {
		at.Token = a.renewed(name, at)
		return cmp.Or(at.Token, own)
	}
	return renew(), renew, err
}

// givenToken returns $OAAS_TOKEN. It can have the output of a command that has failed.
func (a *app) givenToken() (string, error) {
	text, _ := a.env("OAAS_TOKEN")
	if text != "" && !isToken(text) {
		return "", errors.New("OAAS_TOKEN has a blank, a line end or another character that no token has: want one word")
	}
	return text, nil
}

// defaultClass returns given or, if that is empty, the default class of the context.
func (a *app) defaultClass(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	at, _, err := a.current()
	if err != nil {
		return "", err
	}
	if at.Class == "" {
		return "", &usageError{a.cmd, errors.New("no class: name one with -c CLASS, or set it with: " + a.name() + " context set --cls CLASS")}
	}
	return at.Class, nil
}

// name returns the name under which the program was started.
func (a *app) name() string {
	if a.compat {
		return a.called
	}
	return "oaas"
}

// begin prepares a command before it runs.
func (a *app) begin(cmd *cobra.Command) error {
	a.cmd = cmd
	if err := a.applyEnv(cmd); err != nil {
		return err
	}
	if err := checkFlags(cmd); err != nil {
		return &usageError{cmd, err}
	}
	if form := cmd.Flag("output"); a.compat && cmd.Annotations["form"] == "json" && form != nil && !form.Changed {
		a.output = jsonFormat
	}
	return nil
}

// checkFlags refuses flags that exclude each other, and a limit below zero.
func checkFlags(cmd *cobra.Command) error {
	if err := cmd.ValidateFlagGroups(); err != nil {
		// cobra ends its sentence with "; [at in] were all set"
		_, both, found := strings.Cut(err.Error(), "; [")
		if both, _, _ = strings.Cut(both, "]"); !found {
			return err
		}
		return fmt.Errorf("--%s exclude each other", strings.Join(strings.Fields(both), " and --"))
	}
	if limit := cmd.Flag("limit"); limit != nil && strings.HasPrefix(limit.Value.String(), "-") {
		return fmt.Errorf("--limit %s: want a whole number from 0 on", limit.Value)
	}
	return nil
}

// from describes the origin of an address, for error messages.
func (s setting) from() string {
	if s.Origin == "default" || strings.HasPrefix(s.Origin, "-") {
		return ""
	}
	return " (from " + s.Origin + ")"
}

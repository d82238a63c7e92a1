package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/internal/pemfile"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/pm"
)

func (a *app) access() *cobra.Command {
	cmd := group("auth", "Protect the platform, and decide who may do what", `  oaas auth protect
  oaas auth status
  oaas auth grant developer alice --issuer corp --package shop
  oaas auth can-i call iot.thermostat/t1 reboot --as alice`)
	cmd.AddCommand(a.authStatus(), a.authProtect(), a.authOpen(), a.authGrant(), a.authRevoke(), a.authIssuer(), a.authCan())
	return cmd
}

// statusView is who the caller is, as -o json prints it. Operators also see the rights of others.
type statusView struct {
	pm.Identity
	Access *pm.Access `json:"access,omitempty"`
}

func (a *app) authStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show whether the platform is protected, who you are, and your roles",
		Long: "Show whether the platform is protected, who you are, and your roles. Operators also see who else has which role.",
		Args: takes(), ValidArgsFunction: a.complete(),
		Example: "  oaas auth status\n  oaas auth status -o json",
		RunE: a.managing(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			var view statusView
			id, err := c.Identity(cmd.Context())
			if err != nil {
				return err
			}
			view.Identity = *id
			if slices.Contains(id.Roles, pm.Granted{Role: auth.Operator}) {
				if view.Access, err = c.Rights(cmd.Context()); err != nil {
					return err
				}
			}
			return a.print(view, func() { a.printStatus(&view) })
		}),
	}
}

func (a *app) printStatus(v *statusView) {
	state, you := "protected", v.Subject
	var mine []string
	for _, g := range v.Roles {
		mine = append(mine, roleFor(g.Role, g.Package))
	}
	switch {
	case !v.Protected:
		state, you = "open: everybody may do everything; protect it with: oaas auth protect", ""
	case v.Device != "":
		you = "device " + v.Device
	case you == "" && slices.Contains(v.Roles, pm.Granted{Role: auth.Operator}):
		you = "the holder of OAAS_PM_TOKEN"
	case you == "":
		you = "not known; log in with: oaas login"
	default:
		you += ", issuer " + v.Issuer
	}
	rows := [][]string{{"platform", state}}
	if you != "" {
		rows = append(rows, []string{"you", you}, []string{"roles", orDash(strings.Join(mine, ", "))})
	}
	if v.Access != nil && v.Protected && v.Access.OpenEvents {
		rows = append(rows, []string{"events", "need no credential; change that with: oaas auth protect --open-events=false"})
	}
	a.table(rows)
	if v.Access == nil {
		return
	}
	if len(v.Access.Bindings) > 0 {
		rows = [][]string{{"ROLE", "FOR", "ISSUER", "PACKAGE"}}
		for _, b := range v.Access.Bindings {
			issuer := orDash(b.Issuer)
			if b.Kubernetes {
				issuer += " (RoleBinding)"
			}
			rows = append(rows, []string{b.Role.String(), holderOf(&b), issuer, orDash(b.Package)})
		}
		fmt.Fprintln(a.Out)
		a.table(rows)
	}
}

// holderOf describes who has the role of a binding.
func holderOf(b *auth.Binding) string {
	if b.Group != "" {
		return "group " + b.Group
	}
	return b.Subject
}

func (a *app) authProtect() *cobra.Command {
	var name string
	var events bool
	cmd := &cobra.Command{
		Use: "protect", Short: "Let in only those who have a credential",
		Long: `Let in only those who have a credential. First, the command creates a token that makes you an operator, and saves it in the current context,
or in that of --url. So you keep your access.

With --open-events, events need no credential, for Knative's Brokers, which send none. Whoever reaches the gateway can then have the
subscriptions of classes called. Give the flag again, or with =false, to change that later.`,
		Example: "  oaas auth protect\n  oaas auth protect --name alice\n  oaas auth protect --open-events=false",
		Args:    takes(), ValidArgsFunction: a.complete(),
		RunE: a.managing(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			id, err := c.Identity(cmd.Context())
			if err != nil {
				return err
			}
			view := protectedView{URL: c.URL(), Protected: true}
			change := pm.AccessChange{Protected: new(true)}
			if cmd.Flags().Changed("open-events") {
				change.OpenEvents = &events
			}
			if id.Protected {
				if change.OpenEvents != nil {
					if err := c.SetRights(cmd.Context(), change, 0); err != nil {
						return err
					}
				}
				return a.print(view, func() {
					fmt.Fprintf(a.Out, "%s is protected already; see who you are with: oaas auth status\n", c.URL())
				})
			}
			if mine := a.ownToken(cmd.Context(), c); name == "" && mine != nil { // of the last time that it was protected
				if err := c.SetRights(cmd.Context(), change, 0); err != nil {
					return err
				}
				view.Operator = mine.Name
				return a.print(view, func() {
					fmt.Fprintf(a.Out, "%s is protected. You are its operator %s, as before.\n", view.URL, mine.Name)
				})
			}
			if view.Operator = name; name == "" {
				view.Operator = a.userName()
			}
			if view.Context, err = a.protect(cmd, c, view.Operator, change); err != nil {
				return err
			}
			if token, _ := a.env("OAAS_TOKEN"); token != "" {
				fmt.Fprintln(a.Err, "OAAS_TOKEN is set, so commands send that token and not yours; unset it")
			}
			return a.print(view, func() {
				fmt.Fprintf(a.Out, `%s is protected. You are its operator %s; your token is in context '%s'.
Everybody else needs a credential from now on:
  people     log in with: oaas login    after: oaas auth issuer add NAME URL --client-id CLIENT
  programs   send a token; create it with: oaas token create NAME --role caller
  devices    send a token, too: oaas token create --for CLASS/ID
`, view.URL, view.Operator, view.Context)
			})
		}),
	}
	cmd.Flags().StringVar(&name, "name", "", "your name (default: that of your account on this machine)")
	cmd.Flags().BoolVar(&events, "open-events", false, "whether events need no credential (default: as it was)")
	perRequest(cmd, "name", "open-events")
	return cmd
}

// ownToken returns the token that commands send, if it makes the user an operator for all packages,
// or nil.
func (a *app) ownToken(ctx context.Context, c *client.Client) *auth.Token {
	id, _ := auth.ZenohLogin(c.Token)
	list, err := c.Tokens(ctx)
	at := slices.IndexFunc(list, func(t auth.Token) bool {
		return t.ID == id && t.Role == auth.Operator && t.Package == "" && (t.Expires.IsZero() || time.Now().Before(t.Expires))
	})
	if err != nil || id == "" || at < 0 {
		return nil
	}
	return &list[at]
}

// protectedView is the result of `auth protect` and `auth open`, as -o json prints it.
type protectedView struct {
	URL       string `json:"url"`
	Protected bool   `json:"protected"`
	Operator  string `json:"operator,omitempty"`
	Context   string `json:"context,omitempty"`
}

// userName returns the name of the user's account, as the name of a token.
func (a *app) userName() string {
	for _, variable := range []string{"USER", "LOGNAME", "USERNAME"} {
		if name, _ := a.env(variable); name != "" {
			return strings.Join(strings.Fields(name), "-")
		}
	}
	return "operator"
}

// protect makes the user an operator, and protects the platform. It returns the name of the context
// that has the token. If the platform stays open, nothing has changed.
func (a *app) protect(cmd *cobra.Command, c *client.Client, name string, change pm.AccessChange) (string, error) {
	ctx := cmd.Context()
	created, err := c.CreateToken(ctx, auth.Token{Name: name, Role: auth.Operator})
	if err != nil {
		return "", err
	}
	in, before, err := a.keepToken(cmd, created.Text, nil)
	if err == nil {
		if err = c.SetRights(ctx, change, 0); err == nil {
			return in, nil
		}
	}
	// The answer may be lost, the command interrupted, or its time over.
	ctx, stop := a.withTimeout(context.WithoutCancel(ctx), c.URL())
	defer stop()
	id, unknown := c.Identity(ctx)
	if in != "" && (unknown != nil || id.Protected) {
		return "", &hinted{err, fmt.Sprintf("your token stays in context '%s'; see whether the platform is protected with: oaas auth status", in)}
	}
	if in != "" {
		_, _, undone := a.keepToken(cmd, before.Token, before.Login)
		err = errors.Join(err, undone)
	}
	return "", errors.Join(err, c.RevokeToken(ctx, created.Token.ID))
}

// keepToken saves a token in the context of the platform that the command uses, and makes that the
// current one. login is where the token is from, or nil. It returns the context as it was.
func (a *app) keepToken(cmd *cobra.Command, token string, login *config.Login) (name string, before config.Context, err error) {
	err = a.updateConfig(cmd, func(c *config.Config) error {
		name = contextAt(c, a.at)
		before = c.Contexts[name]
		now := before
		now.Token, now.Login = token, login
		c.Contexts[name], c.Current = now, name
		return nil
	})
	return name, before, err
}

// contextAt returns the name of the context for an address. Without one, it creates it.
func contextAt(c *config.Config, at setting) string {
	has := func(name string) bool {
		one, there := c.Contexts[name]
		return there && (at.Value == one.URL || at.Value == one.PM && one.URL == "")
	}
	if has(c.Current) || c.Current != "" && at.Origin == "default" {
		return c.Current
	}
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		if has(name) {
			return name
		}
	}
	name := "default"
	if u, err := url.Parse(at.Value); err == nil && at.Origin != "default" {
		name = u.Host
	}
	c.Contexts[name] = config.Context{URL: at.Value}
	return name
}

func (a *app) authOpen() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "open", Short: "Let everybody do everything",
		Long:    "Let everybody do everything, without a credential. Tokens and roles are kept for the next time that the platform is protected.",
		Example: "  oaas auth open --yes",
		Args:    takes(), ValidArgsFunction: a.complete(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, err := a.platformURL(true)
			if err != nil {
				return err
			}
			if !yes {
				if err := a.confirm(fmt.Sprintf("Everybody who reaches %s will be able to read, change and run everything.", at.Value), "open"); err != nil {
					return err
				}
			}
			err = a.changeRights(cmd, func(*pm.Access) (pm.AccessChange, error) { return pm.AccessChange{Protected: new(false)}, nil })
			if err != nil {
				return err
			}
			return a.print(protectedView{URL: at.Value}, func() { fmt.Fprintf(a.Out, "%s is open: everybody may do everything\n", at.Value) })
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	perRequest(cmd, "yes")
	return cmd
}

// confirm asks the user to type a word.
func (a *app) confirm(what, word string) error {
	if !a.InTerminal {
		return &hinted{errors.New("nothing was changed: " + what), "add --yes if that is what you want"}
	}
	fmt.Fprintf(a.Err, "%s\nType %s to go on: ", what, word)
	typed, err := bufio.NewReader(a.In).ReadString('\n')
	if strings.TrimSpace(typed) != word {
		return errors.Join(errors.New("nothing was changed"), err)
	}
	return nil
}

// bindingFlags are the flags that say who has a role, and for what.
type bindingFlags struct {
	group       bool
	issuer, pkg string
}

func (f *bindingFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.group, "group", false, "SUBJECT is a group; everyone and known are groups of all callers, and of those with a credential")
	cmd.Flags().StringVar(&f.issuer, "issuer", "", "issuer of the subject: oaas for tokens, certificate, or a name from: oaas auth issuer list")
	cmd.Flags().StringVar(&f.pkg, "package", "", "only for this package (default: all)")
	perRequest(cmd, "group", "issuer", "package")
}

// binding returns the binding that the arguments describe.
func (f *bindingFlags) binding(cmd *cobra.Command, args []string, d *pm.Access) (b auth.Binding, err error) {
	if err := b.Role.UnmarshalText([]byte(args[0])); err != nil || b.Role == auth.None {
		return b, &usageError{cmd, fmt.Errorf("role %q: want %s", args[0], strings.Join(roles, ", "))}
	}
	b.Package, b.Issuer, b.Subject = f.pkg, f.issuer, args[1]
	if f.group {
		b.Group, b.Subject = b.Subject, ""
	}
	switch {
	case b.Issuer != "" || b.Group == auth.Everyone || b.Group == auth.Known:
	case len(d.Issuers) == 0 && !f.group:
		b.Issuer = auth.OfTokens
	default:
		names := []string{auth.OfTokens + " (tokens)", auth.OfCertificates}
		if f.group {
			names = names[1:] // tokens have no groups
		}
		for _, i := range d.Issuers {
			names = append(names, i.Name)
		}
		return b, &usageError{cmd, fmt.Errorf("--issuer is missing: want the issuer of %s: %s", args[1], strings.Join(names, ", "))}
	}
	return b, nil
}

func (a *app) authGrant() *cobra.Command {
	var f bindingFlags
	cmd := &cobra.Command{
		Use: "grant ROLE SUBJECT", Short: "Grant a role to somebody, or to a group",
		Long: `Grant a role to somebody, or to a group. Everybody who has a credential can call public methods; each role adds to those before it:

  viewer      reads objects, packages and states
  caller      writes objects, sends events
  developer   deploys packages, reads logs
  operator    changes access, environments and members, and does everything else`,
		Example: `  oaas auth grant developer alice --issuer corp --package shop
  oaas auth grant viewer staff --group --issuer corp
  oaas auth grant viewer known --group`,
		Args: takes("ROLE", "SUBJECT"), ValidArgsFunction: cobra.FixedCompletions(roles, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.changeBindings(cmd, &f, args, "%s is %s\n", func(list []auth.Binding, b auth.Binding) ([]auth.Binding, error) {
				if slices.Contains(list, b) {
					return list, nil
				}
				return append(list, b), nil
			})
			if err != nil {
				return err
			}
			return a.managing(func(cmd *cobra.Command, _ []string, c *client.Client) error {
				a.warnMissing(cmd.Context(), c, packageListing, f.pkg)
				switch common := args[1] == auth.Everyone || args[1] == auth.Known; {
				case f.group && f.issuer == auth.OfTokens && !common:
					fmt.Fprintln(a.Err, "nobody has the role by that: tokens of oaas have no groups")
				case !f.group && (f.issuer == auth.OfTokens || f.issuer == ""):
					if names, err := tokenNames(cmd.Context(), c, nil, ""); err == nil {
						a.warnUnknown("token of", args[1], names)
					}
				}
				return nil
			})(cmd, args)
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) authRevoke() *cobra.Command {
	var f bindingFlags
	cmd := &cobra.Command{
		Use: "revoke ROLE SUBJECT", Short: "Take a role from somebody, or from a group",
		Long:    "Take a role that was granted from somebody, or from a group. The role of a token ends with the token: oaas token revoke",
		Example: "  oaas auth revoke developer alice --issuer corp --package shop",
		Args:    takes("ROLE", "SUBJECT"), ValidArgsFunction: cobra.FixedCompletions(roles, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.changeBindings(cmd, &f, args, "%s is no longer %s\n", func(list []auth.Binding, b auth.Binding) ([]auth.Binding, error) {
				at := slices.Index(list, b)
				if at < 0 {
					hint := "see the roles with: oaas auth status"
					if b.Issuer == auth.OfTokens {
						hint += "    that of a token ends with it: oaas token revoke " + plain.ShellWord(b.Subject)
					}
					if b.Kubernetes = true; slices.Contains(list, b) {
						hint = "a RoleBinding of Kubernetes grants it: delete that with kubectl"
					}
					return nil, &hinted{fmt.Errorf("%s was not granted the role %s", holderOf(&b), roleFor(b.Role, b.Package)), hint}
				}
				return slices.Delete(list, at, at+1), nil
			})
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) changeBindings(cmd *cobra.Command, f *bindingFlags, args []string, said string, change func([]auth.Binding, auth.Binding) ([]auth.Binding, error)) error {
	var b auth.Binding
	err := a.changeRights(cmd, func(d *pm.Access) (_ pm.AccessChange, err error) {
		if b, err = f.binding(cmd, args, d); err != nil {
			return pm.AccessChange{}, err
		}
		list, err := change(d.Bindings, b)
		return pm.AccessChange{Bindings: &list}, err
	})
	if err != nil {
		return err
	}
	return a.print(b, func() { fmt.Fprintf(a.Out, said, holderOf(&b), roleFor(b.Role, b.Package)) })
}

// changeTries is how often a change is tried again if somebody else was faster.
const changeTries = 10

// changeRights changes who has access. If somebody else has changed it in the meantime, it begins
// again.
func (a *app) changeRights(cmd *cobra.Command, change func(*pm.Access) (pm.AccessChange, error)) error {
	ctx, c, stop, err := a.manager(cmd.Context())
	if err != nil {
		return err
	}
	defer stop()
	for try := 1; ; try++ {
		now, err := c.Rights(ctx)
		if err != nil {
			return err
		}
		next, err := change(now)
		if err != nil {
			return err
		}
		err = c.SetRights(ctx, next, now.Revision)
		if f, ok := errors.AsType[*client.Failure](err); !ok || f.Code != string(fault.VersionMismatch) || try == changeTries {
			return err
		}
	}
}

func (a *app) authIssuer() *cobra.Command {
	cmd := group("issuer", "Choose the OpenID Connect issuers whose tokens count", `  oaas auth issuer add corp https://id.example.com --client-id oaas-cli
  oaas auth issuer list
  oaas auth issuer remove corp`)
	cmd.AddCommand(a.issuerAdd(), a.issuerRemove(), a.issuerList())
	return cmd
}

// firstLook is how long an issuer that was added may take to say how people log in.
const firstLook = 5 * time.Second

func (a *app) issuerAdd() *cobra.Command {
	var i auth.Issuer
	var ca string
	cmd := &cobra.Command{
		Use: "add NAME URL", Short: "Accept the tokens of an issuer, or change how",
		Long: `Accept the tokens of an issuer of OpenID Connect, or change how. Its subjects have no role until one is granted to them, or to a group.`,
		Example: `  oaas auth issuer add corp https://id.example.com --client-id oaas-cli
  oaas auth issuer add cluster https://kubernetes.default.svc --audience https://kubernetes.default.svc --ca ca.crt`,
		Args: takes("NAME", "URL"), ValidArgsFunction: a.complete(),
		RunE: func(cmd *cobra.Command, args []string) error {
			i.Name, i.URL = args[0], args[1]
			if i.Audience = cmp.Or(i.Audience, i.ClientID); i.Audience == "" {
				return &usageError{cmd, errors.New("--audience is missing: want the value that tokens for this platform have as aud, or --client-id for oaas login")}
			}
			if ca != "" {
				text, err := pemfile.Read(ca)
				if err != nil {
					return fmt.Errorf("read the certificates: %w", err)
				}
				i.CA = string(text)
			}
			err := a.changeRights(cmd, func(d *pm.Access) (pm.AccessChange, error) {
				list := slices.DeleteFunc(d.Issuers, func(old auth.Issuer) bool { return old.Name == i.Name })
				list = append(list, i)
				return pm.AccessChange{Issuers: &list}, nil
			})
			if err != nil {
				return err
			}
			if i.ClientID != "" { // a wrong address would be found out by the first person who logs in
				ctx, cancel := context.WithTimeout(cmd.Context(), firstLook)
				defer cancel()
				if _, err := issuerOf(ctx, config.Login{Issuer: i.URL, Client: i.ClientID, CA: i.CA}); err != nil {
					fmt.Fprintf(a.Err, "nobody can log in from this machine yet: %v\n", err)
				}
			}
			return a.print(i, func() {
				fmt.Fprintf(a.Out, "tokens of %s are accepted; grant roles with: oaas auth grant ROLE SUBJECT --issuer %s\n", i.URL, plain.ShellWord(i.Name))
			})
		},
	}
	cmd.Flags().StringVar(&i.Audience, "audience", "", "value that tokens must have as aud (default: that of --client-id, which always counts)")
	cmd.Flags().StringVar(&i.ClientID, "client-id", "", "client as which oaas login logs in")
	cmd.Flags().StringVar(&i.SubjectClaim, "subject-claim", "", "claim with the subject, such as email (default: sub)")
	cmd.Flags().StringVar(&i.GroupsClaim, "groups-claim", "", "claim with the groups (default: groups)")
	cmd.Flags().StringVar(&ca, "ca", "", "PEM `file` with the certificate authorities of the issuer, if they are not those of the system")
	cmd.Flags().StringVar(&i.KeysURL, "keys-url", "", "address of the keys, if the issuer has no configuration that can be read")
	cmd.Flags().BoolVar(&i.Kubernetes, "kubernetes", false, "RoleBindings in the cluster of the platform grant roles to the subjects and groups, whose names are the same there")
	perRequest(cmd, "audience", "client-id", "subject-claim", "groups-claim", "ca", "keys-url", "kubernetes")
	return cmd
}

func (a *app) issuerRemove() *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Short: "Refuse the tokens of an issuer, and take the roles of its subjects", Aliases: []string{"rm"},
		Example: "  oaas auth issuer remove corp",
		Args:    takes("NAME"), ValidArgsFunction: a.complete(),
		RunE: func(cmd *cobra.Command, args []string) error {
			view := struct {
				Name string `json:"name"`
				// Roles are those that were granted to subjects and groups of the issuer.
				Roles int `json:"roles"`
			}{Name: args[0]}
			err := a.changeRights(cmd, func(d *pm.Access) (pm.AccessChange, error) {
				issuers := slices.DeleteFunc(slices.Clone(d.Issuers), func(i auth.Issuer) bool { return i.Name == args[0] })
				bindings := slices.DeleteFunc(slices.Clone(d.Bindings), func(b auth.Binding) bool { return b.Issuer == args[0] })
				if len(issuers) == len(d.Issuers) {
					return pm.AccessChange{}, &hinted{fmt.Errorf("there is no issuer %q", args[0]), "list them with: oaas auth issuer list"}
				}
				view.Roles = len(d.Bindings) - len(bindings)
				return pm.AccessChange{Issuers: &issuers, Bindings: &bindings}, nil
			})
			if err != nil {
				return err
			}
			return a.print(view, func() {
				fmt.Fprintf(a.Out, "tokens of %s are refused; %s of its subjects ended\n", args[0], plural(view.Roles, "role"))
			})
		},
	}
}

func (a *app) issuerList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the issuers whose tokens count", Aliases: []string{"ls"},
		Example: "  oaas auth issuer list",
		Args:    takes(), ValidArgsFunction: a.complete(),
		RunE: a.managing(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			d, err := c.Rights(cmd.Context())
			if err != nil {
				return err
			}
			view := struct {
				Issuers []auth.Issuer `json:"issuers"`
			}{orEmpty(d.Issuers)}
			return a.print(view, func() {
				if len(d.Issuers) == 0 {
					fmt.Fprintln(a.Err, "no issuers; add one with: oaas auth issuer add NAME URL --client-id CLIENT")
					return
				}
				rows := [][]string{{"NAME", "URL", "AUDIENCE", "CLIENT"}}
				for _, i := range d.Issuers {
					rows = append(rows, []string{i.Name, i.URL, i.Audience, orDash(i.ClientID)})
				}
				a.table(rows)
			})
		}),
	}
}

// errRefused sets the exit code if the answer of `auth can-i` is no.
var errRefused = errors.New("the answer is no")

func (a *app) authCan() *cobra.Command {
	var as, issuer string
	var groups []string
	cmd := &cobra.Command{
		Use: "can-i VERB TARGET [METHOD|ENTRY]", Short: "Ask whether somebody may do something, and which rule decides",
		Long: `Ask whether you, or somebody else, may call a method of an object, or read or write it or one of its entries, and which rule decides.
VERB is call, read or write, and TARGET an object as CLASS/ID, or a class. The exit code is 1 if the answer is no.`,
		Example: `  oaas auth can-i call iot.thermostat/t1 reboot --as alice
  oaas auth can-i read iot.thermostat/t1 pin`,
		Args: takes("VERB", "TARGET", "METHOD|ENTRY?"), ValidArgsFunction: cobra.FixedCompletions([]string{"call", "read", "write"}, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"do": {args[0]}, "on": {args[1]}}
			last := "entry"
			switch args[0] {
			case "call":
				last = "method"
				if len(args) < 3 {
					return &usageError{cmd, errors.New("METHOD is missing")}
				}
			case "read", "write":
			default:
				return &usageError{cmd, fmt.Errorf("VERB %q: want call, read or write", args[0])}
			}
			if len(args) > 2 {
				query.Set(last, args[2])
			}
			if as != "" {
				query.Set("as", as)
			}
			if issuer != "" {
				query.Set("issuer", issuer)
			}
			if len(groups) > 0 {
				query["group"] = groups
			}
			ctx, c, stop, err := a.client(cmd.Context())
			if err != nil {
				return err
			}
			defer stop()
			d, err := c.CanI(ctx, query)
			if err != nil {
				return err
			}
			err = a.print(d, func() {
				answer := "no"
				if d.Allowed {
					answer = "yes"
				}
				fmt.Fprintln(a.Out, strings.TrimSuffix(answer+": "+d.Reason, ": "))
				if d.Rule != "" {
					fmt.Fprintln(a.Out, "rule: "+d.Rule)
				}
			})
			if err == nil && !d.Allowed {
				return errRefused
			}
			return err
		},
	}
	cmd.Flags().StringVar(&as, "as", "", "subject to ask for, instead of you; only operators can")
	cmd.Flags().StringVar(&issuer, "issuer", "", "issuer of the subject (default: oaas, for tokens)")
	cmd.Flags().StringArrayVar(&groups, "group", nil, "group of the subject; it can be repeated")
	perRequest(cmd, "as", "issuer", "group")
	return cmd
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/object"
)

func (a *app) tokens() *cobra.Command {
	cmd := group("token", "Create, list and revoke tokens for programs and devices", `  oaas token create ci --role developer --package shop --expires 90d
  oaas token create --for iot.thermostat/t1
  oaas token list
  oaas token revoke ci`)
	cmd.AddCommand(a.tokenCreate(), a.tokenList(), a.tokenRevoke())
	return cmd
}

// createdView is a new token, as -o json prints it.
type createdView struct {
	auth.Token
	Text string `json:"text"`
}

func (a *app) tokenCreate() *cobra.Command {
	var t auth.Token
	var role, device, expires string
	cmd := &cobra.Command{
		Use: "create [NAME]", Short: "Create a token for a program or a device",
		Long: `Create a token for a program or a device, and print it on stdout. The platform does not store it, so it cannot be shown again.

NAME is the subject, as which rules of classes know the owner; for a device, the default is its CLASS/ID.
Without --role, the owner can call public methods.`,
		Example: `  oaas token create ci --role developer --package shop --expires 90d > token.txt
  oaas token create --for iot.thermostat/t1`,
		Args: func(cmd *cobra.Command, args []string) error {
			if device != "" {
				return takes("NAME?")(cmd, args)
			}
			return takes("NAME")(cmd, args)
		},
		ValidArgsFunction: a.complete(),
		RunE: a.managing(func(cmd *cobra.Command, args []string, c *client.Client) (err error) {
			if len(args) > 0 {
				t.Name = args[0]
			}
			if t.Device, err = deviceOf(device); err != nil {
				return &usageError{cmd, err}
			}
			t.Name = cmp.Or(t.Name, t.Device) // the id alone could be the name of a person in a rule
			if role != "" {
				if err := t.Role.UnmarshalText([]byte(role)); err != nil {
					return &usageError{cmd, err}
				}
			}
			if expires != "" {
				life, err := lifetime(expires)
				if err != nil {
					return &usageError{cmd, err}
				}
				t.Expires = time.Now().Add(life).UTC().Truncate(time.Second)
			}
			created, err := c.CreateToken(cmd.Context(), t)
			if err != nil {
				return err
			}
			class, _, _ := strings.Cut(t.Device, "/")
			a.warnMissing(cmd.Context(), c, classListing, class)
			a.warnMissing(cmd.Context(), c, packageListing, t.Package)
			if t.Device == "" { // a device gets no roles
				defer a.tellGranted(cmd.Context(), c, t.Name, "every token of %s is also %s")
			}
			return a.print(createdView{created.Token, created.Text}, func() {
				fmt.Fprintln(a.Out, created.Text)
				fmt.Fprintf(a.Err, "created the token of %s, %s; it is not shown again\n", t.Name, describeToken(&created.Token))
				if t.Device != "" {
					user, password := auth.ZenohLogin(created.Text)
					fmt.Fprintf(a.Err, "on Zenoh, it has the user %s and the password %s\n", user, password)
				}
			})
		}),
	}
	cmd.Flags().StringVar(&device, "for", "", "device that owns the token, as CLASS/ID; it can use its own object only")
	cmd.Flags().StringVar(&role, "role", "", "role of the owner: viewer, caller, developer or operator")
	cmd.Flags().StringVar(&t.Package, "package", "", "package for which the role is granted (default: all)")
	cmd.Flags().StringVar(&expires, "expires", "", "time until the token ends, such as 90d or 12h (default: it does not)")
	perRequest(cmd, "for", "role", "package", "expires")
	must(cmd.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(roles, cobra.ShellCompDirectiveNoFileComp)))
	return cmd
}

// tellGranted names the roles that were granted to the name of a token, which outlast the token.
// The format gets the name and a role.
func (a *app) tellGranted(ctx context.Context, c *client.Client, name, format string) {
	rights, err := c.Rights(ctx)
	if err != nil {
		return // the command has done its work, perhaps with the token that it has revoked
	}
	for _, b := range rights.Bindings {
		if b.Issuer != auth.OfTokens || b.Subject != name {
			continue
		}
		revoke := fmt.Sprintf("oaas auth revoke %s %s --issuer %s", b.Role, plain.ShellWord(name), b.Issuer)
		if b.Package != "" {
			revoke += " --package " + plain.ShellWord(b.Package)
		}
		fmt.Fprintf(a.Err, format+"; end that with: %s\n", name, roleFor(b.Role, b.Package), revoke)
	}
}

// warnMissing warns if rights are for a class or a package that is not there, perhaps because of a
// typing mistake.
func (a *app) warnMissing(ctx context.Context, c *client.Client, l listing, name string) {
	if name == "" {
		return
	}
	names, err := named(l)(ctx, c, nil, "")
	if err == nil {
		a.warnUnknown(l.noun, name, names)
	}
}

// warnUnknown warns if a name is not one of those that are known, and names the most similar one.
func (a *app) warnUnknown(noun, name string, names []string) {
	if slices.Contains(names, name) {
		return
	}
	hint, least := "", len(name)/2+1
	for _, other := range names {
		if d := distance(name, other); d < least {
			hint, least = "; did you mean "+other+"?", d
		}
	}
	fmt.Fprintf(a.Err, "there is no %s %s yet%s\n", noun, name, hint)
}

var roles = []string{auth.Viewer.String(), auth.Invoker.String(), auth.Developer.String(), auth.Operator.String()}

// deviceOf returns CLASS/ID with the id in the form in which the grid stores it.
func deviceOf(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	class, id, ok := strings.Cut(text, "/")
	if !ok || class == "" {
		return "", fmt.Errorf("--for %q: want an object as CLASS/ID, such as iot.thermostat/t1", text)
	}
	id, err := object.NormalizeID(id)
	return class + "/" + id, err
}

const day = 24 * time.Hour

// maxDays is the longest life of a token, in days: a hundred years.
const maxDays = 36500

// lifetime reads a duration, which can also be a number of days.
func lifetime(text string) (time.Duration, error) {
	life, err := time.ParseDuration(text)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		var n int
		if n, err = strconv.Atoi(days); n <= maxDays {
			life = time.Duration(n) * day
		}
	}
	if err != nil || life <= 0 || life > maxDays*day {
		return 0, fmt.Errorf("--expires %q: want a duration such as 90d or 12h", text)
	}
	return life, nil
}

// describeToken tells what the owner of a token can do, and until when.
func describeToken(t *auth.Token) string {
	text := "without a role"
	switch {
	case t.Device != "":
		text = "the device " + t.Device
	case t.Role != auth.None:
		text = roleFor(t.Role, t.Package)
	}
	if !t.Expires.IsZero() {
		text += ", until " + t.Expires.Local().Format(time.DateTime)
	}
	return text
}

// roleFor describes a role for a package, or for all.
func roleFor(role auth.Role, pkg string) string {
	if pkg == "" {
		return role.String() + " for all packages"
	}
	return role.String() + " for package " + pkg
}

func (a *app) tokenList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the tokens, without their texts", Aliases: []string{"ls"},
		Example: "  oaas token list\n  oaas token list -o json",
		Args:    takes(), ValidArgsFunction: a.complete(),
		RunE: a.managing(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			list, err := c.Tokens(cmd.Context())
			if err != nil {
				return err
			}
			view := struct {
				Tokens []auth.Token `json:"tokens"`
			}{orEmpty(list)}
			return a.print(view, func() {
				if len(list) == 0 {
					fmt.Fprintln(a.Err, "no tokens; create one with: oaas token create NAME")
					return
				}
				rows := [][]string{{"ID", "NAME", "ROLE", "PACKAGE", "DEVICE", "EXPIRES", "CREATED"}}
				for _, t := range list {
					rows = append(rows, []string{t.ID, t.Name, t.Role.String(), orDash(t.Package), orDash(t.Device), endOf(t.Expires), t.Created.Local().Format(time.DateTime)})
				}
				a.table(rows)
			})
		}),
	}
}

func endOf(t time.Time) string {
	switch {
	case t.IsZero():
		return "-"
	case t.Before(time.Now()):
		return "expired"
	}
	return t.Local().Format(time.DateTime)
}

func (a *app) tokenRevoke() *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID|NAME", Short: "Revoke a token, at once and everywhere", Aliases: []string{"rm"},
		Example: "  oaas token revoke ci",
		Args:    takes("ID|NAME"), ValidArgsFunction: a.completeManaged(tokenNames),
		RunE: a.managing(func(cmd *cobra.Command, args []string, c *client.Client) error {
			t, err := tokenOf(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			if err := c.RevokeToken(cmd.Context(), t.ID); err != nil {
				return err
			}
			defer a.tellGranted(cmd.Context(), c, t.Name, "other and later tokens of %s are still %s")
			view := struct {
				ID      string `json:"id"`
				Name    string `json:"name"`
				Revoked bool   `json:"revoked"`
			}{t.ID, t.Name, true}
			return a.print(view, func() {
				fmt.Fprintf(a.Out, "revoked the token of %s (%s)\n", t.Name, t.ID)
				if mine, _ := auth.ZenohLogin(c.Token); mine == t.ID {
					fmt.Fprintln(a.Err, "It was yours: log in again, for example with another token: oaas login --token < FILE")
				}
			})
		}),
	}
}

// tokenOf returns the token with an id or a name.
func tokenOf(ctx context.Context, c *client.Client, text string) (*auth.Token, error) {
	list, err := c.Tokens(ctx)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(t auth.Token) bool { return t.ID != text && t.Name != text })
	switch len(list) {
	case 0:
		return nil, &hinted{fmt.Errorf("there is no token %q", text), "list them with: oaas token list"}
	case 1:
		return &list[0], nil
	}
	var ids []string
	for _, t := range list {
		ids = append(ids, t.ID)
	}
	return nil, &hinted{errors.New("several tokens match " + text + ": " + strings.Join(ids, ", ")), "revoke one by its ID; list them with: oaas token list"}
}

func tokenNames(ctx context.Context, c *client.Client, _ []string, _ string) ([]string, error) {
	list, err := c.Tokens(ctx)
	var names []string
	for _, t := range list {
		names = append(names, t.Name)
	}
	return slices.Compact(names), err
}

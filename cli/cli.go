// Package cli implements the command line `oaas`.
//
// Guarantee: results go to stdout and everything else to stderr. With -o json or -o yaml, stdout
// holds exactly one document, in a shape that JSON.md describes; streams write one JSON document
// per line. The exit code is 0 on success, 1 on failure, 2 for an invalid command line and 130
// after an interrupt. Every error that the user can fix names the fix.
//
// Control characters in texts of others are written as \u001b, so that no terminal obeys them. Only
// payloads and the bytes of entries go into files and pipes as they are.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/internal/plain"
)

// The exit codes.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// Main runs the command line of this process and returns its exit code. args are the arguments of
// the process, starting with the program's name: if that is one of the names of the OaaS-RS command
// line, Main runs a compatible one, otherwise `oaas`. The first interrupt cancels the command, the
// second one kills the process.
func Main(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return Run(ctx, programName(args[0]), args[1:], Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		OutTerminal: term.IsTerminal(int(os.Stdout.Fd())), ErrTerminal: term.IsTerminal(int(os.Stderr.Fd())),
		InTerminal: term.IsTerminal(int(os.Stdin.Fd())),
	}, os.LookupEnv)
}

// Streams are the inputs and outputs of a command. The booleans report which of them are terminals.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer

	InTerminal, OutTerminal, ErrTerminal bool
}

// programName returns the file name of a program, without its folder and ".exe".
func programName(path string) string {
	return strings.TrimSuffix(filepath.Base(path), ".exe")
}

// Run runs one command line of the named program and returns its exit code.
func Run(ctx context.Context, program string, args []string, s Streams, env func(string) (string, bool)) int {
	// What functions, files and other users wrote is shown, and never obeyed by a terminal.
	s.Out, s.Err = plain.Writer(s.Out), plain.Writer(s.Err)
	variable := func(name string) (string, bool) {
		value, set := env(name)
		return strings.TrimSpace(value), set // a file of variables from Windows leaves "\r" behind
	}
	a := &app{Streams: s, env: variable, called: program, compat: isCompat(program)}
	root := a.root()
	if a.compat {
		root = a.compatRoot()
	}
	root.SetArgs(args)
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	cmd, err := root.ExecuteContextC(ctx)
	return a.exitCode(ctx, cmd, err)
}

// Command returns the commands of oaas with their flags, for what is made of them: manual pages and
// the completions of shells.
func Command() *cobra.Command { return (&app{called: "oaas"}).root() }

// app is the state that all commands share.
type app struct {
	Streams
	env func(string) (string, bool)

	// called is the name under which the program was started. compat reports whether that is a name
	// of the OaaS-RS command line.
	called string
	compat bool
	// cmd is the command that runs, file is the configuration once it has been read, and fromEnv
	// names, for each flag that was set by an environment variable, that variable.
	cmd     *cobra.Command
	file    *config.Config
	fromEnv map[string]string
	// at is the address that the command connects to.
	at setting

	url     string
	output  format
	timeout time.Duration
	retries int
	// grace is how long a command waits after its timeout for the reason why there is no result.
	grace time.Duration
}

// defaultTimeout is the default timeout of requests that are not streams.
const defaultTimeout = 60 * time.Second

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "oaas",
		Short: "Serverless made stateful: classes with state and methods",
		Long: `oaas runs classes: objects with state, and the methods that change it.

Start the platform in one terminal with "oaas dev", and use the other commands in another one.
A flag whose help names an environment variable, such as ($OAAS_URL), can also be set with it.`,
		Example: `  oaas dev                                # the platform, on this machine
  oaas func create shop -t go             # a project from a template
  oaas func deploy shop                   # build and deploy it
  oaas invoke shop.counter a1 add --data '{"by":2}'
  oaas object get shop.counter a1`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          unknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.begin(cmd)
		},
	}
	a.globalFlags(root)
	root.PersistentFlags().VarP(&a.output, "output", "o", "output format: table, json or yaml")
	must(root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)))
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return &usageError{cmd, err} })
	root.AddCommand(
		a.dev(), a.function(), a.object(), a.invoke(), a.result(), a.timer(), a.trigger(), a.rules(), a.events(), a.ui(), a.version(),
		a.install(), a.upgrade(), a.uninstall(), a.doctor(), a.backup(), a.restore(), a.members(), a.audit(),
		a.login(), a.logout(), a.access(), a.tokens(),
	)
	root.AddCommand(a.shared()...)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	describeEnv(root)
	readPlainly(root)
	return root
}

// globalFlags adds the flags that every command has, in `oaas` and in the OaaS-RS command line.
func (a *app) globalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVar(&a.url, "url", client.DefaultURL, "address of the platform; by default that of the current context")
	flags.DurationVar(&a.timeout, "timeout", defaultTimeout, "timeout of requests to the platform")
	flags.IntVar(&a.retries, "retries", 0, "number of retries of safe requests if the platform cannot be reached")
}

// shared returns the commands that `oaas` and the OaaS-RS command line have in common.
func (a *app) shared() []*cobra.Command {
	return []*cobra.Command{
		a.packages(), a.class(), a.deploy(), a.classRuntimes(), a.environments(), a.context(),
		a.liveliness(), a.capabilities(), a.zenohCapabilities(), a.topology(),
	}
}

// must panics if the definition of a command is wrong. The first test of any command finds such a
// mistake.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// client returns a client of the platform, and a context that ends with the command's timeout.
func (a *app) client(ctx context.Context) (context.Context, *client.Client, context.CancelFunc, error) {
	return a.bounded(ctx, false)
}

// manager is like client, for the Package Manager.
func (a *app) manager(ctx context.Context) (context.Context, *client.Client, context.CancelFunc, error) {
	return a.bounded(ctx, true)
}

// managing returns the function of a command that begins with a client for the Package Manager. The
// context of cmd ends with the timeout.
func (a *app) managing(run func(cmd *cobra.Command, args []string, c *client.Client) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, c, stop, err := a.manager(cmd.Context())
		if err != nil {
			return err
		}
		defer stop()
		cmd.SetContext(ctx)
		return run(cmd, args, c)
	}
}

func (a *app) bounded(ctx context.Context, manager bool) (context.Context, *client.Client, context.CancelFunc, error) {
	c, err := a.connect(manager)
	if err != nil {
		return nil, nil, nil, err
	}
	ctx, stop := a.withTimeout(ctx, c.URL())
	return ctx, c, func() { stop(); c.Close() }, nil
}

// withTimeout returns a context that ends with the command's timeout. A timeout of 0 is no limit.
func (a *app) withTimeout(ctx context.Context, url string) (context.Context, context.CancelFunc) {
	if a.timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, a.timeout+a.grace, &tooSlow{url, a.timeout})
}

// stream returns a client without a timeout, for commands that run until they are interrupted.
func (a *app) stream() (*client.Client, error) { return a.connect(false) }

func (a *app) connect(manager bool) (*client.Client, error) {
	at, err := a.platformURL(manager)
	if err != nil {
		return nil, err
	}
	c, err := client.New(at.Value)
	if err != nil {
		return nil, &hinted{fmt.Errorf("%w%s", err, at.from()), "set it with --url, OAAS_URL or: " + a.name() + " context set"}
	}
	a.at, c.Retries = at, a.retries
	c.Secret, _ = a.env("OAAS_ACCESS_KEY")
	c.Token, c.Renew, err = a.renewableToken()
	return c, err
}

// tooSlow is the cause of a context that ended because of the command's timeout.
type tooSlow struct {
	url   string
	after time.Duration
}

func (t *tooSlow) Error() string { return fmt.Sprintf("no response from %s within %s", t.url, t.after) }

// Is reports whether target is context.DeadlineExceeded, so that errors.Is treats a tooSlow as a
// timeout.
func (t *tooSlow) Is(target error) bool { return target == context.DeadlineExceeded }

// group returns a command that only has subcommands.
func group(use, short, example string, aliases ...string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Example: example, Aliases: aliases,
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
}

// unknownCommand rejects arguments of a command that only has subcommands, and suggests the
// subcommand that was probably meant.
func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath())
	if near := nearest(cmd, args[0]); near != "" {
		text += fmt.Sprintf("; did you mean %q?", near)
	}
	return &usageError{cmd, errors.New(text)}
}

// takes returns a check of the number of arguments, whose error names the missing one. Arguments
// whose name ends in "?" are optional; the last one may be repeated if its name ends in "...".
func takes(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		for i, name := range names {
			optional := name[len(name)-1] == '?' || name[len(name)-1] == '.'
			if i >= len(args) && !optional {
				return &usageError{cmd, fmt.Errorf("%s is missing", name)}
			}
			if i < len(args) && args[i] == "" {
				return &usageError{cmd, fmt.Errorf("%s is empty; is a variable of the script not set?", strings.Trim(name, "?."))}
			}
		}
		open := len(names) > 0 && names[len(names)-1][len(names[len(names)-1])-1] == '.'
		if len(args) > len(names) && !open {
			extra := args[len(names)]
			if dash := cmd.ArgsLenAtDash(); dash >= 0 && dash < len(names) && strings.HasPrefix(extra, "-") {
				return &usageError{cmd, fmt.Errorf("unexpected argument %q: flags stand before --", extra)}
			}
			return &usageError{cmd, fmt.Errorf("unexpected argument %q", extra)}
		}
		return nil
	}
}

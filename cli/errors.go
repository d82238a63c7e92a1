package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/runtime/builder"
)

// usageError is the error of an invalid command line.
type usageError struct {
	cmd *cobra.Command
	err error
}

func (u *usageError) Error() string { return u.err.Error() }
func (u *usageError) Unwrap() error { return u.err }

// hint names the help of the command, or how to write an id that was taken for flags.
func (u *usageError) hint() string {
	help := u.cmd.CommandPath() + " --help"
	flag, ok := errors.AsType[*pflag.NotExistError](u.err)
	if !ok || len(flag.GetSpecifiedShortnames()) < 2 {
		return help
	}
	for _, name := range []string{"ID", "[ID]", "OBJECT", "[OBJECT]"} {
		if before, after, found := strings.Cut(u.cmd.Use+" ", " "+name+" "); found {
			id := "-" + flag.GetSpecifiedShortnames()
			_, args, _ := strings.Cut(before, " ")
			return strings.TrimSpace(fmt.Sprintf("if %s is the %s, write: %s [flags] %s -- %s %s",
				id, strings.Trim(name, "[]"), u.cmd.CommandPath(), args, id, after))
		}
	}
	return help
}

// hinted is an error with a hint about what to do next.
type hinted struct {
	err  error
	hint string
}

func (h *hinted) Error() string { return h.err.Error() }
func (h *hinted) Unwrap() error { return h.err }

// exitCode prints an error with its hint and returns the exit code.
func (a *app) exitCode(ctx context.Context, cmd *cobra.Command, err error) int {
	if err == nil {
		return exitOK
	}
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
		done := ""
		if i, ok := errors.AsType[*interruption](err); ok {
			done = ": " + i.done
		}
		fmt.Fprintln(a.Err, "interrupted"+done)
		return exitInterrupted
	}
	if usage, ok := errors.AsType[*usageError](err); ok {
		a.printError(err)
		fmt.Fprintf(a.Err, "usage: %s\n", usageLine(usage.cmd))
		a.label(colorCyan, "hint: ")
		fmt.Fprintln(a.Err, usage.hint())
		return exitUsage
	}
	if !a.compat || !a.compatError(cmd, err) {
		a.printError(err)
	}
	if hint := a.hint(cmd, err); hint != "" {
		a.label(colorCyan, "hint: ")
		fmt.Fprintln(a.Err, withNames(cmd, hint))
	}
	return exitFailed
}

func usageLine(cmd *cobra.Command) string {
	if cmd.HasSubCommands() && !strings.Contains(cmd.Use, " ") {
		return cmd.CommandPath() + " COMMAND [flags]"
	}
	return cmd.UseLine()
}

func (a *app) printError(err error) {
	text := strings.TrimRight(err.Error(), "\n")
	if f, ok := errors.AsType[*client.Failure](err); ok && f.Code != "" && !strings.Contains(text, "\n") {
		text += " (" + f.Code + ")"
	}
	a.label(colorRed, "error:")
	fmt.Fprintln(a.Err, text)
}

// label begins a line of stderr with a word, colored on a terminal.
func (a *app) label(color, word string) {
	fmt.Fprint(plain.Direct(a.Err), a.paint(a.ErrTerminal, color, word), " ")
}

// orHint adds a hint to err if something was not found.
func orHint(err error, hint string) error {
	if client.IsNotFound(err) {
		return &hinted{err, hint}
	}
	return err
}

// hint returns the hint for an error, or "" if there is none.
func (a *app) hint(cmd *cobra.Command, err error) string {
	if _, ok := errors.AsType[*client.Failure](err); ok && a.compat {
		return "" // stderr matches that of OaaS-RS, and the hints name commands of oaas
	}
	if h, ok := errors.AsType[*hinted](err); ok {
		return h.hint
	}
	if _, ok := errors.AsType[*client.Unreachable](err); ok {
		return a.unreachableHint()
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "if the authority is a private one, add its certificate to those of the system, or on Linux set SSL_CERT_FILE=ca.crt"
	}
	if m, ok := errors.AsType[*builder.MissingTool](err); ok {
		return m.Install
	}
	if isFullDisk(err) {
		return "make room on the disk"
	}
	if f, ok := errors.AsType[*client.Failure](err); ok {
		if hint := a.failureHint(f); hint != "" {
			return hint
		}
	}
	if strings.Contains(err.Error(), plain.NotUTF8) {
		return "save the file as UTF-8 (spreadsheets: CSV UTF-8), or convert it, for example from Windows: iconv -f WINDOWS-1252 -t UTF-8 FILE"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "wait longer with --timeout, or see what the function does with: oaas func logs NAME"
	}
	return ""
}

// withNames returns a hint with the class and the object that the command line has, in place of CLASS
// and ID. Those that a shell or the command would read in another way are left out.
func withNames(cmd *cobra.Command, hint string) string {
	names := strings.Fields(cmd.Use)[1:]
	for i, arg := range cmd.Flags().Args() {
		if i == len(names) {
			break
		}
		name := strings.Replace(strings.Trim(names[i], "[]"), "OBJECT", "ID", 1)
		if (name == "CLASS" || name == "ID") && plainArg.MatchString(arg) {
			hint = regexp.MustCompile(`\b`+name+`\b`).ReplaceAllLiteralString(hint, arg)
		}
	}
	return hint
}

var plainArg = regexp.MustCompile(`^[a-zA-Z0-9._:][a-zA-Z0-9._:-]*$`)

// isFullDisk reports whether an error is that of a full disk, here or on the platform. The message
// is that of the data grid or of the operating system.
func isFullDisk(err error) bool {
	if f, ok := errors.AsType[*client.Failure](err); ok && f.Code == string(fault.FunctionError) {
		return false // that of a function, which may run elsewhere
	}
	for _, text := range []string{"no space left on device", "the disk is full", " is full: writes are refused"} {
		if strings.Contains(err.Error(), text) {
			return true
		}
	}
	return errors.Is(err, syscall.ENOSPC)
}

// unreachableHint returns the hint for a platform that cannot be reached.
func (a *app) unreachableHint() string {
	switch {
	case strings.HasPrefix(a.at.Origin, "context "):
		return fmt.Sprintf("the address is that of %s; name another one with --url, or: %s context set", a.at.Origin, a.name())
	case a.at.Origin == "--grpc-url", a.at.Origin == "--zenoh-peer":
		return "is the address right, and does the platform run?"
	}
	return "start it with: oaas dev    (or use another address with --url)"
}

// hints maps the platform's error codes to hints.
var hints = map[fault.Code]string{
	fault.NoClass:             "list the deployed functions with: oaas func list    or deploy with: oaas func deploy DIR",
	fault.NoObject:            "list the objects with: oaas object list CLASS    or create it with: oaas object set CLASS ID KEY=VALUE",
	fault.NoEntry:             "see the object's entries with: oaas object get CLASS ID",
	fault.NoFunction:          "list the methods with: oaas func list",
	fault.NoInvocation:        "results are stored for a day; oaas invoke --async prints the id",
	fault.InvalidObjectID:     "want 1 to 160 of a-z 0-9 . _ : -",
	fault.VersionMismatch:     "read the object again, and retry with its current version",
	fault.Conflict:            "nothing was changed; try again",
	fault.Busy:                "too many calls are waiting for this object or function; try again in a moment",
	fault.FunctionError:       "see what the function wrote with: oaas func logs NAME",
	fault.FunctionUnavailable: "see why with: oaas func logs NAME",
	fault.BadReply:            "the response of the function violates the contract; see docs/function-contract.md and: oaas func logs NAME",
	fault.DeadlineExceeded:    "the package file sets the timeout: of the method; see what it does with: oaas func logs NAME",
	fault.LoopDetected:        "methods call each other in a circle; the message contains the path",
	fault.Unavailable:         "try again in a moment: the platform may be starting or stopping",
}

// lasting are texts in messages with [fault.Unavailable] that say themselves what to do, as it does
// not help to wait.
var lasting = []string{"not configured", " them with: oaas ", "restart the process", "start it again"}

func (a *app) failureHint(f *client.Failure) string {
	if fault.Code(f.Code) == fault.FunctionError && f.Status < 500 {
		return "" // the function refused the call with a message for its caller
	}
	if fault.Code(f.Code) == fault.DeadlineExceeded && strings.HasPrefix(f.Message, "device ") {
		return "" // no function runs the method
	}
	if strings.Contains(f.Message, "oaas deploy delete KEY") {
		return "find the KEY with: oaas deploy list"
	}
	if fault.Code(f.Code) == fault.Unavailable && slices.ContainsFunc(lasting, func(text string) bool { return strings.Contains(f.Message, text) }) {
		return ""
	}
	if _, rest, ok := strings.Cut(f.Message, "a text like this is written in quotes: "); ok {
		text, _ := strconv.QuotedPrefix(rest)
		return fmt.Sprintf("a shell removes the outer quotes, so write KEY='%s'", text)
	}
	if hint, ok := hints[fault.Code(f.Code)]; ok {
		return strings.Replace(hint, "func logs NAME", "func logs "+cmp.Or(f.Function, "NAME"), 1)
	}
	if f.Code == "" && f.Status == 404 {
		return fmt.Sprintf("is %s the address of an oaas platform? set it with --url", a.at.Value)
	}
	return ""
}

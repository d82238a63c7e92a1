package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/cli/client"
)

// waitStep is how long the platform may hold one request that waits for a result.
const waitStep = 20 * time.Second

func (a *app) result() *cobra.Command {
	var partition string
	var watch, cancel, again, raw, calls, failed bool
	cmd := &cobra.Command{
		Use: "result CLASS [ID]", Short: "Show, await, cancel or repeat an asynchronous call", Aliases: []string{"res", "r"},
		Long: `Show, await, cancel or repeat an asynchronous call, by the id that "oaas invoke --async" printed.

With --watch, the command waits until the call has ended, or for the time in --timeout.
The exit code is 0 for a call that is pending or succeeded, and 1 for one that failed or was cancelled.

For a call of all objects that match a condition (oaas invoke --where), the result is its progress. It has failed if one of its calls did
not succeed. With --calls or --failed, the calls are listed, and the exit code is 0. Without an ID, the command lists the calls of this
kind that run, and those whose results are kept.`,
		Example: `  oaas result shop.cart 0198c2…
  oaas result shop.cart 0198c2… --watch         # wait for it
  oaas result shop.cart 0198c2… --watch --raw   # only its payload
  oaas result shop.cart 0198c2… --cancel
  oaas result shop.cart 0198c2… --again         # if it has failed, with the same input
  oaas result shop.cart 0198c2… --failed        # which objects failed, and why
  oaas result shop.cart                         # calls of all objects that match a condition`,
		Args: takes("CLASS", "ID?"), ValidArgsFunction: a.complete(classes),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.stream()
			if err != nil {
				return err
			}
			defer c.Close()
			ctx, stop := cmd.Context(), func() {}
			limited := cmd.Flags().Changed("timeout") && a.fromEnv["timeout"] == "" // the variable is for requests
			if !watch || limited {
				ctx, stop = a.withTimeout(ctx, c.URL())
			}
			defer stop()
			if len(args) == 1 {
				return a.listBulks(ctx, cmd, c, args[0])
			}
			if calls || failed {
				return a.listCalls(ctx, c, args[0], args[1], failed)
			}
			at := client.Ref{Class: args[0], Partition: partition}
			if cancel {
				if err := c.Cancel(ctx, at, args[1]); err != nil {
					return err
				}
			}
			if again {
				if args[1], err = c.Again(ctx, at, args[1]); err != nil {
					return err
				}
			}
			inv, err := a.await(ctx, c, client.Call{Ref: at}, args[1], false)
			if err == nil && watch && inv.Pending() {
				state := inv.Status
				inv, err = a.await(ctx, c, client.Call{Ref: at}, args[1], true)
				if errors.Is(err, context.DeadlineExceeded) {
					err = &hinted{fmt.Errorf("call %s is still %s after %s", args[1], state, a.timeout), "it continues to run; wait for it again, or longer with --timeout"}
				}
			}
			if err != nil {
				return err
			}
			return a.printResult(inv, raw, cancel)
		},
	}
	partitionFlag(cmd, &partition)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "wait until the call has finished")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the call, if it has not finished")
	cmd.Flags().BoolVar(&again, "again", false, "make the call again, with the same input, if it has failed")
	cmd.Flags().BoolVar(&raw, "raw", false, "print only the payload")
	cmd.Flags().BoolVar(&calls, "calls", false, "list the calls of the objects that match a condition")
	cmd.Flags().BoolVar(&failed, "failed", false, "list only those that failed")
	cmd.MarkFlagsMutuallyExclusive("again", "cancel", "calls", "failed")
	cmd.MarkFlagsMutuallyExclusive("calls", "watch")
	cmd.MarkFlagsMutuallyExclusive("failed", "watch")
	perRequest(cmd, "watch", "cancel", "again", "raw", "calls", "failed")
	return cmd
}

// await returns the state of the call. With watch, it first waits until the call has ended.
func (a *app) await(ctx context.Context, c caller, call client.Call, id string, watch bool) (*client.Invocation, error) {
	var said atomic.Value
	said.Store("waiting for the result")
	defer a.progressOf(func() string { return said.Load().(string) })()
	wait := time.Duration(0)
	if watch {
		wait = waitStep
	}
	for {
		asked := time.Now()
		inv, err := c.Result(ctx, call, id, wait)
		if err != nil || !watch || !inv.Pending() {
			return inv, err
		}
		if inv.Calls != nil {
			wait = bulkStep
			said.Store(progressOf(inv))
		}
		// Avoid a busy loop with a platform that answers immediately instead of waiting.
		pause := time.NewTimer(max(0, time.Second-time.Since(asked)))
		select {
		case <-ctx.Done():
			pause.Stop()
			return nil, ctx.Err()
		case <-pause.C:
		}
	}
}

// bulkStep is like waitStep, for a call whose progress is shown.
const bulkStep = time.Second

// progressOf describes how far the calls of all objects that match a condition have come. At the end,
// only objects were called that still matched when their turn came.
func progressOf(inv *client.Invocation) string {
	t := inv.Calls
	total := t.Made
	if inv.Pending() {
		total = max(t.Matching, t.Made)
	}
	text := fmt.Sprintf("%d of %d ended", t.Succeeded+t.Failed+t.Cancelled, total)
	if t.Failed > 0 {
		text += fmt.Sprintf(", %d failed", t.Failed)
	}
	if t.Cancelled > 0 {
		text += fmt.Sprintf(", %d cancelled", t.Cancelled)
	}
	if total < t.Matching {
		text += fmt.Sprintf("; %d matched at first", t.Matching)
	}
	return text
}

// listCalls prints the calls that were made for the objects that match a condition.
func (a *app) listCalls(ctx context.Context, c *client.Client, class, id string, failed bool) error {
	status := ""
	if failed {
		status = "failed"
	}
	view := struct {
		ID    string       `json:"id"`
		Calls []resultView `json:"calls"`
	}{id, []resultView{}}
	rows := [][]string{{"OBJECT", "STATUS", "RESULT"}}
	for cursor, more := "", true; more; more = cursor != "" {
		calls, next, err := c.BulkCalls(ctx, class, id, status, cursor)
		if err != nil {
			return err
		}
		for i := range calls {
			one := viewOfCall(&calls[i])
			view.Calls = append(view.Calls, one)
			result := show(one.Payload, 60)
			if one.Error != nil {
				result = one.Error.Code + " " + reasonOf(one.Error.Message)
			}
			rows = append(rows, []string{one.Object, one.Status, orDash(result)})
		}
		cursor = next
	}
	return a.print(view, func() {
		if len(view.Calls) == 0 {
			fmt.Fprintf(a.Err, "%s has no such calls\n", id)
			return
		}
		a.table(rows)
	})
}

// listBulks prints the calls of all objects that match a condition.
func (a *app) listBulks(ctx context.Context, cmd *cobra.Command, c *client.Client, class string) error {
	for _, name := range []string{"watch", "cancel", "again", "raw", "calls", "failed"} {
		if cmd.Flags().Changed(name) {
			return &usageError{cmd, fmt.Errorf("--%s needs the ID of a call", name)}
		}
	}
	calls, err := c.Bulks(ctx, class)
	if err != nil {
		return err
	}
	view := struct {
		Calls []resultView `json:"calls"`
	}{[]resultView{}}
	rows := [][]string{{"ID", "METHOD", "WHERE", "STATUS", "CALLS", "CREATED"}}
	if slices.ContainsFunc(calls, func(inv client.Invocation) bool { return !inv.Due.IsZero() }) {
		rows[0] = append(rows[0], "DUE")
	}
	for i := range calls {
		one := viewOfCall(&calls[i])
		view.Calls = append(view.Calls, one)
		row := []string{one.ID, one.Method, conditionOf(one.Where), one.Status, progressOf(&calls[i]), one.Created.Local().Format(time.DateTime), dueTime(one.Due)}
		rows = append(rows, row[:len(rows[0])])
	}
	return a.print(view, func() {
		if len(view.Calls) == 0 {
			fmt.Fprintf(a.Err, "%s has no calls with --where; list those that run or wait with: oaas object calls %s\n", class, class)
			return
		}
		a.table(rows)
	})
}

// mostCalls is the maximum number of calls that oaas object calls lists.
const mostCalls = 10_000

// objectCalls lists the asynchronous calls of an object or a class that have not ended.
func (a *app) objectCalls() *cobra.Command {
	var partition string
	cmd := &cobra.Command{
		Use: "calls CLASS [ID]", Short: "List the asynchronous calls that run or wait, on an object or a class",
		Long: `List the asynchronous calls of an object or a class that have not ended, in the order in which they run.

A call is running, waiting for earlier calls or for a device, or delayed until DUE. "oaas result CLASS ID --cancel" cancels one by its id.`,
		Example: `  oaas object calls shop.cart alice
  oaas object calls shop.cart
  oaas object calls shop.cart alice -o json`,
		Args: takes("CLASS", "ID?"), ValidArgsFunction: a.complete(classes, objects),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, c, stop, err := a.client(cmd.Context())
			if err != nil {
				return err
			}
			defer stop()
			ref := client.Ref{Class: args[0], Partition: partition}
			if len(args) > 1 {
				ref.ID = args[1]
			}
			var calls []client.Invocation
			cursor := ""
			for more := true; more; more = cursor != "" && len(calls) < mostCalls {
				page, next, err := c.PendingCalls(ctx, ref, cursor)
				if err != nil {
					return err
				}
				calls, cursor = append(calls, page...), next
			}
			if err := a.printPending(ref, calls); err != nil || cursor == "" {
				return err
			}
			fmt.Fprintln(a.Err, "there are more; name an object to see its calls")
			return nil
		},
	}
	partitionFlag(cmd, &partition)
	return cmd
}

func (a *app) printPending(ref client.Ref, calls []client.Invocation) error {
	slices.SortFunc(calls, func(a, b client.Invocation) int { return begins(&a).Compare(begins(&b)) })
	view := struct {
		Calls []resultView `json:"calls"`
	}{[]resultView{}}
	rows := [][]string{{"ID", "METHOD", "STATE", "CREATED", "DUE"}}
	if ref.ID == "" {
		rows[0] = append(rows[0], "OBJECT")
	}
	for i := range calls {
		one := &calls[i]
		view.Calls = append(view.Calls, viewOfCall(one))
		row := []string{one.ID, one.Method, queued(one, time.Now()), one.Created.Local().Format(time.DateTime), dueTime(one.Due), orDash(one.Object)}
		if one.Calls != nil {
			row[5] = "where " + conditionOf(one.Where)
		}
		rows = append(rows, row[:len(rows[0])])
	}
	return a.print(view, func() {
		if len(calls) == 0 {
			fmt.Fprintf(a.Err, "no asynchronous calls run or wait on %s\n", strings.TrimSuffix(ref.Class+"/"+ref.ID, "/"))
			return
		}
		a.table(rows)
	})
}

// dueTime returns the time at which a delayed call runs, for a table.
func dueTime(at time.Time) string {
	if at.IsZero() {
		return "-"
	}
	return at.Local().Format(time.DateTime)
}

// begins returns the time from which a call could run.
func begins(inv *client.Invocation) time.Time {
	if inv.Due.After(inv.Created) {
		return inv.Due
	}
	return inv.Created
}

// queued says what a pending call does.
func queued(inv *client.Invocation, now time.Time) string {
	switch {
	case inv.Running:
		return "running"
	case inv.Due.After(now):
		return "delayed"
	}
	return "waiting"
}

// conditionOf returns a condition for people: rules for access may have been added to it, in lines of
// their own.
func conditionOf(where string) string { return strings.ReplaceAll(where, "\n)", ")") }

// resultView is an asynchronous call, as -o json prints it.
type resultView struct {
	ID          string         `json:"id"`
	Object      string         `json:"object,omitempty"`
	Method      string         `json:"method"`
	Status      string         `json:"status"`
	Running     bool           `json:"running,omitempty"`
	PartOf      string         `json:"part_of,omitempty"`
	Created     time.Time      `json:"created,omitzero"`
	Due         time.Time      `json:"due,omitzero"`
	Finished    time.Time      `json:"finished,omitzero"`
	ContentType string         `json:"content_type,omitempty"`
	Value       any            `json:"value,omitempty"`
	Payload     []byte         `json:"payload,omitempty"`
	Error       *client.Reason `json:"error,omitempty"`
	Where       string         `json:"where,omitempty"`
	Calls       *client.Tally  `json:"calls,omitempty"`
}

func viewOfCall(inv *client.Invocation) resultView {
	view := resultView{
		ID: inv.ID, Object: inv.Object, Method: inv.Method, Status: inv.Status, Running: inv.Running, PartOf: inv.PartOf, Created: inv.Created, Due: inv.Due, Finished: inv.Finished, Error: inv.Error,
		Where: inv.Where, Calls: inv.Calls,
	}
	if inv.Result != nil {
		view.ContentType, view.Payload, view.Value = inv.Result.ContentType, inv.Result.Payload, value(inv.Result.Payload)
	}
	return view
}

// reasonOf returns why a call has failed, like the error of one that is waited for.
func reasonOf(message string) string {
	before, status, text := fault.FunctionSaid(message)
	if before != "" || status == "" {
		return message
	}
	return fmt.Sprintf("the function answered %s: %s", status, text)
}

// printResult prints a call. It returns an error if the call failed or was cancelled.
func (a *app) printResult(inv *client.Invocation, raw, cancelled bool) error {
	view := viewOfCall(inv)
	var failed error
	err := a.print(view, func() {
		if raw {
			failed = a.raw(view.Payload)
			return
		}
		rows := [][]string{{"ID", inv.ID}, {"METHOD", inv.Method}, {"STATUS", inv.Status}}
		if inv.Object != "" {
			rows = append(rows, []string{"OBJECT", inv.Object})
		}
		if inv.PartOf != "" {
			rows = append(rows, []string{"PART OF", inv.PartOf})
		}
		if inv.Calls != nil {
			rows = append(rows, []string{"WHERE", conditionOf(inv.Where)}, []string{"CALLS", progressOf(inv)})
		}
		if !inv.Due.IsZero() {
			rows = append(rows, []string{"DUE", inv.Due.Local().Format(time.DateTime)})
		}
		if !inv.Finished.IsZero() {
			rows = append(rows, []string{"TOOK", inv.Finished.Sub(inv.Created).Round(time.Millisecond).String()})
		}
		if inv.Result != nil {
			rows = append(rows, []string{"RESULT", show(view.Payload, 0)})
		}
		a.table(rows)
	})
	switch err := errors.Join(err, failed); {
	case err != nil:
		return err
	case inv.Error != nil && inv.Calls != nil && inv.Calls.Failed > 0:
		return &hinted{errors.New(inv.Error.Message), "see which, and why, with: oaas result CLASS " + inv.ID + " --failed"}
	case inv.Error != nil:
		return &client.Failure{Status: inv.Error.Status, Code: inv.Error.Code, Message: reasonOf(inv.Error.Message)}
	case inv.Status == "cancelled" && !cancelled:
		return fmt.Errorf("call %s was cancelled", inv.ID)
	}
	return nil
}

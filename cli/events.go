package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// errEnough ends a stream after the requested number of events.
var errEnough = errors.New("enough")

func (a *app) events() *cobra.Command {
	var w client.Watch
	var limit int
	ofClass := []string{"partition", "from", "entry", "action", "method", "where"}
	cmd := &cobra.Command{
		Use: "events [CLASS] [OBJECT]", Short: "Watch the platform, or the changes of a class or an object",
		Long: `Watch what happens until it is interrupted.

Without a class, it shows the last calls, triggers and errors of the whole platform, and then those that follow. All that a call
has caused has the same trace, which -o json shows. On a protected platform, this needs the role developer for all packages.

With a class, it shows the changes of its objects, or of one object, from now on or from a position. Each line is one commit: the
object and its version, its entries that were created (+), updated (~) and deleted (-), and the method that did it. With -o json
each line has a position, with which --from goes on after it. Changes that have expired meanwhile are reported on stderr.

A lost connection is reported on stderr and restored, and the command continues after the last line.

With --where, it shows the objects for which a condition over their entries holds: first those that match, then those that enter,
change and leave, with the entries that the condition names.`,
		Example: `  oaas events
  oaas events shop.cart
  oaas events shop.cart alice --entry total --entry 'item:*'
  oaas events shop.cart --from earliest --limit 10 -o json
  oaas events shop.cart --method checkout --action error
  oaas events iot.thermostat --where 'temperature > 30 && online'`,
		Args: takes("CLASS?", "OBJECT?"), ValidArgsFunction: a.complete(classes, objects),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("where") && strings.TrimSpace(w.Where) == "" {
				return &usageError{cmd, errors.New("--where is empty: want a condition, such as 'temperature > 30'")}
			}
			c, err := a.stream()
			if err != nil {
				return err
			}
			defer c.Close()
			if len(args) == 0 {
				for _, name := range ofClass {
					if cmd.Flags().Changed(name) {
						return &usageError{cmd, fmt.Errorf("--%s needs a CLASS", name)}
					}
				}
				return a.happenings(cmd.Context(), c, limit)
			}
			if w.Class = args[0]; len(args) > 1 {
				w.Object = args[1]
			}
			w.OnConnection = a.tellConnection
			seen, entered := 0, matching{}
			err = c.Events(cmd.Context(), w, func(ev *client.Event) error {
				if w.From == "" && !entered.news(ev) {
					return nil
				}
				if err := a.line(ev.Raw, func() { a.showEvent(ev) }); err != nil {
					return err
				}
				if seen++; seen == limit {
					return errEnough
				}
				return nil
			})
			if errors.Is(err, errEnough) {
				return nil
			}
			if w.Where != "" {
				return a.withUnknown(cmd.Context(), c, err, w.Class, cmp.Or(w.Partition, client.AnyPartition), w.Where, nil)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&w.Partition, "partition", "p", "", "only this partition of the class")
	flags.StringVar(&w.From, "from", "", "start after this position, or at the earliest stored change (earliest)")
	flags.StringSliceVar(&w.Entries, "entry", nil, "only entries with this key, or with a prefix that ends with *")
	flags.StringSliceVar(&w.Actions, "action", nil, "only create, update, delete, complete or error")
	flags.StringSliceVar(&w.Methods, "method", nil, "only calls of this method, or of those with a prefix that ends with *")
	flags.StringVar(&w.Where, "where", "", "only objects for which this condition holds, such as 'temperature > 30'")
	flags.IntVarP(&limit, "limit", "n", 0, "stop after this number of lines; 0 means never")
	perRequest(cmd, append(ofClass, "limit")...)
	return cmd
}

// tellConnection reports that the connection of a stream was lost, or with nil that there is one again.
func (a *app) tellConnection(lost error) {
	if lost != nil {
		fmt.Fprintln(a.Err, "… the connection to the platform is lost; trying again")
		return
	}
	fmt.Fprintln(a.Err, "… connected again")
}

// happenings shows what happens on the whole platform, as the terminal of `oaas dev` does, up to a number
// of activities or, if the limit is 0, until ctx is done.
func (a *app) happenings(ctx context.Context, c *client.Client, limit int) error {
	screen, seen := a.screen(true), 0
	err := c.Follow(ctx, a.tellConnection, func(what activity.Activity) error {
		if err := a.line(what, func() { screen.Show(what) }); err != nil {
			return err
		}
		if seen++; seen == limit {
			return errEnough
		}
		return nil
	})
	switch {
	case errors.Is(err, errEnough):
		return nil
	case client.IsNotFound(err):
		return &hinted{errors.New("this platform does not report all that happens"), "watch the changes of a class: oaas events CLASS"}
	}
	return err
}

// matching has the objects that match a live query. After a lost connection, the platform names all
// objects that have changed meanwhile, as it does not know which of them the client has.
type matching map[string]bool

// news reports whether an event tells something new: all do, except that an object leaves which has
// not entered.
func (m matching) news(ev *client.Event) bool {
	switch {
	case ev.Gap != nil:
		clear(m) // all that matches enters again
	case ev.Match == "leave":
		defer delete(m, ev.Object)
		return m[ev.Object]
	case ev.Match != "":
		m[ev.Object] = true
	}
	return true
}

// showEvent prints an event in readable form.
func (a *app) showEvent(ev *client.Event) {
	switch g := ev.Gap; {
	case g == nil:
	case g.Remade:
		fmt.Fprintf(a.Err, "… partition %d was recreated; its earlier changes from %d on are lost\n", ev.Partition, g.From)
		return
	default:
		fmt.Fprintf(a.Err, "… %d changes of partition %d are missing\n", g.Missing, ev.Partition)
		return
	}
	at := ev.Time
	if at.IsZero() { // the object matched before the live query began
		at = time.Now()
	}
	parts := []string{at.Local().Format(time.TimeOnly), ev.Object, fmt.Sprintf("v%d", ev.Version)}
	if ev.Match != "" {
		parts = slices.Insert(parts, 1, ev.Match)
		for _, key := range slices.Sorted(maps.Keys(ev.Fields)) {
			parts = append(parts, key+"="+string(ev.Fields[key]))
		}
		fmt.Fprintln(a.Out, strings.Join(parts, " "))
		return
	}
	signs := map[string]string{"create": "+", "update": "~", "delete": "-"}
	for _, c := range ev.Changes {
		part := signs[c.Action] + c.Key
		if c.Value != nil {
			const most = 60
			part += "=" + show(*c.Value, most)
		}
		parts = append(parts, part)
	}
	if m := ev.Method; m != nil {
		part := m.Name + "()"
		if m.Action == "error" {
			part += " failed: " + m.Code + " " + m.Message
		}
		parts = append(parts, part)
	}
	fmt.Fprintln(a.Out, strings.Join(parts, " "))
}

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/rule"
)

func (a *app) rules() *cobra.Command {
	cmd := group("rule", "Test and list the rules between Zenoh, CloudEvents and objects", `  oaas rule test rules.yaml --key factory/1/m7/temperature --value 95
  oaas rule list`)
	cmd.AddCommand(a.ruleList(), a.ruleTest(), a.ruleDrop())
	return cmd
}

func (a *app) ruleList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "Show what rules do: state, rate, queue, last error", Aliases: []string{"ls"},
		Long: `Show what rules do: state, rate, queue, last error.

It asks an oaas dev that was started with --rules, or an oaas-router: --url is then the address that the router has for metrics.`,
		Example: `  oaas rule list
  oaas rule list --url http://127.0.0.1:9464 -o json`,
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, c, stop, err := a.client(cmd.Context())
			if err != nil {
				return err
			}
			defer stop()
			report, err := c.Rules(ctx)
			if err != nil {
				return err
			}
			return a.print(report, func() { a.printRules(report) })
		},
	}
}

func (a *app) ruleDrop() *cobra.Command {
	return &cobra.Command{
		Use: "drop NAME", Short: "Delete what waits for a rule that was removed",
		Long: `Delete what waits for a rule that was removed. Without this, it stays on disk, and is delivered when a rule has that name again.`,
		Example: `  oaas rule drop hot-machines
  oaas rule drop hot-machines --url http://127.0.0.1:9464`,
		Args: takes("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, c, stop, err := a.client(cmd.Context())
			if err != nil {
				return err
			}
			defer stop()
			if err := c.DropRule(ctx, args[0]); err != nil {
				return err
			}
			view := struct {
				Rule string `json:"rule"`
			}{args[0]}
			return a.print(view, func() { fmt.Fprintf(a.Out, "deleted what waited for %s\n", args[0]) })
		},
	}
}

func (a *app) printRules(report *rule.Report) {
	for _, file := range slices.Sorted(maps.Keys(report.Problems)) {
		fmt.Fprintf(a.Err, "%s has errors, so its earlier rules run:\n%s\n", file, report.Problems[file])
	}
	if len(report.Rules) == 0 {
		fmt.Fprintln(a.Err, "no rules; run some with: oaas dev --rules FILE")
		return
	}
	rows := [][]string{{"NAME", "STATE", "FROM", "TO", "RATE", "DELIVERED", "QUEUED", "DROPPED", "LAST ERROR"}}
	for _, r := range report.Rules {
		var dropped []string
		for _, why := range slices.Sorted(maps.Keys(r.Dropped)) {
			dropped = append(dropped, fmt.Sprintf("%d %s", r.Dropped[why], why))
		}
		last := ""
		if r.LastError != "" {
			last = r.LastErrorAt.Local().Format(time.TimeOnly) + " " + show([]byte(r.LastError), 2*valueWidth)
		}
		rows = append(rows, []string{
			r.Name, r.State, orDash(r.From), orDash(r.To), strconv.FormatFloat(r.Rate, 'f', 1, 64) + "/s", strconv.FormatUint(r.Delivered, 10),
			strconv.FormatInt(r.Queued, 10), orDash(strings.Join(dropped, ", ")), orDash(last),
		})
	}
	a.table(rows)
}

// tried is what a rule does with a message, as -o json prints it.
type tried struct {
	Rule string `json:"rule"`
	Key  string `json:"key,omitempty"`
	// Result is sends, publishes, writes, deletes, calls, ignores or fails.
	Result string `json:"result"`
	Target string `json:"target,omitempty"`
	// Attributes are those of the event for a sink.
	Attributes map[string]string `json:"attributes,omitempty"`
	Value      *string           `json:"value,omitempty"`
	Error      string            `json:"error,omitempty"`
}

var doing = map[string]string{"sink": "sends", "publish": "publishes", "entry": "writes", "call": "calls"}

// try applies a rule to a message, and changes nothing.
func try(r *rule.Rule, m *rule.Message) tried {
	t := tried{Rule: r.Name, Key: m.Key, Result: "ignores"}
	action, err := r.Apply(m)
	switch {
	case err != nil:
		t.Result, t.Error = "fails", err.Error()
	case action != nil:
		t.Result, t.Target = doing[action.Kind], action.Address
		if action.Event.Data != nil {
			value := string(action.Event.Data)
			t.Value = &value
		} else if action.Kind == "publish" || action.Kind == "entry" {
			t.Result = "deletes"
		}
		if action.Kind == "sink" {
			t.Attributes = map[string]string{}
			for name, value := range action.Event.Attributes() {
				if !slices.Contains([]string{"specversion", "id", "time", "partitionkey", event.AttrDepth}, name) {
					t.Attributes[name] = fmt.Sprint(value)
				}
			}
		}
	}
	return t
}

func (a *app) showTried(t tried) {
	line := []string{t.Rule, t.Result}
	if t.Target != "" {
		line = append(line, t.Target)
	}
	if t.Key != "" {
		line = append([]string{t.Key}, line...)
	}
	fmt.Fprintln(a.Out, strings.Join(line, "  "))
	for _, name := range slices.Sorted(maps.Keys(t.Attributes)) {
		fmt.Fprintf(a.Out, "  %s: %s\n", name, t.Attributes[name])
	}
	if t.Value != nil {
		fmt.Fprintf(a.Out, "  value: %s\n", show([]byte(*t.Value), 1000))
	}
	if t.Error != "" {
		fmt.Fprintf(a.Out, "  %s\n", t.Error)
	}
}

func (a *app) ruleTest() *cobra.Command {
	var key, value, ce string
	var live bool
	var via transportFlags
	cmd := &cobra.Command{
		Use: "test FILE [RULE]", Short: "Show what rules do with a message, without sending anything",
		Long: `Show what rules do with a message, without sending anything: a publication (--key, --value), an event (--event), or all that is
published from now on (--live). Without any of them, it only checks the file, which can be a folder of them.

The exit code is 1 if a rule fails on the message of --key or --event. --live may miss messages of MQTT clients whose topic belongs
to no class and that no running rule takes.`,
		Example: `  oaas rule test rules.yaml
  oaas rule test rules.yaml --key factory/1/m7/temperature --value 95
  oaas rule test rules.yaml orders --event '{"type":"order","data":{"count":3}}'
  oaas rule test rules.yaml --live`,
		Args: takes("FILE", "RULE?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			rules, err := rule.Load(args[0])
			if err != nil {
				return err
			}
			if len(args) > 1 {
				rules = slices.DeleteFunc(rules, func(r *rule.Rule) bool { return r.Name != args[1] })
				if len(rules) == 0 {
					return fmt.Errorf("%s has no rule %q", args[0], args[1])
				}
			}
			given := 0
			for _, name := range []string{"key", "event", "live"} {
				if cmd.Flags().Changed(name) {
					given++
				}
			}
			if given > 1 || cmd.Flags().Changed("value") && key == "" {
				return &usageError{cmd, errors.New("want one of --key with --value, --event, and --live")}
			}
			var m *rule.Message
			switch {
			case live:
				return a.tryLive(cmd, rules, &via)
			case key != "":
				if err := rule.CheckKey(key); err != nil {
					return fmt.Errorf("--key: %w", err)
				}
				if value, err = fileOr(value); err != nil {
					return err
				}
				m = &rule.Message{Key: key, Payload: []byte(value), ID: "test", Time: time.Now()}
				if !cmd.Flags().Changed("value") {
					m.Payload = nil
				}
			case ce != "":
				e, err := sampleEvent(ce)
				if err != nil {
					return err
				}
				m = rule.EventMessage(e)
			}
			return a.tryAll(rules, m)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&key, "key", "k", "", "key on which the value is published")
	flags.StringVar(&value, "value", "", "the value, or @FILE for that of a file; without it, the key is deleted")
	flags.StringVarP(&ce, "event", "e", "", "a CloudEvent in JSON, or @FILE; id, source and type may be missing")
	flags.BoolVar(&live, "live", false, "everything that is published, until interrupted")
	flags.StringVarP(&via.zenoh, "zenoh-peer", "z", "", "Zenoh endpoints for --live, separated by commas; by default those of oaas dev")
	perRequest(cmd, "key", "value", "event", "live", "zenoh-peer")
	return cmd
}

// tryAll shows what the rules do with a message, or only that they are valid if it is nil.
func (a *app) tryAll(rules []*rule.Rule, m *rule.Message) error {
	view := struct {
		Rules   int     `json:"rules"`
		Results []tried `json:"results"`
	}{len(rules), []tried{}}
	var failing []string
	changes := false
	for i, message := range withChanges(m) {
		for _, r := range rules {
			if !r.Takes(message) {
				continue
			}
			t := try(r, message)
			view.Results, changes = append(view.Results, t), i > 0
			if t.Error != "" && !slices.Contains(failing, r.Name) {
				failing = append(failing, r.Name)
			}
		}
	}
	err := a.print(view, func() {
		switch {
		case m == nil:
			fmt.Fprintf(a.Out, "%s, no errors\n", plural(len(rules), "rule"))
		case len(view.Results) == 0:
			fmt.Fprintln(a.Err, "no rule takes this message")
		case changes:
			fmt.Fprintln(a.Err, "with the changes of entries that follow if the class has devices or zenoh_event_publish:")
		}
		for _, t := range view.Results {
			a.showTried(t)
		}
	})
	if err == nil && len(failing) == 1 {
		err = fmt.Errorf("rule %s fails on this message", failing[0])
	} else if err == nil && len(failing) > 1 {
		err = fmt.Errorf("rules %s fail on this message", strings.Join(failing, ", "))
	}
	return err
}

// withChanges returns a message, and the changes that a grid publishes on other keys when it has
// written the message to an object.
func withChanges(m *rule.Message) []*rule.Message {
	if m == nil {
		return nil
	}
	at, err := device.Parse(m.Key)
	if err != nil || !strings.Contains(at.Class, ".") { // names of classes have a dot
		return []*rule.Message{m}
	}
	change, _ := at.Change(m.Payload, m.Time) // a payload that is refused changes nothing
	for _, key := range change.Deletes {
		change.Puts = append(change.Puts, object.Entry{Key: key})
	}
	var changes []*rule.Message
	for _, e := range change.Puts {
		if at.Key, err = object.NormalizeKey(e.Key); err != nil {
			return []*rule.Message{m}
		}
		if at.String() != m.Key {
			changes = append(changes, &rule.Message{Key: at.String(), Payload: e.Data, ID: m.ID, Time: m.Time})
		}
	}
	slices.SortFunc(changes, func(a, b *rule.Message) int { return strings.Compare(a.Key, b.Key) })
	return slices.Insert(changes, 0, m)
}

// tryLive shows what the rules do with what is published.
func (a *app) tryLive(cmd *cobra.Command, rules []*rule.Rule, via *transportFlags) error {
	ctx := cmd.Context()
	if via.zenoh == "" {
		// oaas dev knows where its router is
		asking, c, stop, err := a.client(ctx)
		if err != nil {
			return err
		}
		defer stop()
		if status, err := c.Status(asking); err == nil {
			via.zenoh = status.Zenoh
		}
	}
	c, err := a.dialZenoh(ctx, via)
	if err != nil {
		return err
	}
	defer c.Close()
	fmt.Fprintln(a.Err, "MQTT messages whose topic belongs to no class may be missing unless a running rule takes them; try those with --key")
	var printing sync.Mutex
	var watching sync.WaitGroup
	failed := make([]error, len(rules))
	for i, r := range rules {
		if key, ok := r.Keys(); ok {
			watching.Go(func() {
				failed[i] = c.Watch(ctx, key, func(s zenoh.Sample) {
					m := rule.MessageOf(s)
					if m == nil {
						return
					}
					t := try(r, m)
					printing.Lock()
					defer printing.Unlock()
					_ = a.line(t, func() { a.showTried(t) }) // a closed output ends the command
				})
			})
		}
	}
	watching.Wait()
	return errors.Join(failed...)
}

// fileOr returns the content of a file if the text is @FILE, and otherwise the text.
func fileOr(text string) (string, error) {
	name, is := strings.CutPrefix(text, "@")
	if !is {
		return text, nil
	}
	data, err := os.ReadFile(name)
	return string(plain.Unmark(data)), err
}

// sampleEvent reads an event, and adds the attributes that every event needs.
func sampleEvent(text string) (*event.Event, error) {
	text, err := fileOr(text)
	if err != nil {
		return nil, err
	}
	members := map[string]json.RawMessage{}
	if err = plain.CheckJSON([]byte(text)); err == nil && json.Unmarshal([]byte(text), &members) != nil {
		err = fmt.Errorf("found %s", jsonKind([]byte(text)))
	}
	if err != nil {
		return nil, fmt.Errorf("--event: want a JSON object such as {\"type\":\"order\",\"data\":{}}: %w", err)
	}
	for name, value := range map[string]string{"specversion": `"1.0"`, "id": `"test"`, "source": `"/test"`, "type": `"test"`} {
		if members[name] == nil {
			members[name] = json.RawMessage(value)
		}
	}
	whole, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	e, err := eventing.ReadJSON(whole)
	return &e, err
}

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

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// membersView describes the members of a grid, as -o json prints them.
type membersView struct {
	// Class is set for the grids of a cluster, which has one for each class.
	Class string `json:"class,omitempty"`
	// Leader is the member that runs the grid, or "".
	Leader string `json:"leader"`
	// Healthy reports that all members answer and have everything.
	Healthy bool         `json:"healthy"`
	Members []memberView `json:"members"`
	// Todo is what to do if a member is missing.
	Todo string `json:"todo,omitempty"`
}

type memberView struct {
	Name string `json:"name"`
	// Role is leader or copy; "" if the member does not answer.
	Role  string `json:"role"`
	State string `json:"state"`
	// Behind is the number of changes that the leader has and this member lacks.
	Behind uint64 `json:"behind"`
}

// The states of members.
const (
	memberOK       = "ok"
	memberDrained  = "drained"
	memberReceives = "receives all data"
	memberWaits    = "waits for a leader"
	memberAway     = "does not answer"
	memberLeaves   = "is being removed"
	memberCutOff   = "not connected to Zenoh"
)

// describeMembers returns what a person wants to know about the members of a grid. dev is whether
// they are the nodes of an oaas dev.
func describeMembers(class string, all []replica.Status, dev bool) membersView {
	v := membersView{Class: class, Leader: replica.LeaderOf(all), Members: []memberView{}}
	applied := uint64(0)
	for _, s := range all {
		if s.Name == v.Leader {
			applied = s.Applied
		}
	}
	var away []string
	for _, s := range all {
		m := memberView{Name: s.Name, Role: "copy", State: memberOK}
		switch {
		case s.ID == "" && s.Voter:
			m.Role, m.State = "", memberLeaves
		case s.ID == "":
			m.Role, m.State = "", memberAway
			away = append(away, s.Name)
		case !s.Voter && v.Leader == "":
			m.State = memberWaits
		case !s.Voter:
			m.State = memberReceives
		case s.Unreachable:
			m.State = memberCutOff
		case s.Drained:
			m.State = memberDrained
		}
		if s.ID != "" && s.Applied < applied {
			m.Behind = applied - s.Applied
		}
		if s.Name == v.Leader {
			m.Role = "leader"
		}
		v.Members = append(v.Members, m)
	}
	v.Healthy = v.Leader != "" && !slices.ContainsFunc(v.Members, func(m memberView) bool { return m.State != memberOK && m.State != memberDrained })
	v.Todo = whatToDo(all, away, v.Leader, dev)
	return v
}

// whatToDo returns what an operator should do about members that are away, or about a problem.
func whatToDo(all []replica.Status, away []string, leader string, dev bool) string {
	start := "start " + strings.Join(away, " and ")
	if dev && len(away) > 0 {
		start = "start it with: oaas grid start " + away[0]
	}
	if leader == "" {
		return withoutLeader(all, away, start, dev)
	}
	var problem, alone string
	voters := 0 // members that decide, according to the leader
	for _, s := range all {
		if s.Problem != "" && (problem == "" || s.Name == leader) {
			problem = s.Problem
		}
		if s.Role == replica.Voter {
			voters++
		}
		if s.Name == leader && s.Replaces != "" {
			alone = s.Name
		}
	}
	running := len(all) - len(away)
	switch {
	case len(away) == 0:
		return problem
	case alone != "" && voters <= running:
		return fmt.Sprintf("%s has gone on without the others since its recovery; start %s with empty data folders", alone, strings.Join(away, " and "))
	case voters > 0 && !slices.ContainsFunc(all, func(s replica.Status) bool { return s.ID == "" && s.Role == replica.Voter }):
		return start // the members that decide are there
	case 2*running <= len(all) && (voters == 0 || 2*voting(all) <= voters): // the leader has not noticed it yet
		return withoutLeader(all, away, start, dev)
	}
	if voters == 0 { // another member was asked
		voters = voting(all) + len(away)
	}
	if 2*(voting(all)-1) <= voters {
		return "if another member fails, there is no majority; " + start
	}
	return start
}

// voting returns the number of members that answer and decide. New members, and those that have
// lost their data, decide only after a leader has sent them everything.
func voting(all []replica.Status) (n int) {
	for _, s := range all {
		if s.ID != "" && s.Voter {
			n++
		}
	}
	return n
}

// withoutLeader is like whatToDo if no member leads. start is the advice to start those that are
// away.
func withoutLeader(all []replica.Status, away []string, start string, dev bool) string {
	var latest replica.Status // has the latest changes, so the group can be recovered from it
	problem := ""
	for _, s := range all {
		if s.Member && (s.LastTerm > latest.LastTerm || s.LastTerm == latest.LastTerm && s.Last >= latest.Last) {
			latest = s
		}
		problem = cmp.Or(problem, s.Problem)
	}
	todo := cmp.Or(latest.Problem, problem, "no member leads; wait for the election, which takes some seconds")
	lost := latest.Problem != "" // a member of a group without a leader reports only a missing majority
	if 2*len(away) >= len(all) {
		todo, lost = fmt.Sprintf("%d of %d members are missing, so there is no majority, and all requests fail", len(away), len(all)), latest.Member
	}
	if len(away) > 0 {
		todo += "; " + start
	}
	if lost && !dev {
		todo += "; if their data is lost for good: oaas grid recover " + latest.Name
	}
	return todo
}

func (a *app) members() *cobra.Command {
	cmd := group("grid", "Show and control the members that keep copies of the data", `  oaas grid status
  oaas grid move 2
  oaas grid kill 2                          # with oaas dev --nodes 3`)
	cmd.AddCommand(a.gridStatus(), a.gridMove(), a.gridDrain(), a.gridRecover(), a.gridKill(), a.gridStart())
	return cmd
}

// aboutMembers describes where the commands find members.
const aboutMembers = `The members are the nodes of an oaas dev, the processes of an oaas-odgm (--url is the address of any of them), or the pods of a class on a
cluster, with an account that can use pods/proxy.`

func (a *app) gridStatus() *cobra.Command {
	var f clusterFlags
	cmd := &cobra.Command{
		Use: "status [CLASS]", Short: "Show which member leads, and whether the others have everything",
		Long: "Show which member leads, whether the others have everything, and what to do.\n\n" + aboutMembers,
		Example: `  oaas grid status
  oaas grid status --url http://10.0.0.5:8080
  oaas grid status shop.cart --context lab`,
		Args: takes("CLASS?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, grids, stop, err := a.grids(cmd, &f)
			if err != nil {
				return err
			}
			defer stop()
			if len(args) > 0 {
				if grids = slices.DeleteFunc(grids, func(g memberGrid) bool { return g.class != "" && g.class != args[0] }); len(grids) == 0 {
					return fmt.Errorf("no grid of class %s runs in namespace %s", args[0], f.namespace)
				}
			}
			return a.printMembers(ctx, grids)
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) printMembers(ctx context.Context, grids []memberGrid) error {
	view := struct {
		Grids []membersView `json:"grids"`
	}{[]membersView{}}
	rows := [][]string{{"MEMBER", "ROLE", "STATE", "BEHIND"}}
	var todo []string
	var down error
	for _, g := range grids {
		all, err := g.status(ctx)
		if err != nil {
			return err
		}
		v := describeMembers(g.class, all, g.dev)
		view.Grids = append(view.Grids, v)
		if v.Leader == "" && 2*voting(all) <= len(all) { // else one is being elected
			down = errors.New("no member leads, and too few can vote")
		}
		for _, m := range v.Members {
			behind := ""
			if m.Role == "copy" && v.Leader != "" {
				behind = strconv.FormatUint(m.Behind, 10)
			}
			rows = append(rows, []string{m.Name, m.Role, m.State, behind})
		}
		if v.Todo != "" {
			todo = append(todo, strings.TrimPrefix(v.Class+": "+v.Todo, ": "))
		}
	}
	return cmp.Or(a.print(view, func() {
		a.table(rows)
		for _, text := range todo {
			fmt.Fprintf(a.Out, "\n→ %s\n", text)
		}
	}), down)
}

// orderedView is the result of an order to a member, as -o json prints it.
type orderedView struct {
	Member string `json:"member"`
	Leader string `json:"leader,omitempty"`
}

// orderPause is the pause between two looks at whether an order is carried out.
const orderPause = 50 * time.Millisecond

// order sends an order to a member, and waits until it is carried out.
func (a *app) order(cmd *cobra.Command, f *clusterFlags, member, order string, end bool, done func(leader string, s replica.Status) bool, message string) error {
	ctx, grids, stop, err := a.grids(cmd, f)
	if err != nil {
		return err
	}
	defer stop()
	at := slices.IndexFunc(grids, func(g memberGrid) bool { return len(g.pods) == 0 || slices.Contains(g.pods, member) })
	if at < 0 {
		return &hinted{fmt.Errorf("there is no pod %q with a grid in namespace %s", member, f.namespace), "see the members with: oaas grid status"}
	}
	g := grids[at]
	err = g.order(ctx, member, order, end)
	if _, refused := errors.AsType[*client.Failure](err); refused {
		return &hinted{err, "see the members with: oaas grid status"}
	}
	// otherwise the process has closed the connection, because it begins or ceases to lead
	view := orderedView{Member: member}
	for {
		all, err := g.status(ctx)
		view.Leader = replica.LeaderOf(all)
		if at := slices.IndexFunc(all, func(s replica.Status) bool { return s.Name == member }); err == nil && at >= 0 && done(view.Leader, all[at]) {
			break
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s of member %s: %w", order, member, context.Cause(ctx))
		case <-time.After(orderPause):
		}
	}
	return a.print(view, func() {
		fmt.Fprintf(a.Out, "member %s %s\n", member, message)
		if view.Leader != "" && view.Leader != member {
			fmt.Fprintf(a.Out, "member %s leads\n", view.Leader)
		}
	})
}

func (a *app) gridMove() *cobra.Command {
	var f clusterFlags
	cmd := &cobra.Command{
		Use: "move MEMBER", Short: "Make a member lead", Args: takes("MEMBER"),
		Long:    "Make a member lead. Running calls finish first, as long as that takes only seconds; others wait for the new leader.\n\n" + aboutMembers,
		Example: "  oaas grid move 2",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.order(cmd, &f, args[0], "lead", false, func(leader string, _ replica.Status) bool { return leader == args[0] }, "leads")
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) gridDrain() *cobra.Command {
	var f clusterFlags
	var end bool
	cmd := &cobra.Command{
		Use: "drain MEMBER", Short: "Keep a member from leading, before it is stopped", Args: takes("MEMBER"),
		Long: "Keep a member from leading, until it is restarted. If it leads, another one takes over first. It continues to keep a copy.\n\n" + aboutMembers,
		Example: `  oaas grid drain 2
  oaas grid drain 2 --end`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if end {
				return a.order(cmd, &f, args[0], "drain", true, func(_ string, s replica.Status) bool { return !s.Drained }, "can lead again")
			}
			drained := func(leader string, s replica.Status) bool { return s.Drained && leader != args[0] }
			return a.order(cmd, &f, args[0], "drain", false, drained, "is drained")
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&end, "end", false, "let the member lead again")
	perRequest(cmd, "end")
	return cmd
}

// recoveredView is the result of a recovery, as -o json prints it.
type recoveredView struct {
	Member string `json:"member"`
	// Lost describes what may be lost.
	Lost string `json:"lost"`
}

func (a *app) gridRecover() *cobra.Command {
	var f clusterFlags
	cmd := &cobra.Command{
		Use: "recover MEMBER", Short: "Go on with the copy of one member when a majority is lost for good", Args: takes("MEMBER"),
		Long: `Go on with the copy of one member when a majority is lost for good. What only the lost members had is lost. Nothing changes while a
majority answers, or if another remaining member has later changes.

` + aboutMembers,
		Example: "  oaas grid recover a1 --url http://10.0.0.5:8080",
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, grids, stop, err := a.grids(cmd, &f)
			if err != nil {
				return err
			}
			defer stop()
			view := recoveredView{Member: args[0]}
			err = &hinted{fmt.Errorf("there is no member %q", args[0]), "see the members with: oaas grid status"}
			for _, g := range grids {
				for i, c := range g.processes {
					if len(g.pods) > 0 && g.pods[i] != args[0] {
						continue
					}
					if view.Lost, err = c.RecoverMember(ctx, args[0]); err == nil {
						return a.print(view, func() { fmt.Fprintln(a.Out, view.Lost) })
					}
					err = &hinted{err, "see the members with: oaas grid status"}
				}
			}
			return err
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) gridKill() *cobra.Command {
	return &cobra.Command{
		Use: "kill NODE", Short: "Kill a node of oaas dev, to see that calls go on", Args: takes("NODE"),
		Long:    "Kill a node of an oaas dev, as if its machine had failed. The others go on, as long as they are a majority.",
		Example: "  oaas grid kill 2",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.order(cmd, nil, args[0], "kill", false, func(_ string, s replica.Status) bool { return s.ID == "" }, "is killed")
		},
	}
}

func (a *app) gridStart() *cobra.Command {
	return &cobra.Command{
		Use: "start NODE", Short: "Start a node of oaas dev that was killed", Args: takes("NODE"),
		Long:    "Start a node of an oaas dev that was killed. It gets what it has missed.",
		Example: "  oaas grid start 2",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.order(cmd, nil, args[0], "start", false, func(_ string, s replica.Status) bool { return s.ID != "" }, "is running")
		},
	}
}

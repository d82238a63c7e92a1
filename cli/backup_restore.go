package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/cli/client"
)

// restoredView is what was restored, as -o json prints it.
type restoredView struct {
	backupView
	Object string `json:"object,omitempty"`
	As     string `json:"as,omitempty"`
	// Packages are those that were deployed for it.
	Packages []string `json:"packages,omitempty"`
	// LeftOut are the classes that only earlier backups have.
	LeftOut []string `json:"left_out,omitempty"`
	// Checked reports that the backup was only read, and nothing restored.
	Checked bool `json:"checked,omitempty"`
}

// restoreFlags are the flags of a restore.
type restoreFlags struct {
	name, as             string
	list, check, objects bool
}

func (a *app) restore() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore PLACE [CLASS] [ID]", Short: "Restore a backup, a class or an object into a running platform",
		Long: `Restore a backup into a running platform: all of it, a class, or an object. Nothing is overwritten: a class that has objects, and an
object that exists, can only be restored under another name. If anything fails, nothing has changed.

A class is restored with its asynchronous calls, events and results. Events for others than the restored classes become dead
letters, as they may have been delivered since. Under another name, a class has its objects only.

` + places,
		Example: `  oaas restore backups
  oaas restore backups shop.cart --as yesterday.cart
  oaas restore backups shop.cart alice --as alice-before
  oaas restore backups --list`,
		Args: takes("PLACE", "CLASS?", "ID?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = append(args, "", "")
			sel := backup.Selection{Class: args[1], Object: args[2], As: f.as, ObjectsOnly: f.objects}
			if f.as != "" && sel.Class == "" {
				return &usageError{cmd, errors.New("--as is the new name of a class or an object: name it")}
			}
			from, err := backup.Open(args[0], false, a.env)
			if err != nil {
				return err
			}
			defer from.Close() //nolint:errcheck // it was only read
			if f.list {
				return a.listBackups(cmd.Context(), from)
			}
			return a.restoreFrom(cmd.Context(), args[0], from, sel, f)
		},
	}
	cmd.Flags().StringVar(&f.name, "backup", "", "the backup, or the beginning of its name; by default the newest that has the class")
	cmd.Flags().StringVar(&f.as, "as", "", "new name of the class, or new id of the object")
	cmd.Flags().BoolVar(&f.objects, "objects", false, "restore objects without their triggers, calls, results and events")
	cmd.Flags().BoolVar(&f.list, "list", false, "list the backups, and restore nothing")
	cmd.Flags().BoolVar(&f.check, "check", false, "read and check all of the backup, and restore nothing")
	perRequest(cmd, "backup", "as", "objects", "list", "check")
	return cmd
}

func (a *app) listBackups(ctx context.Context, from backup.Store) error {
	names, err := backup.Names(ctx, from)
	if err != nil {
		return err
	}
	view := struct {
		Backups []backupView `json:"backups"`
	}{[]backupView{}}
	rows := [][]string{{"NAME", "TAKEN", "SIZE", "CLASSES"}}
	for _, name := range names {
		list, err := backup.Read(ctx, from, name)
		if err != nil { // the others can be restored
			view.Backups = append(view.Backups, backupView{Name: name, Classes: []string{}, Error: err.Error()})
			rows = append(rows, []string{name, "", "", err.Error()})
			continue
		}
		v := backupOf(name, list)
		view.Backups = append(view.Backups, v)
		rows = append(rows, []string{name, v.Taken.Format("2006-01-02 15:04:05"), fmt.Sprintf("%.1f MB", float64(v.Bytes)/1e6), strings.Join(v.Classes, ", ")})
	}
	return a.print(view, func() {
		if len(names) == 0 {
			fmt.Fprintln(a.Err, "no backups")
			return
		}
		a.table(rows)
	})
}

func (a *app) restoreFrom(ctx context.Context, place string, from backup.Store, sel backup.Selection, f restoreFlags) error {
	name, list, err := backup.Find(ctx, from, f.name, sel.Class)
	if err != nil {
		return err
	}
	v := restoredView{backupView: backupOf(name, list), Object: sel.Object, As: sel.As, Checked: f.check}
	if sel.Class == "" && f.name == "" {
		if v.LeftOut, err = backup.LeftOut(ctx, from, name, list); err != nil {
			return err
		}
	}
	if f.check {
		defer a.progress("checking")()
		if err := backup.Check(ctx, from, list); err != nil {
			return err
		}
		return a.print(v, func() {
			fmt.Fprintf(a.Out, "backup %s is complete: %s\n", name, classList(v.Classes))
			a.warnOfLeftOut(place, v.LeftOut, " --check")
		})
	}
	c, err := a.stream()
	if err != nil {
		return err
	}
	defer c.Close()
	defer a.progress("restoring")()
	r := &restoring{app: a, c: c, from: from, list: list, sel: sel}
	if sel.Class != "" {
		v.Classes = []string{sel.Class}
	}
	if err := r.run(ctx); err != nil {
		return errors.Join(err, r.undo(context.WithoutCancel(ctx)))
	}
	for _, p := range r.changed {
		v.Packages = append(v.Packages, p.name)
	}
	return a.print(v, func() {
		what := classList(v.Classes)
		if sel.Object != "" {
			what += "/" + sel.Object
		}
		if sel.As != "" {
			what += " as " + sel.As
		}
		fmt.Fprintf(a.Out, "restored %s from backup %s\n", what, name)
		a.warnOfLeftOut(place, v.LeftOut, "")
	})
}

// warnOfLeftOut names the classes that the newest backup lacks, with the command for each. They are
// not restored along: they are of other moments, and may have been deleted on purpose.
func (a *app) warnOfLeftOut(place string, classes []string, flags string) {
	for _, class := range classes {
		fmt.Fprintf(a.Err, "warning: %s is left out, as only earlier backups have it; for that class, run: oaas restore %s %s%s\n", class, place, class, flags)
	}
}

// restoring is a running restore.
type restoring struct {
	*app
	c       *client.Client
	from    backup.Store
	list    *backup.List
	sel     backup.Selection
	changed []earlierPackage // the packages that were deployed for it, in this order
}

func (r *restoring) run(ctx context.Context) error {
	if err := r.deploy(ctx); err != nil {
		return err
	}
	in, out := io.Pipe()
	sent := make(chan error, 1)
	go func() { // ends when in is closed
		err := backup.Send(ctx, r.from, r.list, r.sel, out)
		out.CloseWithError(err) //nolint:errcheck // never fails
		sent <- err
	}()
	err := r.c.SendStream(ctx, backup.RestorePath, backup.ContentType, in)
	in.Close() //nolint:errcheck // never fails
	if failed := <-sent; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return failed
	}
	return err
}

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/dev/control"
)

// places describes the argument PLACE.
const places = `PLACE is a folder, a file whose name ends with .tar, or s3://BUCKET/PREFIX. S3 takes AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
AWS_REGION and, for other servers than Amazon's, AWS_ENDPOINT_URL.`

// backupView is a backup as -o json prints it.
type backupView struct {
	Name    string    `json:"name"`
	Taken   time.Time `json:"taken"`
	Classes []string  `json:"classes"`
	// Bytes is the size of the data before compression.
	Bytes int64 `json:"bytes"`
	// Error is the reason why a backup in a list cannot be restored.
	Error string `json:"error,omitempty"`
}

func backupOf(name string, list *backup.List) backupView {
	return backupView{Name: name, Taken: list.Taken, Classes: append([]string{}, list.Classes()...), Bytes: list.Size()}
}

// savedView is a new backup as -o json prints it.
type savedView struct {
	backupView
	Chunks    int   `json:"chunks"`
	NewChunks int   `json:"new_chunks"`
	Written   int64 `json:"written"`
	// Removed is the number of older backups that were removed.
	Removed int `json:"removed"`
}

func (a *app) backup() *cobra.Command {
	var only []string
	var keep int
	cmd := &cobra.Command{
		Use: "backup PLACE", Short: "Back up the objects of a running platform",
		Long: `Back up the objects of a running platform, with their calls and events, while it serves. The backup has the state of one moment.
If PLACE has earlier backups, only what is new is written.

` + places,
		Example: `  oaas backup backups
  oaas backup backups --keep 7
  oaas backup shop.tar --class shop.cart
  oaas backup s3://backups/shop`,
		Args: takes("PLACE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if keep < 0 || keep > 0 && strings.HasSuffix(args[0], ".tar") {
				return &usageError{cmd, fmt.Errorf("--keep %d: want the number of backups to keep in a folder or a bucket", keep)}
			}
			defer a.progress("backing up")()
			v, err := a.save(cmd.Context(), args[0], only, keep)
			if err != nil {
				return err
			}
			return a.print(v, func() {
				fmt.Fprintf(a.Out, "backup %s has %s: %.1f MB, %d of %d chunks are new (%.1f MB)\n", v.Name, classList(v.Classes),
					float64(v.Bytes)/1e6, v.NewChunks, v.Chunks, float64(v.Written)/1e6)
				if v.Removed > 0 {
					fmt.Fprintf(a.Out, "removed %d older\n", v.Removed)
				}
			})
		},
	}
	cmd.Flags().StringArrayVar(&only, "class", nil, "back up only this class; it can be repeated")
	cmd.Flags().IntVar(&keep, "keep", 0, "remove older backups from PLACE, except for this number of each class; 0 keeps all")
	perRequest(cmd, "class", "keep")
	return cmd
}

func classList(names []string) string {
	if len(names) == 0 {
		return "no classes"
	}
	return strings.Join(names, ", ")
}

func (a *app) save(ctx context.Context, place string, only []string, keep int) (v *savedView, err error) {
	c, err := a.stream()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	// The timeout applies until the platform begins to send: a backup can take any time.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	waiting, stop := a.withTimeout(ctx, c.URL())
	defer stop()
	begins := context.AfterFunc(waiting, func() { cancel(context.Cause(waiting)) })
	packages, err := deployedPackages(ctx, c, only)
	if err != nil {
		return nil, err
	}
	from, err := c.Stream(ctx, backup.SavePath, url.Values{"class": only})
	if err != nil {
		return nil, err
	}
	defer from.Close()
	begins()
	to, err := backup.Open(place, true, a.env)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	s, err := backup.Save(ctx, to, from, packages)
	if err != nil {
		return nil, err
	}
	v = &savedView{backupView: backupOf(s.Name, s.List), Chunks: s.Chunks, NewChunks: s.New, Written: s.Written}
	if keep > 0 {
		if v.Removed, err = backup.Prune(ctx, to, keep, s.List); err != nil {
			return nil, fmt.Errorf("backup %s is complete; --keep: %w", s.Name, err)
		}
	}
	return v, nil
}

// deployedPackages returns the packages of an oaas dev, or nothing if the platform is something
// else. If there are classes, it returns only their packages.
func deployedPackages(ctx context.Context, c *client.Client, classes []string) ([]backup.Package, error) {
	projects, err := c.Projects(ctx)
	if client.IsNotFound(err) {
		return nil, nil
	}
	var packages []backup.Package
	for _, p := range projects {
		if len(classes) > 0 && !slices.ContainsFunc(p.Classes, func(c control.Class) bool { return slices.Contains(classes, c.Name) }) {
			continue
		}
		saved := backup.Package{Name: p.Package, Dir: p.Dir}
		if saved.Dir == "" {
			if saved.Document, err = c.Manager(ctx, nil, "packages", p.Package); err != nil {
				return nil, err
			}
			text, err := c.Manager(ctx, url.Values{"package_name": {p.Package}}, "deployments")
			if err != nil {
				return nil, err
			}
			doc, err := decode(text)
			if err != nil {
				return nil, err
			}
			for _, item := range itemsOf(doc) {
				deployment, err := json.Marshal(item)
				if err != nil {
					return nil, err
				}
				saved.Deployments = append(saved.Deployments, deployment)
			}
		}
		packages = append(packages, saved)
	}
	return packages, err
}

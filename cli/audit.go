package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/auth"
)

func (a *app) audit() *cobra.Command {
	var since time.Duration
	var refused, follow bool
	cmd := &cobra.Command{
		Use: "audit", Short: "Show who did what on the platform, or was refused",
		Long: `Show who called methods, wrote objects, deployed packages and changed rights, and who was refused, with the reason. Values are
not part of the log, and reads only of classes with audit_reads. It needs the role operator.`,
		Example: `  oaas audit
  oaas audit --refused --since 24h
  oaas audit --follow -o json`,
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if since < 0 {
				return &usageError{cmd, fmt.Errorf("--since %s: want no less than 0", since)}
			}
			c, err := a.connect(true) // the Package Manager has the log of all parts
			if err != nil {
				return err
			}
			defer c.Close()
			none := true
			err = c.Audit(cmd.Context(), since, refused, follow, func(e auth.Event) error {
				none = false
				return a.line(e, func() { a.showAudited(&e) })
			})
			if none && err == nil && !follow {
				fmt.Fprintln(a.Err, "nothing was recorded in this time, which --since changes; while a platform is open, nothing is")
			}
			return orHint(err, "the platform keeps an audit log if its Package Manager has OAAS_AUDIT_DIR")
		},
	}
	cmd.Flags().DurationVar(&since, "since", time.Hour, "only events of this period; 0 means all")
	cmd.Flags().BoolVar(&refused, "refused", false, "only what was refused")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "continue with new events")
	perRequest(cmd, "since", "refused", "follow")
	return cmd
}

// showAudited prints an event in readable form.
func (a *app) showAudited(e *auth.Event) {
	at := e.Time.Local().Format(time.DateTime)
	if e.Action == auth.ActionLost {
		fmt.Fprintf(a.Err, "… %s: %d events are missing: %s\n", at, e.Missed, e.Reason)
		return
	}
	caller := e.Caller
	switch {
	case e.Device != "":
		caller = "device " + e.Device
	case caller == "":
		caller = strings.TrimSpace("(not known) " + e.Address)
	case e.Issuer != "" && e.Issuer != auth.OfTokens && e.Issuer != auth.OfPlatform:
		caller += " (" + e.Issuer + ")" // a token can have the same name
	}
	parts := []string{at, caller, e.Action, e.Target, e.Method, strings.Join(e.Entries, ","), e.Detail}
	if !e.Allowed {
		parts = append(parts, "REFUSED: "+e.Reason)
	} else if e.Reason != "" {
		parts = append(parts, "FAILED: "+e.Reason)
	}
	if e.Count > 1 {
		parts = append(parts, fmt.Sprintf("(the last of %d requests)", e.Count))
	}
	// An event lacks some parts. Control characters stay, and are shown as such.
	between := func(r rune) bool { return r == ' ' || r == '\n' }
	fmt.Fprintln(a.Out, strings.Join(strings.FieldsFunc(strings.Join(parts, " "), between), " "))
}
